package sockets

import (
	"crypto/tls"
	"net"
	"time"

	"github.com/redoubt-db/redoubt/clients/internal/sockets/tlsstream"
	"github.com/redoubt-db/redoubt/internal/proxyheader"
)

// EarlyConn is a connection that was accepted before the Server could listen. A goroutine uses it
// like any net.Conn, and then gives it to Adopt.
type EarlyConn struct {
	net.Conn // after the PROXY header, and within TLS

	kind   Kind
	header *proxyheader.Conn
	secure *tlsstream.Blocking // nil without TLS
}

// NewEarlyConn takes an accepted socket. config is nil without TLS.
func NewEarlyConn(socket net.Conn, config *tls.Config) *EarlyConn {
	c := &EarlyConn{kind: TCP, header: &proxyheader.Conn{Conn: socket}}
	if c.Conn = c.header; config != nil {
		c.kind, c.secure = TLS, tlsstream.NewBlocking(c.header, config)
		c.Conn = c.secure.Conn
	} else if _, isUnix := socket.(*net.UnixConn); isUnix {
		c.kind = Unix
	}
	return c
}

// Adopt serves c like a connection that the server has accepted itself. loop is any number, which
// chooses the loop. Unless c is refused, opened is called there before the session gets any input.
// The last Read of c may have timed out.
func (srv *Server) Adopt(c *EarlyConn, loop int, opened func(Session)) {
	_, hasBegun := c.header.Progress()
	if c.kind == TLS && hasBegun && !c.secure.ConnectionState().HandshakeComplete || c.SetDeadline(time.Time{}) != nil {
		c.Close() // a handshake does not survive a timeout
		return
	}
	srv.adopt(c, loop, opened)
}

// adoptAsStream is Adopt without event loops.
func (srv *Server) adoptAsStream(l Loop, c *EarlyConn, opened func(Session)) {
	conn := c.Conn
	if _, hasBegun := c.header.Progress(); c.kind == TLS && !hasBegun {
		conn = tls.Server(c.header, srv.TLS.Config())
	}
	t := newStreamConn(conn, c.kind, srv.unixSocketPath)
	t.afterHeader = c.header
	arrived := make(chan struct{})
	go srv.serveStream(l, t, func(s Session) {
		if s != nil {
			l.Post(func() { opened(s) })
		}
		close(arrived)
	})
	<-arrived
}
