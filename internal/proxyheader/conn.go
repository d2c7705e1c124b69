package proxyheader

import (
	"net"
	"sync/atomic"
)

// Listener returns a listener whose connections are of type *Conn.
func Listener(l net.Listener) net.Listener { return listener{l} }

type listener struct{ net.Listener }

// Accept does not wait for the header, so a silent client delays no other.
func (l listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &Conn{Conn: c}, nil
}

// Conn is a connection whose Read skips the header. It closes itself if that is malformed.
type Conn struct {
	net.Conn

	origin    atomic.Int32
	skipper   Skipper
	unread    []byte
	isSkipped bool
}

func (c *Conn) Read(b []byte) (int, error) {
	for !c.isSkipped && len(b) > 0 {
		n, err := c.Conn.Read(b)
		if err != nil {
			return 0, err
		}
		if c.unread, err = c.skipper.Skip(b[:n]); err != nil {
			c.Close()
			return 0, err
		}
		if c.isSkipped = len(c.unread) > 0; c.isSkipped {
			c.origin.Store(int32(c.skipper.Origin(c.RemoteAddr().String())))
		}
	}
	if len(c.unread) == 0 {
		return c.Conn.Read(b)
	}
	n := copy(b, c.unread) // if unread aliases b, all of it fits
	c.unread = c.unread[n:]
	return n, nil
}

// Origin is final once Read has returned a byte. Any goroutine may call it.
func (c *Conn) Origin() Origin { return Origin(c.origin.Load()) }

// Progress lets another reader take over the socket. Unless isSkipped, it must continue with s.
func (c *Conn) Progress() (s Skipper, isSkipped bool) { return c.skipper, c.isSkipped }

// CloseWrite closes the sending half if the connection has one, and otherwise all of it.
func (c *Conn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return c.Close()
}
