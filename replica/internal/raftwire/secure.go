package raftwire

import (
	"context"
	"crypto/tls"
	"net"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/replica/groupkey"
)

const handshakeMax = 5 * time.Second

// TLS supplies the configuration of each new connection, so that certificates can be renewed. The
// transport changes the result of Dial.
type TLS struct {
	Accept func() *tls.Config
	Dial   func(host string) *tls.Config
	// Watch calls closeConn if the peer's certificate loses its trust before stop. It may be nil.
	Watch func(state tls.ConnectionState, closeConn func()) (stop func())
}

// watchTrust applies TLS.Watch to a connection whose handshake is complete.
func (t *Transport) watchTrust(conn, raw net.Conn) (stop func()) {
	secure, ok := conn.(interface{ ConnectionState() tls.ConnectionState })
	if !ok || t.tls.Watch == nil {
		return func() {}
	}
	return t.tls.Watch(secure.ConnectionState(), func() { _ = raw.Close() })
}

// coalescingConn puts the records of one message, 16 KiB each, into one write. TLS would write each
// by itself.
type coalescingConn struct {
	net.Conn
	mu        sync.Mutex // a read may make TLS write an alert
	buffering bool       // collect writes instead of passing them on
	buf       []byte
}

func (c *coalescingConn) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.buffering {
		return c.Conn.Write(b)
	}
	c.buf = append(c.buf, b...)
	return len(b), nil
}

// startBuffering reuses the memory of the previous message.
func (c *coalescingConn) startBuffering() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if cap(c.buf) > bufferKeep {
		c.buf = nil
	}
	c.buf, c.buffering = c.buf[:0], true
}

// buffered returns the records since startBuffering. Later ones are alerts, which are never sent:
// the connection is closed anyway.
func (c *coalescingConn) buffered() []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.buf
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
	c.underlying.startBuffering()
	_, err := c.Conn.Write(b)
	return c.underlying.buffered(), err
}

// clientHandshake encrypts conn by performing the client's side of a handshake. If the key is
// required, it returns only when the other side has proved it.
func clientHandshake(ctx context.Context, conn net.Conn, config *tls.Config, key groupkey.Key) (*tlsConn, error) {
	config.DynamicRecordSizingDisabled = true
	if key.State == groupkey.Required {
		config.NextProtos = []string{keyProtocol}
	}
	below := &coalescingConn{Conn: conn}
	s := &tlsConn{tls.Client(below, config), below}
	if err := handshake(ctx, s.Conn); err != nil || key.State != groupkey.Required {
		return s, err
	}
	return s, exchangeProofs(s.Conn, key)
}

func handshake(ctx context.Context, conn *tls.Conn) error {
	ctx, cancel := context.WithTimeout(ctx, handshakeMax)
	defer cancel()
	return conn.HandshakeContext(ctx)
}
