package links

import (
	"crypto/tls"
	"io"
	"net"
	"testing"
	"time"
)

// fakeTLSConn wraps a socket as tls.Conn does.
type fakeTLSConn struct {
	net.Conn
	socket net.Conn
}

func (c fakeTLSConn) NetConn() net.Conn { return c.socket }

var _ wrappedConn = (*tls.Conn)(nil)

// A client may act on its error at once, long before a busy host runs the goroutine that closes the
// connection. A member that resumed in between would run the commands that were given up.
func TestSilentMemberSeesTheEndOfItsLinkWithoutAGoroutine(t *testing.T) {
	for _, isWrapped := range []bool{false, true} {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer listener.Close()
		near, err := net.Dial("tcp", listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer near.Close()
		far, err := listener.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer far.Close()

		p := New(Options{Go: func(func()) {}})
		l := p.connect(1, "a", time.Time{})
		p.linksByAddress["a"], l.isConnected, l.conn = l, true, near
		if isWrapped {
			l.conn = fakeTLSConn{socket: near}
		}
		p.close(l, ErrSilent)
		_ = far.SetReadDeadline(time.Now().Add(10 * time.Second))
		if _, err := far.Read(make([]byte, 1)); err != io.EOF {
			t.Errorf("wrapped = %t: the member reads %v, want the end of the link", isWrapped, err)
		}
	}
}
