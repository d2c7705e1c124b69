package evloop

import (
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/redoubt-db/redoubt/clients/internal/pieces"
)

// Conn is one connection. Its Owner must be set before the loop polls again.
type Conn struct {
	Owner ConnOwner

	loop           *Loop
	fd             int
	fdGeneration   int32        // distinguishes the connection from earlier ones with the same descriptor
	epollEventMask uint32       // events that the loop watches for
	output         pieces.Queue // written, and not yet accepted by the socket
	awaitsFlush    bool         // some output waits for Loop.Flush
	readClosed     bool         // nothing more is read
	writeFailed    bool         // nothing more can be written
	writeClosed    bool         // the sending half is closed as soon as nothing is buffered
	isUnwatched    bool         // it raises no more events
	closed         bool
	isReleased     atomic.Bool // closed, for other goroutines
}

// Fd returns the descriptor, for options and names. Only the loop closes it.
func (c *Conn) Fd() int { return c.fd }

// Buffered returns how many written bytes the socket has refused so far. Only after Flush does 0
// mean that it has all of them.
func (c *Conn) Buffered() int { return c.output.Len() }

// Write accepts all of b. The loop sends it with the next Flush or earlier. What the socket does
// not accept is buffered and sent later. After a socket error, written bytes are dropped, and Ended
// follows.
func (c *Conn) Write(b []byte) {
	if c.closed || c.writeFailed || len(b) == 0 {
		return
	}
	sent := 0
	if c.Buffered() == 0 && c.loop.batchSend(c, b) {
		return
	}
	if c.Buffered() == 0 && !c.writeFailed && !c.closed { // batchSend may have sent earlier bytes
		sent = c.writeOnce(b)
	}
	if sent < len(b) && !c.writeFailed && !c.closed {
		c.loop.Shared.WriteRest(&c.output, b, sent)
		c.AwaitWritable()
	}
}

// Give is Write for a piece of a long reply, which nobody may change any more. The loop sends one
// piece at a time, between other events.
func (c *Conn) Give(piece []byte) {
	c.Flush()
	if !c.closed && !c.writeFailed {
		c.output.Give(c.loop.Shared.Share(piece))
		c.AwaitWritable()
	}
}

// AwaitWritable makes the loop call Drained when the socket can take more.
func (c *Conn) AwaitWritable() { c.watch(c.epollEventMask | unix.EPOLLOUT) }

// Flush offers the socket what waits for Loop.Flush.
func (c *Conn) Flush() {
	if c.awaitsFlush {
		c.loop.Flush()
	}
}

// writeOnce makes one write, and returns how many bytes the socket has accepted.
func (c *Conn) writeOnce(b []byte) int {
	for {
		n, err := write(c.fd, b)
		switch err {
		case 0:
			return n
		case unix.EINTR:
		case unix.EAGAIN:
			return 0
		default:
			c.fail()
			return 0
		}
	}
}

// fail drops everything written from now on. The loop learns of the error by an event.
func (c *Conn) fail() { c.writeFailed, c.output = true, pieces.Queue{} }

// send continues with the bytes that the socket has not accepted.
func (c *Conn) send() {
	if c.Buffered() > 0 {
		n := c.writeOnce(c.output.First())
		if n == 0 {
			return
		}
		c.output.Take(n)
	}
	if c.Buffered() == 0 {
		c.watch(c.epollEventMask &^ unix.EPOLLOUT)
		if c.writeClosed {
			c.CloseWrite()
		}
	}
	c.Owner.Drained()
}

// ReadNow reads once, also while reading is paused, and reports whether there were bytes. Those
// that are left raise another event. It must not be called from Received.
func (c *Conn) ReadNow() bool {
	if c.closed || c.readClosed {
		return false
	}
	n, err := read(c.fd, c.loop.buf)
	c.handleRead(c.loop.buf, n, err)
	return n > 0
}

// UnreadBytes returns how much input waits in the socket.
func (c *Conn) UnreadBytes() int {
	if c.closed {
		return 0
	}
	n, _ := unix.IoctlGetUint32(c.fd, unix.SIOCINQ) // 0 after an error
	return int(n)
}

// PeerHasClosed reports whether the end of the input has arrived, even if bytes before it are
// unread. If the kernel knows it, silence is the time between the last bytes and the end.
func (c *Conn) PeerHasClosed() (closed bool, silence time.Duration) {
	peer := c.Peer()
	return peer.HasEnded, peer.Silence()
}

// Peer asks the kernel. Any goroutine may call it.
func (c *Conn) Peer() Peer {
	peer := peerOf(c.fd)
	if c.isReleased.Load() { // the descriptor may have been that of another connection
		return Peer{IsKnown: true, HasEnded: true}
	}
	return peer
}

func peerOf(fd int) Peer {
	info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil { // a unix socket
		n, _ := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0)
		return Peer{IsKnown: true, HasEnded: n > 0}
	}
	return Peer{
		IsKnown: true, HasEnded: info.State != unix.BPF_TCP_ESTABLISHED,
		HasAges: true, IsReset: info.State == unix.BPF_TCP_CLOSE, HasUnacknowledged: info.Unacked > 0,
		InputAge: time.Duration(info.Last_data_recv) * time.Millisecond,
		AckAge:   time.Duration(info.Last_ack_recv) * time.Millisecond,
	}
}

// IsClosed reports whether Close was called.
func (c *Conn) IsClosed() bool { return c.closed }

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
		c.reset(err)
	}
}

// reset reports that the connection is broken. The owner may keep it for the input that it has.
func (c *Conn) reset(err error) {
	c.readClosed = true
	c.fail()
	if c.Owner.Ended(err); !c.closed {
		c.isUnwatched = true
		_ = c.loop.watch(unix.EPOLL_CTL_DEL, c.fd, 0, 0) // it would raise events for ever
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
	c.Flush()
	c.writeClosed = true
	if !c.closed && c.Buffered() == 0 {
		_ = unix.Shutdown(c.fd, unix.SHUT_WR) // the loop learns of a broken connection by an event
	}
}

// PauseReading stops reading while on is true. Bytes from the client then wait in the sockets, and
// eventually the client has to wait too. The end of the connection is noticed when reading resumes;
// after a reset, the rest of the input is read at once.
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
	if c.closed || c.isUnwatched || events == c.epollEventMask {
		return
	}
	c.epollEventMask = events
	// This fails only if the kernel is out of memory. The client then stalls.
	_ = c.loop.watch(unix.EPOLL_CTL_MOD, c.fd, c.fdGeneration, events)
}

// Close tries to send the rest and closes the socket. The owner gets no more calls.
func (c *Conn) Close() {
	c.Flush()
	if c.closed {
		return
	}
	if c.Buffered() > 0 {
		c.writeOnce(c.output.First())
	}
	c.closed, c.output = true, pieces.Queue{}
	if c.loop.connsByFD[c.fd] == c {
		c.loop.connsByFD[c.fd] = nil
	}
	c.isReleased.Store(true)
	unix.Close(c.fd)
}
