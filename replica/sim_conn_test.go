package replica

import (
	"cmp"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

const (
	simSendBuffer   = 32 << 10
	simSegmentBytes = 1400 // connections that share a slow link take turns of this size
)

// simSockets is where the goroutines of all transports leave work for the next event. They run
// concurrently, so flushNetwork sorts that work before it makes any random choice.
type simSockets struct {
	mu      sync.Mutex // also guards each simConn
	changed []*simConn
	calls   []simCall

	// Only events use these.
	dialed []*simConn
	freeAt map[simLink]time.Duration // when a slow link has sent its last segment
}

// simCall is what a transport wants done in an event.
type simCall struct {
	at      time.Duration
	process *simProcess
	kind    string
	peerID  uint64
	run     func()
}

func (p *simProcess) post(kind string, peerID uint64, run func()) {
	s := &p.sockets
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls = append(s.calls, simCall{p.Now(), p, kind, peerID, run})
}

// takeCalls returns the calls in an order that does not depend on Go's scheduler.
func (s *simSockets) takeCalls() (calls []simCall) {
	s.mu.Lock()
	defer s.mu.Unlock()
	calls, s.calls = s.calls, nil
	slices.SortStableFunc(calls, func(a, b simCall) int {
		return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.process.id, b.process.id), cmp.Compare(a.kind, b.kind),
			cmp.Compare(a.peerID, b.peerID))
	})
	return calls
}

func (s *simSockets) takeChanged() (conns []*simConn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	conns, s.changed = s.changed, nil
	slices.SortFunc(conns, func(a, b *simConn) int { return cmp.Compare(a.number, b.number) })
	return slices.Compact(conns)
}

// simConn is one end of a connection.
type simConn struct {
	group  *simGroup
	number int
	link   simLink // of its writes
	other  *simConn
	ready  sync.Cond

	received, unsent            []byte
	readDeadline, writeDeadline simDeadline
	isShutDown, isClosed        bool
	hasEOF, isReset             bool // the same, as far as that has arrived from the other end

	isSending bool // a segment is on the link
	isStalled bool // nothing that it writes will ever arrive
}

type simDeadline struct {
	at    time.Time
	timer *time.Timer
}

func (d *simDeadline) hasPassed() bool { return !d.at.IsZero() && !time.Now().Before(d.at) }

// newConn returns the dialing end.
func (g *simGroup) newConn(from, to uint64) *simConn {
	s := &g.sockets
	a := &simConn{group: g, number: 2 * len(s.dialed), link: simLink{from, to}}
	a.other = &simConn{group: g, number: a.number + 1, link: simLink{to, from}, other: a}
	a.ready.L, a.other.ready.L = &s.mu, &s.mu
	s.dialed = append(s.dialed, a)
	return a
}

// update changes the connection, and wakes the goroutines that wait for it.
func (c *simConn) update(change func()) {
	c.ready.L.Lock()
	defer c.ready.L.Unlock()
	change()
	c.ready.Broadcast()
}

func (c *simConn) markChanged() { c.group.sockets.changed = append(c.group.sockets.changed, c) }

func (c *simConn) err(deadline *simDeadline) error {
	switch {
	case c.isClosed:
		return &net.OpError{Err: net.ErrClosed}
	case c.isReset:
		return &net.OpError{Err: syscall.ECONNRESET}
	case deadline.hasPassed():
		return os.ErrDeadlineExceeded
	}
	return nil
}

func (c *simConn) Read(b []byte) (int, error) {
	c.ready.L.Lock()
	defer c.ready.L.Unlock()
	for ; len(c.received) == 0; c.ready.Wait() {
		if c.hasEOF {
			return 0, io.EOF
		}
		if err := c.err(&c.readDeadline); err != nil {
			return 0, err
		}
	}
	n := copy(b, c.received)
	c.received = c.received[n:]
	return n, nil
}

func (c *simConn) Write(b []byte) (int, error)    { return c.write(b, true) }
func (c *simConn) TryWrite(b []byte) (int, error) { return c.write(b, false) }

func (c *simConn) write(b []byte, waits bool) (written int, err error) {
	c.ready.L.Lock()
	defer c.ready.L.Unlock()
	for ; ; c.ready.Wait() {
		if err := c.err(&c.writeDeadline); err != nil {
			return written, err
		}
		n := min(len(b)-written, simSendBuffer-len(c.unsent))
		c.unsent = append(c.unsent, b[written:written+n]...)
		c.markChanged()
		if written += n; written == len(b) || !waits {
			return written, nil
		}
	}
}

func (c *simConn) Shutdown() error {
	c.update(func() { c.isShutDown = true; c.markChanged() })
	return nil
}

// Close drops the unsent bytes, unless they are an answer that a kernel would have sent at once.
func (c *simConn) Close() error {
	c.update(func() {
		if isAnswer := c.number%2 == 1 && len(c.unsent) == 2; !c.isShutDown && !isAnswer {
			c.unsent = nil
		}
		c.isClosed = true
		c.markChanged()
	})
	return nil
}

func (c *simConn) SetReadDeadline(t time.Time) error  { return c.setDeadline(&c.readDeadline, t) }
func (c *simConn) SetWriteDeadline(t time.Time) error { return c.setDeadline(&c.writeDeadline, t) }
func (c *simConn) SetDeadline(t time.Time) error {
	return cmp.Or(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}
func (c *simConn) LocalAddr() net.Addr  { return new(net.TCPAddr) }
func (c *simConn) RemoteAddr() net.Addr { return new(net.TCPAddr) }

// setDeadline adds some nanoseconds, so that no two connections time out together.
func (c *simConn) setDeadline(d *simDeadline, t time.Time) error {
	c.ready.L.Lock()
	defer c.ready.L.Unlock()
	if c.isClosed {
		return net.ErrClosed
	}
	if d.timer != nil {
		d.timer.Stop()
	}
	if d.at = t; !t.IsZero() {
		d.at = t.Add(time.Duration(c.number + 1))
		d.timer = time.AfterFunc(time.Until(d.at), func() { c.update(func() {}) })
	}
	return nil
}

// transmit puts the next segment on the link, or the end of the stream.
func (c *simConn) transmit() {
	g, n := c.group, &c.group.network
	c.ready.L.Lock()
	defer c.ready.L.Unlock()
	if c.link.from == n.smallPacketsFrom && len(c.unsent) > simSegmentBytes {
		c.isStalled = true
	}
	if c.isSending || c.isStalled {
		return
	}
	segment, wait := c.unsent, time.Duration(0)
	if rate := n.bytesPerSecond[c.link]; rate > 0 {
		segment = segment[:min(len(segment), simSegmentBytes)]
		wait = max(0, g.sockets.freeAt[c.link]-g.Now()) + time.Duration(len(segment))*time.Second/time.Duration(rate)
		g.sockets.freeAt[c.link] = g.Now() + wait
	}
	if wait > 0 || len(c.unsent) == simSendBuffer {
		c.isSending = true
		g.After(wait, func() { c.update(func() { c.isSending = false; c.markChanged() }) })
	}
	c.unsent = c.unsent[len(segment):]
	hasEOF, isReset := len(c.unsent) == 0 && c.isShutDown, len(c.unsent) == 0 && c.isClosed
	if to := c.other; len(segment) > 0 || hasEOF || isReset {
		g.After(wait+g.latency, func() {
			to.update(func() {
				to.received, to.hasEOF, to.isReset = append(to.received, segment...), hasEOF, isReset || to.isReset
			})
		})
	}
}
