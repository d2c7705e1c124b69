package tlsstream

import (
	"crypto/tls"
	"net"
)

// Blocking is the server's end of a TLS connection over a socket. It can continue as a Stream.
type Blocking struct {
	*tls.Conn
	below struct{ net.Conn }
}

// NewBlocking is like tls.Server.
func NewBlocking(socket net.Conn, config *tls.Config) *Blocking {
	b := &Blocking{}
	b.below.Conn = socket
	b.Conn = tls.Server(&b.below, config)
	return b
}

// Detach leaves the socket to the caller. The handshake must be done. The stream may hold input
// already, which its first Decrypt returns.
func (b *Blocking) Detach() *Stream {
	s := &Stream{conn: b.Conn}
	b.below.Conn = &s.wire
	return s
}
