package server

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/certs"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

const loopbackIP = "127.0.0.1"

// secureNode is a node with a TLS port. Its clients need a certificate from the same authority as
// its own.
type secureNode struct {
	*groupNode
	*testClient // over the plain port
	id          *certs.Identity
	port        string
}

func startSecure(t *testing.T) *secureNode {
	t.Helper()
	port := process.MustPort(t)
	id := certs.NewAuthority(t).Issue(t, loopbackIP)
	n := startNode(t, "--tls-port", strconv.Itoa(port), "--tls-cert-file", id.CertFile, "--tls-key-file", id.KeyFile, "--tls-ca-cert-file",
		id.By.File)
	return &secureNode{n, n.dial(t), id, loopbackIP + ":" + strconv.Itoa(port)}
}

// clientTLS returns the configuration of a client that trusts an authority and optionally presents
// a certificate.
func clientTLS(shows *certs.Identity, trusts *x509.CertPool) *tls.Config {
	c := &tls.Config{RootCAs: trusts}
	if shows != nil {
		c.Certificates = []tls.Certificate{shows.Pair}
	}
	return c
}

// ping opens a new connection and sends PING.
func (n *secureNode) ping(config *tls.Config) (resumed bool, err error) {
	c, err := tls.Dial("tcp", n.port, config)
	if err != nil {
		return false, err
	}
	defer c.Close()
	w := wire.New(c)
	w.Deadline(time.Now().Add(talk.Timeout))
	r, err := w.Do("PING")
	if err == nil && r.Text != "PONG" {
		err = fmt.Errorf("PING = %s", r)
	}
	return c.ConnectionState().DidResume, err
}

func (n *secureNode) served(t *testing.T, what string, want bool, config *tls.Config) {
	t.Helper()
	if _, err := n.ping(config); (err == nil) != want {
		t.Errorf("%s: %v, want %v", what, err, want)
	}
}

// TestTLSChanges: new connections use the settings of the latest CONFIG SET. Unusable files are
// refused as in Redis, and then nothing changes.
func TestTLSChanges(t *testing.T) {
	n := startSecure(t)
	first, other := n.id.By, certs.NewAuthority(t)
	mine, theirs := first.Issue(t, loopbackIP), other.Issue(t, loopbackIP)
	for _, c := range []struct{ set, culprit string }{
		{"tls-cert-file /none", "tls-cert-file"},
		{"tls-key-file " + n.id.CertFile, "tls-key-file"},
		{"maxclients 999 tls-key-file /none tls-cert-file " + theirs.CertFile, "tls-key-file"},
		{"tls-cert-file " + theirs.CertFile, "tls-cert-file"}, // which does not match the key
		{`tls-cert-file ""`, "tls-cert-file"},
		{"tls-ca-cert-file /none", "tls-ca-cert-file"},
		{"tls-ca-cert-file " + n.id.KeyFile, "tls-ca-cert-file"},
		{`tls-ca-cert-file ""`, "tls-ca-cert-file"},
		{"tls-protocols TLSv9", "tls-protocols"},
		{"tls-client-cert-file /none tls-client-key-file /none", "tls-client-cert-file"},
	} {
		before := n.Run("CONFIG GET tls-*")
		n.Want("CONFIG SET "+c.set, "(error) ERR CONFIG SET failed (possibly related to argument '"+c.culprit+
			"') - Unable to update TLS configuration. Check server logs.")
		n.Want("CONFIG GET tls-*", before)
		n.served(t, "after "+c.set, true, clientTLS(mine, first.Pool))
	}
	if got := n.Run("CONFIG GET maxclients"); got != "1) \"maxclients\"\n2) \"10000\"" {
		t.Errorf("of a refused CONFIG SET something is in force: %s", got)
	}

	old := clientTLS(mine, first.Pool)
	old.MaxVersion = tls.VersionTLS12
	n.served(t, "TLSv1.2", true, old)
	n.Want("CONFIG SET tls-protocols TLSv1.3", "OK")
	n.served(t, "TLSv1.2 where it is not spoken", false, old)
	n.Want(`CONFIG SET tls-protocols ""`, "OK")
	n.served(t, "TLSv1.2 again", true, old)

	n.served(t, "nobody", false, clientTLS(nil, first.Pool))
	n.Want("CONFIG SET tls-auth-clients optional", "OK")
	n.served(t, "nobody where certificates are optional", true, clientTLS(nil, first.Pool))
	n.served(t, "a stranger where certificates are optional", false, clientTLS(theirs, first.Pool))
	n.Want("CONFIG SET tls-auth-clients yes", "OK")
	n.served(t, "nobody again", false, clientTLS(nil, first.Pool))

	n.id.Renew(t, other, loopbackIP)
	n.served(t, "before the new certificate is read", true, clientTLS(mine, first.Pool))
	n.Want("CONFIG SET tls-cert-file "+n.id.CertFile, "OK") // the same name
	n.served(t, "who does not trust the new certificate", false, clientTLS(mine, first.Pool))
	n.served(t, "who does", true, clientTLS(mine, other.Pool))

	again := clientTLS(mine, other.Pool)
	again.ClientSessionCache = tls.NewLRUClientSessionCache(1)
	for _, want := range []bool{false, true} {
		if resumed, err := n.ping(again); err != nil || resumed != want {
			t.Errorf("a session was resumed: %v, %v, want %v", resumed, err, want)
		}
	}
	n.Want("CONFIG SET tls-ca-cert-file "+other.File, "OK")
	n.served(t, "who is not trusted any more, by an old session", false, again)
	n.served(t, "who is trusted now", true, clientTLS(theirs, other.Pool))
}

// TestTLSAddress: a node logs its TLS address.
func TestTLSAddress(t *testing.T) {
	n := startSecure(t)
	if got, want := n.Addresses(), []string{"tcp://" + n.addr(), "tls://" + n.port}; !slices.Equal(got, want) {
		t.Errorf("the addresses are %q, want %q", got, want)
	}
}

func TestTLSWithoutPort(t *testing.T) {
	c := startNode(t).dial(t)
	c.Want("CONFIG SET tls-cert-file /none tls-protocols TLSv9", "OK")
	c.Want("CONFIG GET tls-protocols", "1) \"tls-protocols\"\n2) \"TLSv9\"")
}

// TestTLSRotation replaces the authority and the certificates several times under load. Neither
// existing nor new connections fail.
func TestTLSRotation(t *testing.T) {
	t.Parallel()
	const rounds, clients = 4, 3
	n := startSecure(t)
	n.Want("SET k v", "OK")
	var now atomic.Pointer[tls.Config] // the configuration for new connections
	now.Store(clientTLS(n.id.By.Issue(t, loopbackIP), n.id.By.Pool))
	ended := make(chan struct{})
	var all sync.WaitGroup
	var done [clients]atomic.Int64
	for i := range clients {
		all.Go(func() { n.pingRepeatedly(t, &now, &done[i], ended) })
	}
	// settle returns when every client uses the configuration that was stored last.
	settle := func() {
		t.Helper()
		for i := range done {
			before := done[i].Load()
			process.Await(t, "a client connects", func() bool { return done[i].Load() >= before+2 || t.Failed() })
		}
	}
	bundle := filepath.Join(t.TempDir(), "both.pem")
	for range rounds {
		last, next := n.id.By, certs.NewAuthority(t)
		joinFiles(t, bundle, last.File, next.File)
		n.Want("CONFIG SET tls-ca-cert-file "+bundle, "OK")
		both := x509.NewCertPool()
		if pem, err := os.ReadFile(bundle); err != nil || !both.AppendCertsFromPEM(pem) {
			t.Fatal(err)
		}
		now.Store(clientTLS(next.Issue(t, loopbackIP), both))
		n.id.Renew(t, next, loopbackIP)
		settle()
		n.Want("CONFIG SET tls-cert-file "+n.id.CertFile+" tls-key-file "+n.id.KeyFile, "OK")
		settle()
		n.Want("CONFIG SET tls-ca-cert-file "+next.File, "OK")
		n.served(t, "who was trusted before", false, clientTLS(last.Issue(t, loopbackIP), next.Pool))
	}
	close(ended)
	all.Wait()
}

// pingRepeatedly keeps sending PING on one lasting connection, and on a new one each time; done
// counts the latter.
func (n *secureNode) pingRepeatedly(t *testing.T, by *atomic.Pointer[tls.Config], done *atomic.Int64, ended <-chan struct{}) {
	c, err := tls.Dial("tcp", n.port, by.Load())
	if err != nil {
		t.Error(err)
		return
	}
	defer c.Close()
	stays := wire.New(c)
	for {
		select {
		case <-ended:
			return
		default:
		}
		stays.Deadline(time.Now().Add(talk.Timeout))
		if r, err := stays.Do("GET", "k"); err != nil || r.Text != "v" {
			t.Errorf("who is connected: %v, %v", r, err)
			return
		}
		if _, err := n.ping(by.Load()); err != nil {
			t.Errorf("who connects: %v", err)
			return
		}
		done.Add(1)
	}
}

func joinFiles(t *testing.T, to string, from ...string) {
	t.Helper()
	var text []byte
	for _, file := range from {
		b, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		text = append(text, b...)
	}
	if err := os.WriteFile(to, text, 0o600); err != nil {
		t.Fatal(err)
	}
}

// TestRenewedFilesAreLoaded: no command is needed. While the files are unusable, the previous
// certificate stays in use and an alarm says why.
func TestRenewedFilesAreLoaded(t *testing.T) {
	t.Parallel()
	n := startSecure(t)
	n.Want("CONFIG SET tls-auto-reload-interval 1", "OK")
	old, next := n.id.By, certs.NewAuthority(t)
	user := old.Issue(t, loopbackIP)
	if err := os.WriteFile(n.id.KeyFile, []byte("half a key"), 0o600); err != nil {
		t.Fatal(err)
	}
	process.Await(t, "an alarm", func() bool { return strings.Contains(n.Run("RAFT ALARM LIST"), "TLSRELOAD") })
	n.served(t, "the previous certificate", true, clientTLS(user, old.Pool))
	n.id.Renew(t, next, loopbackIP)
	process.Await(t, "no alarm", func() bool { return !strings.Contains(n.Run("RAFT ALARM LIST"), "TLSRELOAD") })
	n.served(t, "the renewed certificate", true, clientTLS(user, next.Pool))
}
