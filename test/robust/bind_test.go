package robust

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/certs"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// TestTLSOnEveryAddress: tls-port is served on all addresses of bind, like port. An address with a
// dash may be missing.
func TestTLSOnEveryAddress(t *testing.T) {
	t.Parallel()
	hosts := []string{"127.0.0.1", "127.0.0.2", "[::1]"}
	for i, host := range hosts {
		l, err := net.Listen("tcp", host+":0")
		if err != nil && i == 1 {
			t.Skipf("the loopback interface has one address here: %v", err)
		}
		if err != nil {
			hosts = hosts[:i]
			break
		}
		l.Close()
	}
	id, port := certs.NewAuthority(t).Issue(t, "127.0.0.1"), process.MustPort(t)
	start(t, "", "--bind", "127.0.0.1", "127.0.0.2", "-203.0.113.7", "-::1", // no machine has the third address
		"--tls-port", fmt.Sprint(port), "--tls-cert-file", id.CertFile, "--tls-key-file", id.KeyFile, "--tls-auth-clients", "no")
	for _, host := range hosts {
		conn, err := tls.DialWithDialer(&net.Dialer{Timeout: replyMax}, "tcp", fmt.Sprint(host, ":", port), &tls.Config{
			RootCAs: id.By.Pool, ServerName: "localhost",
		})
		if err != nil {
			t.Errorf("%s: %v", host, err)
			continue
		}
		conn.SetDeadline(time.Now().Add(replyMax))
		c := talk.New(t, conn)
		c.Want("PING", "PONG")
		c.Close()
	}
}

// TestNoSuchAddress starts with invalid addresses. The error must name the address, and not the
// directory.
func TestNoSuchAddress(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{
		{"--raft-bind", "nosuch..host"}, {"--raft-bind", "127.0.0.1 127.0.0.2"}, {"--cluster-announce-ip", "a!b"},
	} {
		out := lastLine(refused(t, t.TempDir(), args...))
		if !strings.Contains(out, "an address for the other members") || strings.Contains(out, "damaged") {
			t.Errorf("%v: %s", args, out)
		}
	}
}

// TestNoSuchMember: an impossible address of a member is refused at once.
func TestNoSuchMember(t *testing.T) {
	t.Parallel()
	for _, c := range [][]string{
		{"--join", "nonsense", `join: "nonsense" is not host:port`}, {"--join", "127.0.0.1:1,127.0.0.1:99999", `"127.0.0.1:99999" is not`},
		{"--join", "127.0.0.1:0", "is not"}, {"--join", ":7001", "is not"}, {"--initial-cluster", "a,b,c", `initial-cluster: "a" is not`},
		{"--initial-cluster", "127.0.0.1:1,127.0.0.1:1", "does not name this node"},
	} {
		if out := lastLine(refused(t, t.TempDir(), c[:2]...)); !strings.Contains(out, c[2]) {
			t.Errorf("%v: %s", c[:2], out)
		}
	}
}

// TestJoinsItself: a node that is told to join itself reports that.
func TestJoinsItself(t *testing.T) {
	t.Parallel()
	port := process.MustPort(t)
	srv, err := process.Launch(command(), port, t.TempDir(), "--join", fmt.Sprint("127.0.0.1:", port))
	if err != nil {
		t.Fatal(err)
	}
	defer srv.Kill()
	if err := srv.WaitReady(startMax); !errors.Is(err, process.ErrNotReady) ||
		!strings.Contains(lastLine(srv.Tail()), "join names this node itself") {
		t.Error(err)
	}
}

// TestUsersAtStartup: configured users apply from the first request on, and a missing ACL file
// prevents startup.
func TestUsersAtStartup(t *testing.T) {
	t.Parallel()
	if out := lastLine(refused(t, t.TempDir(), "--aclfile", "users.acl")); !strings.Contains(out, "users.acl") ||
		!strings.Contains(out, "no such file") {
		t.Errorf("without the file: %s", out)
	}
	for _, rules := range []string{"default off", " seen"} { // one word, and so no name of a user
		if out := lastLine(refused(t, t.TempDir(), "--user", rules)); !strings.Contains(out, "Spaces not allowed in ACL usernames") {
			t.Errorf("--user %q: %s", rules, out)
		}
	}
	srv := start(t, "", "--user", "default", "off", "--user", "ada", "on", ">secret", "~*", "+@all")
	c := wire.MustDial(t, srv.Addr)
	defer c.Close()
	for _, step := range [][2]string{{"GET a", "NOAUTH"}, {"AUTH ada wrong", "WRONGPASS"}, {"AUTH ada secret", "OK"}, {"SET a 1", "OK"}} {
		r, _ := c.Do(strings.Fields(step[0])...)
		if !strings.HasPrefix(r.Text, step[1]) {
			t.Errorf("%s: %q, want %s", step[0], r.Text, step[1])
		}
	}
}
