package sockets

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/clients/internal/sockets/evloop"
	"github.com/redoubt-db/redoubt/conf/tlsconf"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/test/lib/certs"
	"github.com/redoubt-db/redoubt/test/lib/talk"
	"golang.org/x/sys/unix"
)

// socketDir is t.TempDir with a name that is short enough for a unix socket.
func socketDir(t *testing.T) string {
	dir, err := os.MkdirTemp("", "")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

func TestListenErrorsNameTheCause(t *testing.T) {
	t.Parallel()
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	_, port, _ := net.SplitHostPort(taken.Addr().String())
	dir, id := socketDir(t), certs.NewAuthority(t).Issue(t, "127.0.0.1")
	for _, c := range []struct{ option, value, want string }{
		{"--port", port, "TCP listening socket 127.0.0.1:" + port},
		{"--tls-port", port, "TLS listening socket 127.0.0.1:" + port},
		{"--unixsocket", id.KeyFile, "move it away"},
		{"--unixsocket", id.KeyFile + "/s", "not a directory"},
		{"--unixsocket", dir + "/d/s", "make the directory"},
	} {
		set, _ := talk.Configure(t, c.option, c.value, "--tls-cert-file", id.CertFile, "--tls-key-file", id.KeyFile,
			"--tls-ca-cert-file", id.By.File)
		srv := New(Options{Conf: set, TLS: &tlsconf.ActiveConfig{}})
		if err := errors.Join(srv.Listen(), srv.listenTLS()); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s %s: %v, want %q", c.option, c.value, err, c.want)
		}
		srv.Stop(t.Context())
	}
}

func TestClosedListenerHasNoDescriptor(t *testing.T) {
	closed, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	closed.Close()
	for _, ln := range []net.Listener{closed, &net.TCPListener{}} {
		if withFD(ln, func(int) error { return nil }) == nil {
			t.Error("got no error")
		}
	}
}

// countingLoop counts the connections that ask for a session.
type countingLoop struct {
	Loop
	opened int
}

func (l *countingLoop) Open(Transport, bool) (Session, resp.Value) {
	l.opened++
	return nil, resp.Error("ERR refused")
}

func TestUnwatchableConnectionGetsNoSession(t *testing.T) {
	engine, err := evloop.New()
	if err != nil {
		t.Fatal(err)
	}
	var log talk.Log
	l := &countingLoop{}
	New(Options{Log: slog.New(slog.NewTextHandler(&log, nil))}).opened(l, &tlsBuffers{engine: engine}, -1, nil, listeningSocket{kind: Unix})
	if l.opened > 0 || !strings.Contains(log.String(), "epoll_ctl") {
		t.Errorf("%d sessions, and the log %q", l.opened, log.String())
	}
	engine.Stop()
	engine.Run(l)
}

func TestKeepaliveCanBeDisabled(t *testing.T) {
	for period, want := range map[string]int{"0": 0, "60": 1} {
		fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM, 0)
		if err != nil {
			t.Fatal(err)
		}
		set, _ := talk.Configure(t, "--tcp-keepalive", period)
		New(Options{Conf: set}).setOptions(fd)
		if got, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_KEEPALIVE); err != nil || got != want {
			t.Errorf("tcp-keepalive %s: SO_KEEPALIVE = %d, %v", period, got, err)
		}
		unix.Close(fd)
	}
}
