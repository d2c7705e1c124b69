package simnet

import (
	"bytes"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"time"
)

// BufferBytes is how much a connection takes before its reader has to read.
const BufferBytes = 4 << 20

// Conn is one end of a connection. It implements raftwire.Conn. One goroutine may read while
// another writes.
type Conn struct {
	process *Process
	address netip.AddrPort
	peer    *Conn

	incoming           []segment
	unreadBytes        int
	readable, writable chan struct{}
	readTimer          *time.Timer
	writeTimer         *time.Timer

	readDeadline, writeDeadline time.Time

	hasSentEnd  bool
	isClosed    bool
	hasVanished bool      // its machine has lost power
	resetAt     time.Time // from when writes fail, since the peer is gone
}

// segment has bytes, or the end of the stream.
type segment struct {
	arrivesAt time.Time
	data      []byte
	end       error
}

func newConn(p *Process, address netip.AddrPort) *Conn {
	c := &Conn{process: p, address: address, readable: make(chan struct{}, 1), writable: make(chan struct{}, 1),
		readTimer: time.NewTimer(0), writeTimer: time.NewTimer(0)}
	p.network.conns[c] = true
	return c
}

// isConnected reports whether what the peer sends gets here.
func (c *Conn) isConnected() bool {
	isCut := c.process.network.isCut[link{c.peer.process.machine, c.process.machine}]
	return !isCut && !c.process.isFrozen && !c.peer.process.isFrozen
}

// wait releases the network's lock until a signal comes, or until a time that is not zero.
func (c *Conn) wait(signal chan struct{}, timer *time.Timer, until time.Time) {
	c.process.network.mu.Unlock()
	defer c.process.network.mu.Lock()
	if until.IsZero() {
		<-signal
		return
	}
	timer.Reset(time.Until(until))
	select {
	case <-signal:
	case <-timer.C:
	}
}

func hasPassed(t time.Time) bool { return !t.IsZero() && !t.After(time.Now()) }

func (c *Conn) failure(op string, deadline time.Time) error {
	switch {
	case c.isClosed:
		return &net.OpError{Op: op, Net: "tcp", Err: net.ErrClosed}
	case hasPassed(deadline):
		return &net.OpError{Op: op, Net: "tcp", Err: os.ErrDeadlineExceeded}
	}
	return nil
}

// Read implements net.Conn.
func (c *Conn) Read(b []byte) (int, error) {
	c.process.network.mu.Lock()
	defer c.process.network.mu.Unlock()
	for {
		if err := c.failure("read", c.readDeadline); err != nil {
			return 0, err
		}
		until := c.readDeadline
		if len(c.incoming) > 0 && c.isConnected() {
			first := &c.incoming[0]
			if hasPassed(first.arrivesAt) {
				return c.take(b)
			}
			if until.IsZero() || first.arrivesAt.Before(until) {
				until = first.arrivesAt
			}
		}
		c.wait(c.readable, c.readTimer, until)
	}
}

func (c *Conn) take(b []byte) (n int, err error) {
	if end := c.incoming[0].end; end != nil {
		return 0, end
	}
	for n < len(b) && len(c.incoming) > 0 && c.incoming[0].end == nil && hasPassed(c.incoming[0].arrivesAt) {
		first := &c.incoming[0]
		copied := copy(b[n:], first.data)
		n += copied
		first.data = first.data[copied:]
		if len(first.data) == 0 {
			c.incoming = c.incoming[1:]
		}
	}
	c.unreadBytes -= n
	signal(c.peer.writable)
	return n, nil
}

// Write implements net.Conn.
func (c *Conn) Write(b []byte) (n int, err error) {
	c.process.network.mu.Lock()
	defer c.process.network.mu.Unlock()
	for {
		if err := c.failure("write", c.writeDeadline); err != nil {
			return n, err
		}
		sent, err := c.send(b[n:])
		n += sent
		if err != nil || n == len(b) {
			return n, err
		}
		c.wait(c.writable, c.writeTimer, c.writeDeadline)
	}
}

// TryWrite writes as many bytes as it can without waiting.
func (c *Conn) TryWrite(b []byte) (int, error) {
	c.process.network.mu.Lock()
	defer c.process.network.mu.Unlock()
	if err := c.failure("write", time.Time{}); err != nil {
		return 0, err
	}
	return c.send(b)
}

func (c *Conn) send(b []byte) (int, error) {
	n, peer := c.process.network, c.peer
	if c.hasSentEnd || hasPassed(c.resetAt) && c.isConnected() {
		return 0, opError("write", syscall.EPIPE)
	}
	if peer.isClosed {
		peer.unreadBytes = len(b)
		if c.resetAt.IsZero() && (!peer.hasVanished || n.isOn[peer.process.machine]) {
			c.resetAt = time.Now().Add(2 * n.latency)
			peer.sendEnd(syscall.ECONNRESET)
		}
		return len(b), nil
	}
	b = b[:min(len(b), BufferBytes-peer.unreadBytes)]
	if len(b) > 0 {
		peer.unreadBytes += len(b)
		peer.receive(segment{data: bytes.Clone(b)})
	}
	return len(b), nil
}

func (c *Conn) receive(s segment) {
	s.arrivesAt = time.Now().Add(c.process.network.latency)
	c.incoming = append(c.incoming, s)
	if len(c.incoming) == 1 {
		signal(c.readable)
	}
}

// sendEnd ends the peer's input, with an error unless errno is 0.
func (c *Conn) sendEnd(errno syscall.Errno) {
	if c.hasSentEnd {
		return
	}
	c.hasSentEnd = true
	end := io.EOF
	if errno != 0 {
		end = opError("read", errno)
	}
	c.peer.receive(segment{end: end})
}

// CloseWrite ends the stream after the bytes that were written.
func (c *Conn) CloseWrite() error {
	c.process.network.mu.Lock()
	defer c.process.network.mu.Unlock()
	if c.isClosed {
		return c.failure("close", time.Time{})
	}
	c.sendEnd(0)
	return nil
}

// Shutdown is CloseWrite.
func (c *Conn) Shutdown() error { return c.CloseWrite() }

// Close implements net.Conn. The bytes that were written still arrive.
func (c *Conn) Close() error {
	c.process.network.mu.Lock()
	defer c.process.network.mu.Unlock()
	c.close()
	return nil
}

func (c *Conn) close() {
	if c.isClosed {
		return
	}
	if c.unreadBytes > 0 {
		c.sendEnd(syscall.ECONNRESET)
	}
	c.sendEnd(0)
	c.release()
}

func (c *Conn) release() {
	c.isClosed, c.incoming = true, nil
	delete(c.process.network.conns, c)
	signal(c.readable)
	signal(c.writable)
	signal(c.peer.writable)
}

// vanish closes the connection without telling the peer.
func (c *Conn) vanish() {
	peer := c.peer
	isConnected := peer.isConnected()
	peer.incoming = slices.DeleteFunc(peer.incoming, func(s segment) bool { return !isConnected || !hasPassed(s.arrivesAt) })
	c.hasVanished, c.hasSentEnd = true, false
	c.release()
	time.AfterFunc(keepAliveMax, func() {
		c.process.network.mu.Lock()
		defer c.process.network.mu.Unlock()
		c.sendEnd(syscall.ETIMEDOUT)
	})
}

// LocalAddr implements net.Conn.
func (c *Conn) LocalAddr() net.Addr { return net.TCPAddrFromAddrPort(c.address) }

// RemoteAddr implements net.Conn.
func (c *Conn) RemoteAddr() net.Addr { return c.peer.LocalAddr() }

// SetDeadline implements net.Conn.
func (c *Conn) SetDeadline(t time.Time) error {
	_ = c.SetReadDeadline(t)
	return c.SetWriteDeadline(t)
}

// SetReadDeadline implements net.Conn.
func (c *Conn) SetReadDeadline(t time.Time) error {
	c.process.network.mu.Lock()
	defer c.process.network.mu.Unlock()
	c.readDeadline = t
	signal(c.readable)
	return nil
}

// SetWriteDeadline implements net.Conn.
func (c *Conn) SetWriteDeadline(t time.Time) error {
	c.process.network.mu.Lock()
	defer c.process.network.mu.Unlock()
	c.writeDeadline = t
	signal(c.writable)
	return nil
}
