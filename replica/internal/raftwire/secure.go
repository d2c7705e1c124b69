package raftwire

import (
	"context"
	"crypto/tls"
	"net"
	"time"
)

const handshakeMax = 5 * time.Second

// coalescingConn puts the records of one message, 16 KiB each, into one write. TLS would write each
// by itself.
type coalescingConn struct {
	net.Conn
	buffering bool // collect writes instead of passing them on
	buf       []byte
}

func (g *coalescingConn) Write(b []byte) (int, error) {
	if !g.buffering {
		return g.Conn.Write(b)
	}
	g.buf = append(g.buf, b...)
	return len(b), nil
}

// tlsConn is an encrypted connection to another node. Only one goroutine writes.
type tlsConn struct {
	*tls.Conn
	underlying *coalescingConn
}

func (s *tlsConn) Write(b []byte) (int, error) {
	sealed, err := s.seal(b)
	if err != nil {
		return 0, err
	}
	if _, err := s.underlying.Conn.Write(sealed); err != nil {
		return 0, err
	}
	return len(b), nil
}

// seal returns b in encrypted form. It is good until the next call.
func (s *tlsConn) seal(b []byte) ([]byte, error) {
	if cap(s.underlying.buf) > bufferKeep {
		s.underlying.buf = nil
	}
	s.underlying.buf, s.underlying.buffering = s.underlying.buf[:0], true
	_, err := s.Conn.Write(b)
	s.underlying.buffering = false
	return s.underlying.buf, err
}

// clientHandshake encrypts conn by performing the client's side of a handshake.
func clientHandshake(ctx context.Context, conn net.Conn, config *tls.Config) (net.Conn, error) {
	below := &coalescingConn{Conn: conn}
	s := &tlsConn{tls.Client(below, config), below}
	return s, handshake(ctx, s.Conn)
}

// serverHandshake is clientHandshake for the server's side. That side writes nothing but an end
// marker.
func serverHandshake(ctx context.Context, conn net.Conn, config *tls.Config) (net.Conn, error) {
	s := tls.Server(conn, config)
	return s, handshake(ctx, s)
}

func handshake(ctx context.Context, conn *tls.Conn) error {
	ctx, cancel := context.WithTimeout(ctx, handshakeMax)
	defer cancel()
	return conn.HandshakeContext(ctx)
}
