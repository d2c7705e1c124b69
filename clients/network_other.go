//go:build !linux

package clients

import (
	"errors"
	"net"
	"time"

	"github.com/redoubt-db/redoubt/internal/diagnostics"
)

const (
	acceptRetryDelay = 100 * time.Millisecond // after a failed accept, since descriptors may become free
	arrivingMax      = 16                     // accepted connections of a listener that are not yet admitted or refused
)

// serve serves every connection with goroutines of its own. There is no event loop for this system.
func (cl *clientListeners) serve(loops []*loop) error {
	for _, l := range loops {
		l.startGoroutine(cl.stopped)
	}
	for i, ln := range cl.sockets {
		if ln.kind == overTLS {
			ln.Listener = cl.svc.tls.Listener(ln.Listener)
		}
		go cl.accept(loops[i%len(loops)], ln, ln.kind)
	}
	return nil
}

// accept accepts the connections of a listener, whose sessions run on l. It returns when the
// listener is closed.
func (cl *clientListeners) accept(l *loop, ln net.Listener, kind transportKind) {
	arriving := make(chan struct{}, arrivingMax)
	for {
		c, err := ln.Accept()
		if err != nil {
			if errors.Is(err, net.ErrClosed) {
				return
			}
			cl.svc.stats.Failures.Count(diagnostics.NoDescriptor)
			cl.svc.log.Warn("accept a connection", "err", err)
			time.Sleep(acceptRetryDelay)
			continue
		}
		arriving <- struct{}{}
		go cl.serveStream(l, newStreamConn(c, kind, cl.unixSocketPath), func() { <-arriving })
	}
}
