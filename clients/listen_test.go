package clients

import (
	"crypto/tls"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/certs"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// TestTLSWithABusyClient: reads and writes go on while there is always something else to do for
// others.
func TestTLSWithABusyClient(t *testing.T) {
	n, dial := startSecure(t)
	l := n.loops[len(n.loops)-1]
	var ended atomic.Bool
	var again func()
	again = func() {
		if !ended.Load() {
			l.post(again)
		}
	}
	l.post(again)
	defer ended.Store(true)
	c, err := dial()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	w := wire.New(c)
	w.Deadline(time.Now().Add(talk.Timeout))
	for _, command := range []string{"GET", "INCR"} {
		if _, err := w.Do(command, "a"); err != nil {
			t.Fatalf("%s: %v", command, err)
		}
	}
}

// startSecure starts a node with a port for TLS, and returns a function that connects to that port.
func startSecure(t *testing.T) (*testNode, func() (*tls.Conn, error)) {
	t.Helper()
	port := process.MustPort(t)
	id := certs.NewAuthority(t).Issue(t, "127.0.0.1")
	n := startNode(t, "--tls-port", strconv.Itoa(port), "--tls-cert-file", id.CertFile, "--tls-key-file", id.KeyFile, "--tls-ca-cert-file",
		id.By.File)
	return n, func() (*tls.Conn, error) {
		return tls.Dial("tcp", "127.0.0.1:"+strconv.Itoa(port), &tls.Config{RootCAs: id.By.Pool, Certificates: []tls.Certificate{id.Pair}})
	}
}
