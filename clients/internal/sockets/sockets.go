// Package sockets listens for clients, and moves the bytes of their connections: over TCP, TLS and
// the unix socket. If the system has epoll, event loops serve the connections, and otherwise
// goroutines do. It gives input to a Session, which replies through a Transport.
//
// # Goroutines
//
//   - Serve and ServePosted start one per Loop. Stop ends them, and waits for them.
//   - TLS handshakes have a few workers, which exit when none waits, and each has a coroutine.
//   - Listeners and connections that no event loop reads have their own (streams.go), which exit
//     when the socket closes.
package sockets

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/clients/internal/sockets/evloop"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/conf/tlsconf"
	"github.com/redoubt-db/redoubt/internal/budget"
	"github.com/redoubt-db/redoubt/internal/diagnostics"
	"github.com/redoubt-db/redoubt/internal/dial"
	"github.com/redoubt-db/redoubt/internal/proxyheader"
	"github.com/redoubt-db/redoubt/internal/unixsocket"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/resp"
)

// LingerMax is how long a socket without a session may take for its last bytes.
const LingerMax = 10 * time.Second

// Options are what a Server needs from its node.
type Options struct {
	Conf       *conf.Set
	Log        *slog.Logger
	Stats      *diagnostics.Stats
	TLS        *tlsconf.ActiveConfig
	Network    dial.Network
	SocketPerm os.FileMode // of the unix socket, if unixsocketperm is not set

	Now           func() int64                // monotonic nanoseconds
	HostOf        func(address string) string // as it is given to MemberHosts.Add
	ExcessClients func() int64                // negative below maxclients
	// WritesTimeOut reports whether clients have lately given up waiting for their writes.
	WritesTimeOut func(now int64) bool
	// GaveUpMin is how long a client has to wait before its leaving counts as giving up.
	GaveUpMin func() time.Duration
	// StartSync is given a function that makes the first event loop watch an eventfd, and call
	// OnSyncDone for its events. Neither is called on a system without event loops.
	StartSync  func(watch func(fd int) error) error
	OnSyncDone func()
}

// Loop runs sessions on one goroutine, which this package starts. Others may only call Post.
type Loop interface {
	evloop.Handler
	// RunPosted replaces the methods of evloop.Handler where there is no event loop.
	RunPosted()
	// Connect is called before the goroutine starts. After wake, the loop gets to run what was
	// posted. flush sends the replies that transports have collected.
	Connect(wake, flush func())
	Post(f func())
	// Open makes the session of a new connection, or returns the error to send.
	Open(t Transport, isFull bool) (s Session, refusal resp.Value)
}

// Session takes the input of a connection. Its methods are called on its loop.
type Session interface {
	Received(b []byte) // does not retain b
	Drained()          // the socket has accepted some buffered bytes
	Ended(err error)   // all input was received; without an error, the client may still read
}

// Server has the listeners for clients. Its owner calls New, Listen and Serve, and finally Stop.
type Server struct {
	Options
	MemberHosts MemberHosts

	sockets          []listeningSocket
	listenAddresses  []string
	unixSocketPath   string         // path of the unix socket; empty if there is none
	handshakes       budget.Workers // of TLS
	sessionlessConns atomic.Int64
	stopped          chan struct{}   // closed by Stop
	loopsStopped     []chan struct{} // each closed when the goroutine of a loop has exited
	closeOnce        sync.Once       // of the listeners

	adopt func(c *EarlyConn, loop int, opened func(Session)) // set by Serve
}

// New returns a server that does not listen yet.
func New(o Options) *Server {
	srv := &Server{Options: o, stopped: make(chan struct{})}
	srv.configureHandshakes()
	return srv
}

// Addresses returns those of the listeners, such as tcp://127.0.0.1:6379.
func (srv *Server) Addresses() []string { return srv.listenAddresses }

// SessionlessConns counts the connections that wait to be admitted, or for the handshake before
// their refusal.
func (srv *Server) SessionlessConns() int64 { return srv.sessionlessConns.Load() }

// WaitingHandshakes counts the TLS handshakes that wait for a worker.
func (srv *Server) WaitingHandshakes() int { return srv.handshakes.Queue.Len() }

type listeningSocket struct {
	net.Listener // without TLS
	kind         Kind
	origin       proxyheader.Origin // see balancer.go
}

// Listen binds the TCP and unix addresses one after the other, so that an error names the address
// that failed. After an error of Listen or Serve, call CloseListeners.
func (srv *Server) Listen() error {
	view := srv.Conf.View()
	if port := view.Int("port"); port != 0 {
		address, err := members.ListenAt(srv.Network, view, port, func(l net.Listener, address string) {
			srv.sockets = append(srv.sockets, listeningSocket{Listener: l, kind: TCP})
			srv.listenAddresses = append(srv.listenAddresses, "tcp://"+address)
		})
		if err != nil {
			return fmt.Errorf("Could not create server TCP listening socket %s: %w", address, err)
		}
	}
	if path := view.String("unixsocket"); path != "" {
		ln, err := listenUnix(path, cmp.Or(os.FileMode(view.Int("unixsocketperm")), srv.SocketPerm))
		if err != nil {
			return err
		}
		srv.unixSocketPath = path
		srv.sockets = append(srv.sockets, listeningSocket{Listener: ln, kind: Unix})
		srv.listenAddresses = append(srv.listenAddresses, "unix://"+path)
	}
	if err := srv.listenTLS(); err != nil {
		return err
	}
	return srv.listenForBalancer()
}

// listenTLS opens tls-port, if it is set.
func (srv *Server) listenTLS() error {
	view := srv.Conf.View()
	port := view.Int("tls-port")
	if port == 0 {
		return nil
	}
	address, err := members.ListenAt(srv.Network, view, port, func(l net.Listener, address string) {
		srv.sockets = append(srv.sockets, listeningSocket{Listener: l, kind: TLS})
		srv.listenAddresses = append(srv.listenAddresses, "tls://"+address)
	})
	if err != nil {
		return fmt.Errorf("Could not create TLS listening socket %s: %w", address, err)
	}
	return nil
}

// listenUnix opens the unix socket. If perm is 0, the umask decides the mode.
func listenUnix(path string, perm os.FileMode) (net.Listener, error) {
	ln, err := unixsocket.Listen(path, perm)
	switch {
	case err == nil:
		return ln, nil
	case errors.Is(err, unixsocket.ErrNoSocket):
		return nil, fmt.Errorf("Could not create unix socket: %w; move it away, or name another with --unixsocket", err)
	case errors.Is(err, unixsocket.ErrInUse):
		return nil, fmt.Errorf("Could not create unix socket: %w; stop that one, or name another with --unixsocket", err)
	case errors.Is(err, os.ErrNotExist):
		return nil, fmt.Errorf("Could not create unix socket: %w; make the directory, or name another with --unixsocket", err)
	}
	return nil, fmt.Errorf("Could not create unix socket: %w", err)
}

// Stop closes all connections and stops the loops.
func (srv *Server) Stop(ctx context.Context) {
	close(srv.stopped)
	srv.CloseListeners()
	for _, stopped := range srv.loopsStopped {
		select {
		case <-stopped:
		case <-ctx.Done():
		}
	}
}

// CloseListeners stops accepting connections. The first loop must not be using the descriptors.
func (srv *Server) CloseListeners() {
	srv.closeOnce.Do(func() {
		for _, ln := range srv.sockets {
			ln.Close() // this also removes the file of a unix socket
		}
	})
}

// startLoop starts the goroutine of a loop, for which Stop waits.
func (srv *Server) startLoop(run func()) {
	stopped := make(chan struct{})
	srv.loopsStopped = append(srv.loopsStopped, stopped)
	go func() {
		defer close(stopped)
		run()
	}()
}

func addressText(a net.Addr) string {
	if a == nil {
		return ""
	}
	return a.String()
}
