package evloop

import (
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/redoubt-db/redoubt/clients/internal/sockets/uring"
)

const (
	batchConnsMax      = 64           // connections that one system call reads, or writes to
	batchReadBytes     = 8<<10 + 3*64 // bytes read from each; with a power of two, all buffers would start in the same CPU cache sets
	batchSendBytesMax  = 16 << 10     // bytes sent to one connection in a batch; for more, a separate system call is cheaper than the copy
	batchTotalBytesMax = 256 << 10    // bytes buffered until the next Flush
)

// batchIO reads or writes many connections with one system call, if the kernel supports that; see
// package uring. A single connection is read or written with a plain call, which costs less.
type batchIO struct {
	ring            *uring.Ring // nil without io_uring
	readBuf         []byte      // buffer for reads, allocated on first use
	readResults     []readResult
	writeBuf        []byte // written since the last Flush
	pendingSends    []pendingSend
	shortWriteConns []*Conn // connections that did not accept all bytes of one Flush
}

// readResult is the result of reading one connection.
type readResult struct {
	conn         *Conn
	bytesOrErrno int32
}

// pendingSend is the part of batchIO.writeBuf that belongs to one connection.
type pendingSend struct {
	conn                   *Conn
	startOffset, endOffset int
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
	if l.readBuf == nil {
		l.readBuf = make([]byte, batchConnsMax*batchReadBytes)
	}
	l.readResults = l.readResults[:0]
	for i := range events {
		if c := l.connOf(&events[i]); c != nil && !c.readClosed && events[i].Events == unix.EPOLLIN {
			events[i].Events = 0
			l.ring.Receive(c.fd, l.readBuffer(len(l.readResults)))
			l.readResults = append(l.readResults, readResult{conn: c})
		}
	}
	for i, result := range l.ring.Do() {
		l.readResults[i].bytesOrErrno = result // another user of the ring may come before all results are handled
	}
	for i, r := range l.readResults {
		if r.conn.closed || r.conn.readClosed { // as a result of handling an earlier read
			continue
		}
		n, err := outcome(r.bytesOrErrno)
		r.conn.handleRead(l.readBuffer(i), n, err)
		if n == batchReadBytes && r.conn.epollEventMask&unix.EPOLLIN != 0 {
			r.conn.ReadNow() // there is more
		}
	}
	clear(l.readResults)
}

func (l *Loop) readBuffer(i int) []byte { return l.readBuf[i*batchReadBytes : (i+1)*batchReadBytes] }

// batchSend buffers b for the next Flush. If it returns false, b must be written now; everything
// buffered for c has then been sent first.
func (l *Loop) batchSend(c *Conn, b []byte) bool {
	if l.ring == nil {
		return false
	}
	if c.awaitsFlush || len(b) > batchSendBytesMax || len(l.pendingSends) == batchConnsMax || len(l.writeBuf)+len(b) > batchTotalBytesMax {
		l.Flush()
	}
	if len(b) > batchSendBytesMax || c.Buffered() > 0 || c.writeFailed || c.closed {
		return false
	}
	from := len(l.writeBuf)
	l.writeBuf = append(l.writeBuf, b...)
	l.pendingSends = append(l.pendingSends, pendingSend{c, from, len(l.writeBuf)})
	c.awaitsFlush = true
	return true
}

// Flush sends everything written. The loop's user calls it, so that replies do not wait for the
// user's next work. The loop calls it before it polls.
func (l *Loop) Flush() {
	switch len(l.pendingSends) {
	case 0:
		return
	case 1:
		only := l.pendingSends[0]
		n, err := write(only.conn.fd, l.writeBuf)
		l.sendDone(only, n, err)
	default:
		for _, s := range l.pendingSends {
			l.ring.Send(s.conn.fd, l.writeBuf[s.startOffset:s.endOffset])
		}
		for i, result := range l.ring.Do() {
			n, err := outcome(result)
			l.sendDone(l.pendingSends[i], n, err)
		}
	}
	clear(l.pendingSends)
	l.pendingSends, l.writeBuf = l.pendingSends[:0], l.writeBuf[:0]
	for len(l.shortWriteConns) > 0 {
		c := l.shortWriteConns[len(l.shortWriteConns)-1]
		l.shortWriteConns = l.shortWriteConns[:len(l.shortWriteConns)-1]
		c.Owner.Drained()
	}
}

// sendDone buffers the bytes that the socket did not accept.
func (l *Loop) sendDone(s pendingSend, n int, err syscall.Errno) {
	s.conn.awaitsFlush = false
	switch err {
	case 0:
	case unix.EAGAIN, unix.EINTR:
		n = 0
	default:
		s.conn.fail()
		return
	}
	if rest := l.writeBuf[s.startOffset+n : s.endOffset]; len(rest) > 0 {
		s.conn.output.Write(rest)
		s.conn.AwaitWritable()
		l.shortWriteConns = append(l.shortWriteConns, s.conn)
	}
}
