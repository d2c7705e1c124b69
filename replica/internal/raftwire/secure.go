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

func (c *coalescingConn) Write(b []byte) (int, error) {
	if !c.buffering {
		return c.Conn.Write(b)
	}
	c.buf = append(c.buf, b...)
	return len(b), nil
}

// tlsConn is an encrypted connection to another node. Only one goroutine writes.
type tlsConn struct {
	*tls.Conn
	underlying *coalescingConn
}

func (c *tlsConn) Write(b []byte) (int, error) {
	sealed, err := c.seal(b)
	if err != nil {
		return 0, err
	}
	if _, err := c.underlying.Conn.Write(sealed); err != nil {
		return 0, err
	}
	return len(b), nil
}

// seal returns b in encrypted form. It is good until the next call.
func (c *tlsConn) seal(b []byte) ([]byte, error) {
	if cap(c.underlying.buf) > bufferKeep {
		c.underlying.buf = nil
	}
	c.underlying.buf, c.underlying.buffering = c.underlying.buf[:0], true
	_, err := c.Conn.Write(b)
	c.underlying.buffering = false
	return c.underlying.buf, err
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
