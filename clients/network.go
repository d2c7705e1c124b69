package clients

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"sync/atomic"

	"github.com/redoubt-db/redoubt/clients/internal/unixsocket"
	"github.com/redoubt-db/redoubt/internal/proxyheader"
	"github.com/redoubt-db/redoubt/members"
)

// clientListeners has the listeners for clients. If the system has epoll, event loops serve their
// connections, and otherwise goroutines do.
type clientListeners struct {
	svc                *Service
	refusesConnections atomic.Bool
	sockets            []listeningSocket
	listenAddresses    []string
	unixSocketPath     string        // path of the unix socket; empty if there is none
	inProcessLoop      *loop         // for connections that come from this process: see Service.Dial
	ready              chan struct{} // closed when listen returns
	stopped            chan struct{} // closed by stop
	closeOnce          sync.Once     // of the listeners
}

type listeningSocket struct {
	net.Listener // without TLS
	kind         transportKind
	origin       proxyheader.Origin // see balancer.go
}

// listen opens the client ports. New connections wait until all of them are open, so no command
// runs if a port is in use.
func (svc *Service) listen() error {
	n := &clientListeners{svc: svc, ready: make(chan struct{}), stopped: make(chan struct{})}
	defer close(n.ready)
	n.refusesConnections.Store(true)
	if err := n.open(); err != nil {
		n.closeListeners()
		return err
	}
	for i := range max(1, int(svc.conf.Int("io-threads"))) {
		svc.loops = append(svc.loops, newLoop(svc, i))
	}
	svc.listeners = n
	if err := n.serve(svc.loops); err != nil {
		n.closeListeners()
		svc.listeners = nil
		return err
	}
	n.serveInProcess()
	svc.loopsStarted.Store(true)
	n.refusesConnections.Store(false)
	return nil
}

// servingLoops returns the loops to a goroutine that may run concurrently with listen, as apply
// does. It returns none while there can be no session.
func (svc *Service) servingLoops() []*loop {
	if !svc.loopsStarted.Load() {
		return nil
	}
	return svc.loops
}

// open binds the TCP and unix addresses one after the other, so that an error names the address
// that failed.
func (cl *clientListeners) open() error {
	view := cl.svc.conf.View()
	if port := view.Int("port"); port != 0 {
		address, err := members.ListenAt(view, port, func(l net.Listener, address string) {
			cl.sockets = append(cl.sockets, listeningSocket{Listener: l, kind: overTCP})
			cl.listenAddresses = append(cl.listenAddresses, "tcp://"+address)
		})
		if err != nil {
			return fmt.Errorf("Could not create server TCP listening socket %s: %w", address, err)
		}
	}
	if path := view.String("unixsocket"); path != "" {
		ln, err := listenUnix(path, cmp.Or(os.FileMode(view.Int("unixsocketperm")), cl.svc.socketPerm))
		if err != nil {
			return err
		}
		cl.unixSocketPath = path
		cl.sockets = append(cl.sockets, listeningSocket{Listener: ln, kind: overUnix})
		cl.listenAddresses = append(cl.listenAddresses, "unix://"+path)
	}
	if err := cl.listenTLS(); err != nil {
		return err
	}
	return cl.listenForBalancer()
}

// listenTLS opens tls-port, if it is set.
func (cl *clientListeners) listenTLS() error {
	view := cl.svc.conf.View()
	port := view.Int("tls-port")
	if port == 0 {
		return nil
	}
	address, err := members.ListenAt(view, port, func(l net.Listener, address string) {
		cl.sockets = append(cl.sockets, listeningSocket{Listener: l, kind: overTLS})
		cl.listenAddresses = append(cl.listenAddresses, "tls://"+address)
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

// stop closes all connections and stops the loops.
func (cl *clientListeners) stop(ctx context.Context) {
	close(cl.stopped)
	cl.closeListeners()
	for _, l := range cl.svc.loops {
		select {
		case <-l.stopped:
		case <-ctx.Done():
		}
	}
}

func (cl *clientListeners) closeListeners() {
	cl.closeOnce.Do(func() {
		for _, ln := range cl.sockets {
			ln.Close() // this also removes the file of a unix socket
		}
	})
}

func addressText(a net.Addr) string {
	if a == nil {
		return ""
	}
	return a.String()
}

// serveInProcess starts a separate loop for the console's connections, so that the console's reads
// do not delay clients.
func (cl *clientListeners) serveInProcess() {
	l := newLoop(cl.svc, len(cl.svc.loops))
	l.startGoroutine(cl.stopped)
	cl.svc.loops = append(cl.svc.loops, l)
	cl.inProcessLoop = l
}
