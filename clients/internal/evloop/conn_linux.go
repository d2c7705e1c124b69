package evloop

import (
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/redoubt-db/redoubt/clients/internal/pieces"
)

// keepMax is the largest buffer of unsent bytes that is kept for reuse.
const keepMax = 64 << 10

// Conn is one connection. Its Owner must be set before the loop polls again.
type Conn struct {
	Owner ConnOwner

	loop           *Loop
	fd             int
	fdGeneration   int32  // distinguishes the connection from earlier ones with the same descriptor
	epollEventMask uint32 // events that the loop watches for
	outputBuf      []byte // from sentOffset on: written, and not yet accepted by the socket
	sentOffset     int
	outputOverflow pieces.Queue // sent after outputBuf; if it has any bytes, outputBuf is not empty
	awaitsFlush    bool         // some output waits for Loop.Flush
	readClosed     bool         // nothing more is read
	writeFailed    bool         // nothing more can be written
	writeClosed    bool         // the sending half is closed as soon as nothing is buffered
	closed         bool
}

// Fd returns the descriptor, for options and names. Only the loop closes it.
func (c *Conn) Fd() int { return c.fd }

// Buffered returns how many written bytes the socket has not accepted yet.
func (c *Conn) Buffered() int { return len(c.outputBuf) - c.sentOffset + c.outputOverflow.Len() }

// Write accepts all of b. The loop sends it with the next Flush or earlier. What the socket does
// not accept is buffered and sent later. After a socket error, written bytes are dropped, and Ended
// follows.
func (c *Conn) Write(b []byte) {
	if c.closed || c.writeFailed || len(b) == 0 {
		return
	}
	if c.outputOverflow.Len() > 0 || len(c.outputBuf) > 0 && len(b) > keepMax { // growing outputBuf would copy it many times
		c.outputOverflow.Write(b)
		return
	}
	if len(c.outputBuf) == 0 && c.loop.batchSend(c, b) || c.writeFailed || c.closed {
		return
	}
	if len(c.outputBuf) == 0 {
		n, ok := c.writeOnce(b)
		if !ok || n == len(b) {
			return
		}
		b = b[n:]
	}
	c.outputBuf = append(c.outputBuf, b...)
	c.watch(c.epollEventMask | unix.EPOLLOUT)
}

// Give is Write for a piece of a long reply, which then belongs to the connection. The loop sends
// one piece at a time, between other events.
func (c *Conn) Give(piece []byte) {
	if c.awaitsFlush {
		c.loop.Flush()
	}
	if c.closed || c.writeFailed {
		return
	}
	if len(c.outputBuf) == 0 {
		c.outputBuf = piece
	} else {
		c.outputOverflow.Give(piece)
	}
	c.watch(c.epollEventMask | unix.EPOLLOUT)
}

// Flush sends everything written, on this connection and others.
func (c *Conn) Flush() { c.loop.Flush() }

// writeOnce makes one write. It returns false if the socket can never accept more.
func (c *Conn) writeOnce(b []byte) (int, bool) {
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
func (c *Conn) fail() {
	c.writeFailed = true
	c.outputBuf = nil
	c.sentOffset = 0
	c.outputOverflow = pieces.Queue{}
}

// send continues with the bytes that the socket has not accepted.
func (c *Conn) send() {
	if c.Buffered() > 0 {
		n, ok := c.writeOnce(c.outputBuf[c.sentOffset:])
		c.sentOffset += n
		if !ok || n == 0 {
			return
		}
	}
	if c.sentOffset == len(c.outputBuf) && c.outputOverflow.Len() > 0 {
		c.outputBuf, c.sentOffset = c.outputOverflow.Take(c.outputOverflow.Len()), 0
	} else if c.Buffered() == 0 {
		c.outputBuf, c.sentOffset = c.outputBuf[:0], 0
		if cap(c.outputBuf) > keepMax {
			c.outputBuf = nil
		}
		c.watch(c.epollEventMask &^ unix.EPOLLOUT)
		if c.writeClosed {
			c.CloseWrite()
		}
	} else if c.sentOffset > len(c.outputBuf)/2 { // each byte is moved once at most
		c.outputBuf = c.outputBuf[:copy(c.outputBuf, c.outputBuf[c.sentOffset:])]
		c.sentOffset = 0
	}
	c.Owner.Drained()
}

// receive reads once. Other connections wait, and bytes that are left raise another event.
func (c *Conn) receive() {
	n, err := read(c.fd, c.loop.buf)
	c.handleRead(c.loop.buf, n, err)
}

// handleRead passes bytes that were read to the owner.
func (c *Conn) handleRead(buf []byte, n int, err syscall.Errno) {
	switch {
	case n > 0:
		c.Owner.Received(buf[:n])
	case err == unix.EAGAIN || err == unix.EINTR:
	case err == 0:
		c.CloseRead()
		c.Owner.Ended(nil)
	default:
		c.CloseRead()
		c.Owner.Ended(err)
	}
}

// CloseRead stops reading permanently.
func (c *Conn) CloseRead() {
	if !c.readClosed {
		c.readClosed = true
		c.watch(c.epollEventMask &^ unix.EPOLLIN)
	}
}

// CloseWrite closes the sending half after the buffered bytes. Nothing may be written afterwards.
func (c *Conn) CloseWrite() {
	if c.awaitsFlush {
		c.loop.Flush()
	}
	c.writeClosed = true
	if !c.closed && c.Buffered() == 0 {
		_ = unix.Shutdown(c.fd, unix.SHUT_WR) // the loop learns of a broken connection by an event
	}
}

// PauseReading stops reading while on is true. Bytes from the client then wait in the sockets, and
// eventually the client has to wait too. The end of the connection is noticed when reading resumes;
// a reset is noticed at once.
func (c *Conn) PauseReading(on bool) {
	switch {
	case c.readClosed:
	case on:
		c.watch(c.epollEventMask &^ unix.EPOLLIN)
	default:
		c.watch(c.epollEventMask | unix.EPOLLIN)
	}
}

func (c *Conn) watch(events uint32) {
	if c.closed || events == c.epollEventMask {
		return
	}
	c.epollEventMask = events
	// This fails only if the kernel is out of memory. The client then stalls.
	_ = c.loop.watch(unix.EPOLL_CTL_MOD, c.fd, c.fdGeneration, events)
}

// Close tries to send the rest and closes the socket. The owner gets no more calls.
func (c *Conn) Close() {
	if c.awaitsFlush {
		c.loop.Flush()
	}
	if c.closed {
		return
	}
	if c.Buffered() > 0 {
		c.writeOnce(c.outputBuf[c.sentOffset:])
	}
	c.closed = true
	c.outputBuf = nil
	c.sentOffset = 0
	c.outputOverflow = pieces.Queue{}
	if c.loop.connsByFD[c.fd] == c {
		c.loop.connsByFD[c.fd] = nil
	}
	unix.Close(c.fd)
}
