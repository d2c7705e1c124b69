package server

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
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

// TestPortsAnswerWhileDataLoad holds a restart up at a warning, which it logs before its log is
// open.
func TestPortsAnswerWhileDataLoad(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.dial(t).Want("SET k v", "OK")
	n.Close()
	marker := filepath.Join(n.dir, "raft", "applying")
	requireNoError(t, errors.Join(os.Remove(marker), os.Symlink(os.DevNull, marker)))
	log := slowLog{"the next startup cannot identify it", make(chan struct{})}

	run, err := os.MkdirTemp("", "") // the path of a socket must be short
	requireNoError(t, err)
	defer os.RemoveAll(run)
	id, tlsPort, socket := certs.NewAuthority(t).Issue(t, loopbackIP), fmt.Sprint(process.MustPort(t)), filepath.Join(run, "s")
	set, address := talk.Configure(t, "--dir", n.dir, "--requirepass", "secret", "--unixsocket", socket, "--tls-port", tlsPort,
		"--tls-cert-file", id.CertFile, "--tls-key-file", id.KeyFile, "--tls-auth-clients", "no")
	opened := make(chan error, 1)
	go func() {
		srv, err := Open(Options{Conf: set, Log: slog.New(slog.NewTextHandler(log, nil))})
		if err == nil {
			t.Cleanup(func() { srv.Close() })
		}
		opened <- err
	}()
	dialers := []func() (net.Conn, error){
		func() (net.Conn, error) { return net.Dial("tcp", address) },
		func() (net.Conn, error) { return net.Dial("unix", socket) },
		func() (net.Conn, error) {
			return tls.Dial("tcp", loopbackIP+":"+tlsPort, &tls.Config{RootCAs: id.By.Pool})
		},
	}
	atEachPort := func(pairs ...string) {
		for _, dial := range dialers {
			var conn net.Conn
			process.Eventually(t, func() (err error) {
				conn, err = dial()
				return err
			})
			talk.New(t, conn).Match(pairs...)
			conn.Close()
		}
	}
	var silent net.Conn // its first command comes after the data have loaded
	process.Eventually(t, func() (err error) {
		silent, err = dialers[0]()
		return err
	})
	defer silent.Close()
	atEachPort("PING", "LOADING .*", "AUTH other", "LOADING .*", "AUTH secret", "OK", "GET k", "LOADING .*", "RAFT HELLO", "LOADING .*")

	close(log.resume)
	requireNoError(t, <-opened)
	talk.New(t, silent).Match("PING", "LOADING .*")
	atEachPort("GET k", "NOAUTH .*", "AUTH secret", "OK", "GET k", "v")
}
