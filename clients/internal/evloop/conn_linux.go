package evloop

import (
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/redoubt-db/redoubt/clients/internal/pieces"
)

// keepMax is the largest buffer of unsent bytes that is kept for reuse.
const keepMax = 64 << 10

// Conn is one connection. Its Owner must be set before the loop looks for events again.
type Conn struct {
	Owner Owner

	loop   *Loop
	fd     int
	serial int32  // tells the connection from earlier ones with the same descriptor
	wants  uint32 // events that the loop watches for
	out    []byte // written and not taken by the socket yet, from sent on
	sent   int
	rest   pieces.Queue // behind out, which is not empty then
	kept   bool         // some waits for Loop.Flush
	deaf   bool         // nothing more is read
	broken bool         // nothing more can be written
	closed bool
}

// Fd returns the descriptor, for options and names. Only the loop closes it.
func (c *Conn) Fd() int { return c.fd }

// Buffered returns how many written bytes the socket has not taken yet.
func (c *Conn) Buffered() int { return len(c.out) - c.sent + c.rest.Len() }

// Write takes all of b. The loop sends it with the next Flush or before. If the socket does not take all of it, the rest is kept and sent later.
// After an error of the socket, written bytes are dropped, and Ended follows.
func (c *Conn) Write(b []byte) {
	if c.closed || c.broken || len(b) == 0 {
		return
	}
	if c.rest.Len() > 0 {
		c.rest.Write(b)
		return
	}
	if len(c.out) == 0 && c.loop.keep(c, b) || c.broken || c.closed {
		return
	}
	if len(c.out) == 0 {
		n, ok := c.put(b)
		if !ok || n == len(b) {
			return
		}
		b = b[n:]
	}
	c.out = append(c.out, b...)
	c.watch(c.wants | unix.EPOLLOUT)
}

// Give is Write for a piece of a long reply, which then belongs to the connection. The loop sends one piece at a time, between other events.
func (c *Conn) Give(piece []byte) {
	if c.kept {
		c.loop.Flush()
	}
	if c.closed || c.broken {
		return
	}
	if len(c.out) == 0 {
		c.out = piece
	} else {
		c.rest.Give(piece)
	}
	c.watch(c.wants | unix.EPOLLOUT)
}

// Flush sends everything written, on this connection and others.
func (c *Conn) Flush() { c.loop.Flush() }

// put writes once. It returns false if the socket can never take more.
func (c *Conn) put(b []byte) (int, bool) {
	for {
		n, err := write(c.fd, b)
		switch err {
		case 0:
			return n, true
		case unix.EINTR:
		case unix.EAGAIN:
			return 0, true
		default:
			c.fail()
			return 0, false
		}
	}
}

// fail drops everything written from now on. The loop learns of the error by an event.
func (c *Conn) fail() { c.broken, c.out, c.sent, c.rest = true, nil, 0, pieces.Queue{} }

// send goes on with the bytes that the socket has not taken.
func (c *Conn) send() {
	if c.Buffered() > 0 {
		n, ok := c.put(c.out[c.sent:])
		if c.sent += n; !ok || n == 0 {
			return
		}
	}
	if c.sent == len(c.out) && c.rest.Len() > 0 {
		c.out, c.sent = c.rest.Take(c.rest.Len()), 0
	} else if c.Buffered() == 0 {
		if c.out, c.sent = c.out[:0], 0; cap(c.out) > keepMax {
			c.out = nil
		}
		c.watch(c.wants &^ unix.EPOLLOUT)
	} else if c.sent > len(c.out)/2 { // each byte is moved once at most
		c.out = c.out[:copy(c.out, c.out[c.sent:])]
		c.sent = 0
	}
	c.Owner.Taken()
}

// receive reads once. Other connections wait, and bytes that are left raise another event.
func (c *Conn) receive() {
	n, err := read(c.fd, c.loop.buf)
	c.came(c.loop.buf, n, err)
}

// came passes bytes that were read to the owner.
func (c *Conn) came(buf []byte, n int, err syscall.Errno) {
	switch {
	case n > 0:
		c.Owner.Received(buf[:n])
	case err == unix.EAGAIN || err == unix.EINTR:
	case err == 0:
		c.Deafen()
		c.Owner.Ended(nil)
	default:
		c.Deafen()
		c.Owner.Ended(err)
	}
}

// Deafen stops reading for good.
func (c *Conn) Deafen() {
	if !c.deaf {
		c.deaf = true
		c.watch(c.wants &^ unix.EPOLLIN)
	}
}

// Halt stops reading while it is on. Bytes from the client then wait in the sockets, and at last the client has to wait too. The end of the
// connection is noticed when reading goes on, a reset at once.
func (c *Conn) Halt(on bool) {
	switch {
	case c.deaf:
	case on:
		c.watch(c.wants &^ unix.EPOLLIN)
	default:
		c.watch(c.wants | unix.EPOLLIN)
	}
}

func (c *Conn) watch(events uint32) {
	if c.closed || events == c.wants {
		return
	}
	c.wants = events
	// This fails only if the kernel has no memory. Then the client stands still.
	_ = c.loop.watch(unix.EPOLL_CTL_MOD, c.fd, c.serial, events)
}

// Close tries to send the rest and closes the socket. The owner gets no more calls.
func (c *Conn) Close() {
	if c.kept {
		c.loop.Flush()
	}
	if c.closed {
		return
	}
	if c.Buffered() > 0 {
		c.put(c.out[c.sent:])
	}
	c.closed = true
	c.out, c.sent, c.rest = nil, 0, pieces.Queue{}
	if c.loop.conns[c.fd] == c {
		c.loop.conns[c.fd] = nil
	}
	unix.Close(c.fd)
}
