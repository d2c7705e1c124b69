package sockets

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

// serveStreams serves every connection with goroutines of its own.
func (srv *Server) serveStreams(loops []Loop) {
	for _, l := range loops {
		srv.ServePosted(l)
	}
	srv.adopt = func(c *EarlyConn, i int, opened func(Session)) { srv.adoptAsStream(loops[i%len(loops)], c, opened) }
	for i, ln := range srv.sockets {
		go srv.accept(loops[i%len(loops)], ln)
	}
}

// accept accepts the connections of a listener, whose sessions run on l. It returns when the
// listener is closed.
func (srv *Server) accept(l Loop, ln listeningSocket) {
	arriving := make(chan struct{}, arrivingMax)
	for {
		c, err := ln.Accept()
		if err != nil {
			if errors.Is(err, net.ErrClosed) {
				return
			}
			srv.Stats.Failures.Count(diagnostics.NoDescriptor)
			srv.Log.Warn("accept a connection", "err", err)
			time.Sleep(acceptRetryDelay)
			continue
		}
		arriving <- struct{}{}
		go srv.serveStream(l, srv.transportOf(c, ln), func(Session) { <-arriving })
	}
}

func (srv *Server) transportOf(c net.Conn, ln listeningSocket) *goroutineConn {
	afterHeader := &proxyheader.Conn{Conn: c}
	if ln.kind != Unix {
		c = afterHeader
	}
	if ln.kind == TLS {
		c = tls.Server(c, srv.TLS.Config())
	}
	t := newStreamConn(c, ln.kind, srv.unixSocketPath)
	t.origin, t.afterHeader = ln.origin, afterHeader
	return t
}
