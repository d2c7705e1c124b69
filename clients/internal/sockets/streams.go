package sockets

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/clients/internal/pieces"
	"github.com/redoubt-db/redoubt/conf/tlsconf"
	"github.com/redoubt-db/redoubt/internal/proxyheader"
	"github.com/redoubt-db/redoubt/resp"
)

const (
	streamReadBytes  = 32 << 10 // maximum size of one read
	streamKeepMax    = 2 << 10  // maximum size of the buffer that an idle connection keeps
	streamWriteBytes = 64 << 10 // maximum size of one write. Buffered changes only after a write
)

// This file serves the connections that no event loop reads: those of the console, and all
// connections on systems without epoll. Each connection has one goroutine that reads and one that
// writes. Its session runs on a loop, like any other session.

// ServePosted runs a loop that has only such connections.
func (srv *Server) ServePosted(l Loop) {
	signal := make(chan struct{}, 1)
	l.Connect(func() {
		select {
		case signal <- struct{}{}:
		default:
		}
	}, func() {})
	srv.startLoop(func() {
		for {
			select {
			case <-signal:
				l.RunPosted()
			case <-srv.stopped:
				return
			}
		}
	})
}

// Dial connects to a loop of ServePosted by a pipe inside the process. from is its address.
func (srv *Server) Dial(l Loop, from string) net.Conn {
	near, far := net.Pipe()
	go srv.serveStream(l, newStreamConn(far, Unix, from), func(Session) {})
	return near
}

// serveStream reads one connection, and feeds the bytes to its session on the loop. It reads more
// only after the session has consumed them, so that a client cannot send faster than it is served.
// It calls arrived when the connection is admitted, or with nil when it is refused.
func (srv *Server) serveStream(l Loop, t *goroutineConn, arrived func(Session)) {
	opened := make(chan Session)
	l.Post(func() {
		s, refusal := l.Open(t, srv.ExcessClients() >= 0)
		if s == nil {
			t.Write(refusal.Append(nil, resp.RESP2))
		}
		opened <- s
	})
	s := <-opened
	if s == nil && t.kind == TLS && srv.ExcessClients() >= 0 {
		// without the refusal, as in Redis: sending it would wait for the TLS handshake, and
		// clients that never start one could use up all descriptors
		t.conn.Close()
	}
	arrived(s)
	if s == nil {
		t.Close()
		return
	}
	buf, fed := make([]byte, streamReadBytes), make(chan struct{})
	for {
		read, err := t.conn.Read(buf)
		if read > 0 {
			l.Post(func() {
				s.Received(buf[:read])
				fed <- struct{}{}
			})
			<-fed
			t.awaitResume()
		}
		if err != nil {
			if errors.Is(err, io.EOF) {
				err = nil
			}
			l.Post(func() { s.Ended(err) })
			return
		}
	}
}

// goroutineConn is the transport of such a connection. A goroutine of its own writes, so that the
// loop never waits for a client.
type goroutineConn struct {
	conn           net.Conn
	kind           Kind
	unixSocketPath string             // of a unix socket
	origin         proxyheader.Origin // of the listener: see balancer.go
	afterHeader    *proxyheader.Conn  // nil if the transport has no header

	mu             sync.Mutex
	hasOutput      *sync.Cond   // signalled when unsentOutput has bytes to send, and by Close
	mayRead        *sync.Cond   // signalled when awaitResume may have to return
	unsentOutput   []byte       // written, and not yet taken by writeLoop
	outputOverflow pieces.Queue // sent after unsentOutput
	spareBuf       []byte       // an empty buffer that replaces unsentOutput when writeLoop takes it; only writeLoop uses it
	bytesBeingSent int          // bytes that writeLoop has taken from unsentOutput and not sent yet
	readPaused     bool         // the reader waits, so that the client has to wait too
	writeFailed    bool         // a write has failed, so nothing more can be sent
	closeWriteDue  bool         // writeLoop has to close the sending half after the buffered bytes
	closed         bool
}

func newStreamConn(c net.Conn, kind Kind, path string) *goroutineConn {
	t := &goroutineConn{conn: c, kind: kind, unixSocketPath: path}
	t.hasOutput, t.mayRead = sync.NewCond(&t.mu), sync.NewCond(&t.mu)
	go t.writeLoop()
	return t
}

// Write buffers all of b, and never fails. After a write error it drops the bytes; the goroutine
// that reads will find the connection broken.
func (c *goroutineConn) Write(b []byte) (int, error) {
	c.mu.Lock()
	if c.outputOverflow.Len() > 0 {
		c.outputOverflow.Write(b)
	} else if !c.writeFailed {
		c.unsentOutput = append(c.unsentOutput, b...)
	}
	c.mu.Unlock()
	c.hasOutput.Signal()
	return len(b), nil
}

// Give is Write without a copy.
func (c *goroutineConn) Give(piece []byte) {
	c.mu.Lock()
	if !c.writeFailed {
		c.outputOverflow.Give(piece)
	}
	c.mu.Unlock()
	c.hasOutput.Signal()
}

// writeLoop sends the bytes that Write has buffered. It closes the connection after Close, when all
// bytes are sent or dropped. An error closes nothing, since there may be input left to read.
func (c *goroutineConn) writeLoop() {
	defer c.conn.Close()
	for {
		c.mu.Lock()
		for len(c.unsentOutput)+c.outputOverflow.Len() == 0 && !c.closed && !c.closeWriteDue {
			c.hasOutput.Wait()
		}
		given := len(c.unsentOutput) == 0 && c.outputOverflow.Len() > 0
		if given {
			c.unsentOutput = c.outputOverflow.Take(c.outputOverflow.Len())
		}
		if len(c.unsentOutput) == 0 {
			closed := c.closed
			c.closeWriteDue = false
			c.mu.Unlock()
			if half, ok := c.conn.(interface{ CloseWrite() error }); closed || !ok || half.CloseWrite() != nil {
				return
			}
			continue
		}
		out := c.unsentOutput
		c.unsentOutput, c.bytesBeingSent = c.spareBuf[:0], len(out)
		c.mu.Unlock()
		c.send(out)
		c.spareBuf = out[:0]
		if given || cap(out) > streamKeepMax { // a given piece must not change
			c.spareBuf = nil
		}
	}
}

// send writes b in pieces, so that Buffered shows the progress. After an error, nothing more
// is sent.
func (c *goroutineConn) send(b []byte) {
	for len(b) > 0 {
		n, err := c.conn.Write(b[:min(len(b), streamWriteBytes)])
		b = b[n:]
		c.mu.Lock()
		c.bytesBeingSent = len(b)
		if err != nil {
			c.writeFailed = true
			c.unsentOutput = nil
			c.outputOverflow = pieces.Queue{}
			c.bytesBeingSent = 0
			b = nil
		}
		c.mu.Unlock()
	}
}

// Buffered returns how many written bytes the socket has not accepted yet.
func (c *goroutineConn) Buffered() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.unsentOutput) + c.outputOverflow.Len() + c.bytesBeingSent
}

// PauseReading stops the goroutine that reads the connection while on is true.
func (c *goroutineConn) PauseReading(on bool) {
	c.mu.Lock()
	c.readPaused = on
	c.mu.Unlock()
	c.mayRead.Signal()
}

// awaitResume waits while reading is paused.
func (c *goroutineConn) awaitResume() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.readPaused && !c.closed {
		c.mayRead.Wait()
	}
}

// CloseWrite closes the sending half after the buffered bytes; TLS sends close_notify. A connection
// that cannot do that is closed.
func (c *goroutineConn) CloseWrite() {
	c.mu.Lock()
	c.closeWriteDue = true
	c.mu.Unlock()
	c.hasOutput.Signal()
}

// Close closes the connection after the buffered bytes are sent, or after LingerMax. It does not
// wait for that.
func (c *goroutineConn) Close() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.mayRead.Signal()
	c.conn.SetDeadline(time.Now().Add(LingerMax)) // writeLoop must exit even if the client reads nothing, or never starts its TLS handshake
	c.hasOutput.Signal()
}

func (c *goroutineConn) Flush()                               {}
func (c *goroutineConn) UnreadBytes() int                     { return 0 }
func (c *goroutineConn) ReadNow() bool                        { return false }
func (c *goroutineConn) PeerHasClosed() (bool, time.Duration) { return false, 0 }
func (c *goroutineConn) MemoryBytes() int                     { return streamReadBytes }
func (c *goroutineConn) Kind() Kind                           { return c.kind }
func (c *goroutineConn) Remote() string                       { return c.address(c.conn.RemoteAddr()) }
func (c *goroutineConn) Local() string                        { return c.address(c.conn.LocalAddr()) }

func (c *goroutineConn) tlsState() tls.ConnectionState { return tlsconf.StateOf(c.conn) }

func (c *goroutineConn) address(a net.Addr) string {
	if c.kind == Unix {
		return c.unixSocketPath + ":0"
	}
	return addressText(a)
}
