//go:build !linux

package clients

import (
	"crypto/tls"
	"errors"
	"net"
	"time"

	"github.com/redoubt-db/redoubt/internal/diagnostics"
	"github.com/redoubt-db/redoubt/internal/proxyheader"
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
		go cl.accept(loops[i%len(loops)], ln)
	}
	return nil
}

// accept accepts the connections of a listener, whose sessions run on l. It returns when the
// listener is closed.
func (cl *clientListeners) accept(l *loop, ln listeningSocket) {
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
		go cl.serveStream(l, cl.transportOf(c, ln), func() { <-arriving })
	}
}

func (cl *clientListeners) transportOf(c net.Conn, ln listeningSocket) *goroutineConn {
	afterHeader := &proxyheader.Conn{Conn: c}
	if ln.kind != overUnix {
		c = afterHeader
	}
	if ln.kind == overTLS {
		c = tls.Server(c, cl.svc.tls.Config())
	}
	t := newStreamConn(c, ln.kind, cl.unixSocketPath)
	t.origin, t.afterHeader = ln.origin, afterHeader
	return t
}
