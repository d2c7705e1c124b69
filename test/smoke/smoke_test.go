package smoke

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

const (
	startMax = time.Minute
	replyMax = 10 * time.Second

	defaultPort = 6379
	raftPort    = 16379
)

var stopMax = need.Latency(2 * time.Second) // the promised limit for the end after SIGTERM

// program is the path of the server, built once for all tests of this package.
var program string

func TestMain(m *testing.M) { os.Exit(process.BuildAndRun(m, &program)) }

// ask runs one command and returns the reply as redis-cli prints it into a pipe.
func ask(t *testing.T, port int, args ...string) string {
	t.Helper()
	if cli, err := exec.LookPath("redis-cli"); err == nil {
		out, err := exec.Command(cli, append([]string{"-p", strconv.Itoa(port)}, args...)...).CombinedOutput()
		if err != nil {
			t.Fatalf("redis-cli %v: %v\n%s", args, err, out)
		}
		return strings.TrimSpace(string(out))
	}
	return wire.MustDial(t, "127.0.0.1:"+strconv.Itoa(port)).MustDo(t, args...).Text
}

func expect(t *testing.T, port int, want string, args ...string) {
	t.Helper()
	if got := ask(t, port, args...); got != want {
		t.Errorf("%v = %q, want %q", args, got, want)
	}
}

// TestNoFlags is the first minute of a new user: no flags, port 6379, ./redoubt-data.
func TestNoFlags(t *testing.T) {
	for _, port := range []int{defaultPort, raftPort} {
		l, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(port))
		if err != nil {
			t.Skipf("port %d is taken on this machine", port)
		}
		l.Close()
	}
	command, dir := program, t.TempDir()
	srv := process.MustStart(t, command, defaultPort, dir)
	expect(t, defaultPort, "OK", "SET", "greeting", "hello")
	expect(t, defaultPort, "hello", "GET", "greeting")
	if _, err := os.Stat(filepath.Join(dir, "redoubt-data")); err != nil {
		t.Error(err)
	}
	srv.Kill()
	process.MustStart(t, command, defaultPort, dir)
	expect(t, defaultPort, "hello", "GET", "greeting")
}

func TestStopIsClean(t *testing.T) {
	command, dir, port := program+" --port {port} --dir {dir}", t.TempDir(), process.MustPort(t)
	srv := process.MustStart(t, command, port, dir)
	expect(t, port, "1", "INCR", "n")
	if err := srv.Stop(stopMax); err != nil {
		t.Errorf("SIGTERM: %v, want exit code 0 within %s", err, stopMax)
	}
	process.MustStart(t, command, port, dir)
	expect(t, port, "2", "INCR", "n")
}

// TestAnotherAddress starts a directory on different ports, since nothing in it may depend on the
// address.
func TestAnotherAddress(t *testing.T) {
	command, dir := program+" --port {port} --dir {dir}", t.TempDir()
	for n := 1; n <= 3; n++ {
		port := process.MustPort(t)
		srv := process.MustStart(t, command, port, dir)
		expect(t, port, strconv.Itoa(n), "INCR", "starts")
		srv.Kill()
	}
}

// TestRefusals: a wrong configuration is refused with the reason.
func TestRefusals(t *testing.T) {
	dir := t.TempDir()
	command := program + " --port {port} --dir {dir}"
	process.MustStart(t, command, process.MustPort(t), dir)
	file := filepath.Join(t.TempDir(), "redis.conf")
	if err := os.WriteFile(file, []byte("# a comment\nmaxclients 100\nno-such-directive yes\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ name, command, want string }{
		{"directory in use", command, "in use"},
		{"unknown directive in a file", program + " " + file, "line 3"},
		{"unknown directive", program + " --no-such-directive yes", "no-such-directive"},
		{"wrong value", program + " --port many", "port"},
	} {
		srv, err := process.Launch(c.command, process.MustPort(t), dir)
		if err != nil {
			t.Fatal(err)
		}
		err = srv.WaitReady(startMax)
		srv.Kill()
		if err == nil || !strings.Contains(strings.ToLower(err.Error()), c.want) {
			t.Errorf("%s: %v, want a refusal that says %q", c.name, err, c.want)
		}
	}
}

// TestUnixSocket connects to a server without a port.
func TestUnixSocket(t *testing.T) {
	cli := need.Program(t, "redis-cli")
	dir := t.TempDir()
	socket := filepath.Join(dir, "s")
	process.MustStart(t, program+" --port {port} --dir {dir}", process.MustPort(t), dir, "--unixsocket", socket)
	out, err := exec.Command(cli, "-s", socket, "SET", "a", "b").CombinedOutput()
	if err != nil || strings.TrimSpace(string(out)) != "OK" {
		t.Errorf("SET over the socket: %v, %s", err, out)
	}
}

// TestPassword compares the errors of both servers when a password is missing.
func TestPassword(t *testing.T) {
	dir, port := t.TempDir(), process.MustPort(t)
	process.MustStart(t, program+" --port {port} --dir {dir}", port, dir, "--requirepass", "secret")
	c := wire.MustDial(t, fmt.Sprintf("127.0.0.1:%d", port))
	defer c.Close()
	c.Deadline(time.Now().Add(replyMax))
	for _, x := range []struct {
		args []string
		want string
	}{
		{[]string{"GET", "a"}, "(error) NOAUTH Authentication required."},
		{[]string{"AUTH", "wrong"}, "(error) WRONGPASS invalid username-password pair or user is disabled."},
		{[]string{"AUTH", "secret"}, "OK"},
		{[]string{"GET", "a"}, "(nil)"},
	} {
		if r, _ := c.Do(x.args...); r.String() != x.want {
			t.Errorf("%v = %s, want %s", x.args, r, x.want)
		}
	}
}
