package evloop

import (
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/redoubt-db/redoubt/clients/uring"
)

const (
	roomMax  = 64           // connections that one system call reads, or writes to
	readEach = 8<<10 + 3*64 // bytes read from each; with a power of two, all buffers would begin in the same lines of the processor's cache
	sendEach = 16 << 10     // bytes written to one connection together with others; for more, a system call of its own is cheaper than the copy
	sendAll  = 256 << 10    // bytes kept until the next Flush at most
)

// together reads or writes many connections by one system call, if the kernel can do that; see clients/uring. A single connection is read or written
// by a call of its own, which costs less.
type together struct {
	ring  *uring.Ring // nil: there are none
	in    []byte      // room for the bytes that are read, made when it is first needed
	reads []came
	out   []byte // written since the last Flush
	sends []leaving
	short []*Conn // connections that did not take all bytes of one Flush
}

// came is the result of reading one connection.
type came struct {
	c      *Conn
	result int32
}

// leaving is the part of together.out that belongs to one connection.
type leaving struct {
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

// serve handles the events of a look.
func (l *Loop) serve(events []unix.EpollEvent) {
	if l.ring != nil && len(events) > 1 {
		for from := 0; from < len(events); from += roomMax {
			l.receive(events[from:min(from+roomMax, len(events))])
		}
	}
	for i := range events {
		if events[i].Events != 0 {
			l.event(&events[i])
		}
	}
}

// receive reads the connections whose only event is that bytes have arrived, and removes those events.
func (l *Loop) receive(events []unix.EpollEvent) {
	if l.in == nil {
		l.in = make([]byte, roomMax*readEach)
	}
	l.reads = l.reads[:0]
	for i := range events {
		if c := l.connOf(&events[i]); c != nil && !c.deaf && events[i].Events == unix.EPOLLIN {
			events[i].Events = 0
			l.ring.Receive(c.fd, l.piece(len(l.reads)))
			l.reads = append(l.reads, came{c: c})
		}
	}
	for i, result := range l.ring.Do() {
		l.reads[i].result = result // another user of the ring may come before all results are handled
	}
	for i, r := range l.reads {
		if r.c.closed || r.c.deaf { // handling an earlier result did that
			continue
		}
		n, err := outcome(r.result)
		r.c.came(l.piece(i), n, err)
		if n == readEach && !r.c.closed && !r.c.deaf {
			r.c.receive() // there is more
		}
	}
	clear(l.reads)
}

func (l *Loop) piece(i int) []byte { return l.in[i*readEach : (i+1)*readEach] }

// keep puts b aside for the next Flush. If it returns false, b must be written now; everything kept for c was then sent first.
func (l *Loop) keep(c *Conn, b []byte) bool {
	if l.ring == nil {
		return false
	}
	if c.kept || len(b) > sendEach || len(l.sends) == roomMax || len(l.out)+len(b) > sendAll {
		l.Flush()
	}
	if len(b) > sendEach || c.Buffered() > 0 || c.broken || c.closed {
		return false
	}
	from := len(l.out)
	l.out = append(l.out, b...)
	l.sends = append(l.sends, leaving{c, from, len(l.out)})
	c.kept = true
	return true
}

// Flush sends everything written. The user of the loop calls it, so that replies do not wait for the user's next work. The loop calls it before it
// looks for events.
func (l *Loop) Flush() {
	switch len(l.sends) {
	case 0:
		return
	case 1:
		only := l.sends[0]
		n, err := write(only.c.fd, l.out)
		l.sent(only, n, err)
	default:
		for _, s := range l.sends {
			l.ring.Send(s.c.fd, l.out[s.from:s.to])
		}
		for i, result := range l.ring.Do() {
			n, err := outcome(result)
			l.sent(l.sends[i], n, err)
		}
	}
	clear(l.sends)
	l.sends, l.out = l.sends[:0], l.out[:0]
	for len(l.short) > 0 {
		c := l.short[len(l.short)-1]
		l.short = l.short[:len(l.short)-1]
		c.Owner.Taken()
	}
}

// sent keeps the bytes that the socket has not taken.
func (l *Loop) sent(s leaving, n int, err syscall.Errno) {
	s.c.kept = false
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
		s.c.watch(s.c.wants | unix.EPOLLOUT)
		l.short = append(l.short, s.c)
	}
}
