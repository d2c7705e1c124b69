package server

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/certs"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// slowLog holds up the goroutine that logs a text.
type slowLog struct {
	text   string
	resume chan struct{}
}

func (l slowLog) Write(line []byte) (int, error) {
	if strings.Contains(string(line), l.text) {
		<-l.resume
	}
	return len(line), nil
}

// loadingNode is a restart that is held up at a warning, which it logs before its log is open.
type loadingNode struct {
	dialers []func() (net.Conn, error) // plain, Unix socket, TLS, and TLS after a PROXY header
	finish  func()
}

// restartSlowly restarts a node that has stopped.
func restartSlowly(t *testing.T, dir string, options ...string) *loadingNode {
	marker := filepath.Join(dir, "raft", "applying")
	requireNoError(t, errors.Join(os.Remove(marker), os.Symlink(os.DevNull, marker)))
	log := slowLog{"the next startup cannot identify it", make(chan struct{})}

	run, err := os.MkdirTemp("", "") // the path of a socket must be short
	requireNoError(t, err)
	t.Cleanup(func() { os.RemoveAll(run) })
	id, tlsPort, socket := certs.NewAuthority(t).Issue(t, loopbackIP), fmt.Sprint(process.MustPort(t)), filepath.Join(run, "s")
	set, address := talk.Configure(t, append(options, "--dir", dir, "--unixsocket", socket, "--tls-port", tlsPort,
		"--tls-cert-file", id.CertFile, "--tls-key-file", id.KeyFile, "--tls-auth-clients", "no")...)
	var srv *Server
	var opening sync.WaitGroup
	opening.Go(func() { srv, err = Open(Options{Conf: set, Log: slog.New(slog.NewTextHandler(log, nil))}) })
	secure := &tls.Config{RootCAs: id.By.Pool, ServerName: loopbackIP}
	n := &loadingNode{dialers: []func() (net.Conn, error){
		func() (net.Conn, error) { return net.Dial("tcp", address) },
		func() (net.Conn, error) { return net.Dial("unix", socket) },
		func() (net.Conn, error) { return tls.Dial("tcp", loopbackIP+":"+tlsPort, secure) },
		func() (net.Conn, error) {
			c, err := net.Dial("tcp", loopbackIP+":"+tlsPort)
			if err == nil {
				_, err = io.WriteString(c, "PROXY TCP4 192.0.2.1 192.0.2.2 1 2\r\n")
			}
			return tls.Client(c, secure), err
		},
	}}
	n.finish = sync.OnceFunc(func() {
		close(log.resume)
		opening.Wait()
		requireNoError(t, err)
	})
	t.Cleanup(func() {
		n.finish()
		srv.Close()
	})
	return n
}

// dialAll returns a connection of each kind.
func (n *loadingNode) dialAll(t *testing.T) (list []*talk.Client) {
	for _, dial := range n.dialers {
		process.Eventually(t, func() error {
			conn, err := dial()
			if err == nil {
				t.Cleanup(func() { conn.Close() })
				list = append(list, talk.New(t, conn))
			}
			return err
		})
	}
	return list
}

func TestPortsAnswerWhileDataLoad(t *testing.T) {
	t.Parallel()
	old := startNode(t)
	old.dial(t).Want("SET k v", "OK")
	old.Close()
	n := restartSlowly(t, old.dir, "--requirepass", "secret")
	silent, loggedIn := n.dialAll(t), n.dialAll(t)
	for _, c := range loggedIn {
		c.Match("PING", "LOADING .*", "AUTH secret", "OK", "GET k", "LOADING .*", "RAFT HELLO", "LOADING .*")
	}
	for _, c := range n.dialAll(t) {
		c.Match("AUTH \" members\" key", "LOADING .*", "AUTH other", "LOADING .*", "QUIT", "OK")
		wantClosed(t, c)
	}
	n.finish()
	for _, c := range slices.Concat(silent, n.dialAll(t)) {
		c.Match("GET k", "NOAUTH .*", "AUTH secret", "OK", "GET k", "v")
	}
	for _, c := range loggedIn {
		c.Match("ACL WHOAMI", "default", "GET k", "v")
	}
}
