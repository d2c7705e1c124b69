package evloop

import (
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/redoubt-db/redoubt/clients/uring"
)

const (
	batchConnsMax      = 64           // connections that one system call reads, or writes to
	batchReadBytes     = 8<<10 + 3*64 // bytes read from each; with a power of two, all buffers would start in the same CPU cache sets
	batchSendBytesMax  = 16 << 10     // bytes sent to one connection in a batch; for more, a separate system call is cheaper than the copy
	batchTotalBytesMax = 256 << 10    // bytes buffered until the next Flush
)

// batchIO reads or writes many connections with one system call, if the kernel supports that; see
// clients/uring. A single connection is read or written with a plain call, which costs less.
type batchIO struct {
	ring        *uring.Ring // nil without io_uring
	in          []byte      // buffer for reads, allocated on first use
	reads       []readResult
	out         []byte // written since the last Flush
	sends       []pendingSend
	shortWrites []*Conn // connections that did not accept all bytes of one Flush
}

// readResult is the result of reading one connection.
type readResult struct {
	c      *Conn
	result int32
}

// pendingSend is the part of batchIO.out that belongs to one connection.
type pendingSend struct {
	c        *Conn
	from, to int
}

// outcome converts the result of an operation to what a single system call would have returned.
func outcome(result int32) (int, syscall.Errno) {
	if result < 0 {
		return -1, syscall.Errno(-result)
	}
	return int(result), 0
}

// serve handles the events of one poll.
func (l *Loop) serve(events []unix.EpollEvent) {
	if l.ring != nil && len(events) > 1 {
		for from := 0; from < len(events); from += batchConnsMax {
			l.receive(events[from:min(from+batchConnsMax, len(events))])
		}
	}
	for i := range events {
		if events[i].Events != 0 {
			l.handleEvent(&events[i])
		}
	}
}

// receive reads the connections whose only event is that bytes have arrived, and removes those
// events.
func (l *Loop) receive(events []unix.EpollEvent) {
	if l.in == nil {
		l.in = make([]byte, batchConnsMax*batchReadBytes)
	}
	l.reads = l.reads[:0]
	for i := range events {
		if c := l.connOf(&events[i]); c != nil && !c.readClosed && events[i].Events == unix.EPOLLIN {
			events[i].Events = 0
			l.ring.Receive(c.fd, l.readBuffer(len(l.reads)))
			l.reads = append(l.reads, readResult{c: c})
		}
	}
	for i, result := range l.ring.Do() {
		l.reads[i].result = result // another user of the ring may come before all results are handled
	}
	for i, r := range l.reads {
		if r.c.closed || r.c.readClosed { // as a result of handling an earlier read
			continue
		}
		n, err := outcome(r.result)
		r.c.handleRead(l.readBuffer(i), n, err)
		if n == batchReadBytes && !r.c.closed && !r.c.readClosed {
			r.c.receive() // there is more
		}
	}
	clear(l.reads)
}

func (l *Loop) readBuffer(i int) []byte { return l.in[i*batchReadBytes : (i+1)*batchReadBytes] }

// batchSend buffers b for the next Flush. If it returns false, b must be written now; everything
// buffered for c has then been sent first.
func (l *Loop) batchSend(c *Conn, b []byte) bool {
	if l.ring == nil {
		return false
	}
	if c.batched || len(b) > batchSendBytesMax || len(l.sends) == batchConnsMax || len(l.out)+len(b) > batchTotalBytesMax {
		l.Flush()
	}
	if len(b) > batchSendBytesMax || c.Buffered() > 0 || c.writeFailed || c.closed {
		return false
	}
	from := len(l.out)
	l.out = append(l.out, b...)
	l.sends = append(l.sends, pendingSend{c, from, len(l.out)})
	c.batched = true
	return true
}

// Flush sends everything written. The loop's user calls it, so that replies do not wait for the
// user's next work. The loop calls it before it polls.
func (l *Loop) Flush() {
	switch len(l.sends) {
	case 0:
		return
	case 1:
		only := l.sends[0]
		n, err := write(only.c.fd, l.out)
		l.sendDone(only, n, err)
	default:
		for _, s := range l.sends {
			l.ring.Send(s.c.fd, l.out[s.from:s.to])
		}
		for i, result := range l.ring.Do() {
			n, err := outcome(result)
			l.sendDone(l.sends[i], n, err)
		}
	}
	clear(l.sends)
	l.sends, l.out = l.sends[:0], l.out[:0]
	for len(l.shortWrites) > 0 {
		c := l.shortWrites[len(l.shortWrites)-1]
		l.shortWrites = l.shortWrites[:len(l.shortWrites)-1]
		c.Owner.Drained()
	}
}

// sendDone buffers the bytes that the socket did not accept.
func (l *Loop) sendDone(s pendingSend, n int, err syscall.Errno) {
	s.c.batched = false
	switch err {
	case 0:
	case unix.EAGAIN, unix.EINTR:
		n = 0
	default:
		s.c.fail()
		return
	}
	if rest := l.out[s.from+n : s.to]; len(rest) > 0 {
		s.c.out = append(s.c.out, rest...)
		s.c.watch(s.c.events | unix.EPOLLOUT)
		l.shortWrites = append(l.shortWrites, s.c)
	}
}
