package main

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"time"
	"unsafe"

	"github.com/redoubt-db/redoubt/clients/uring"
	"github.com/redoubt-db/redoubt/test/wire"
	"golang.org/x/sys/unix"
)

const (
	eventsMax    = 256 // events fetched by one system call
	ringCapacity = 64  // replies that are read, or requests that are sent, by one system call
)

// generators lists the generators of this system; the first is the default.
func generators() []string {
	if r, err := uring.New(ringCapacity); err == nil {
		r.Close()
		return []string{byRing, byThread, byGoroutines}
	}
	return []string{byThread, byGoroutines}
}

// thread runs all clients in one loop over epoll, and allocates nothing while the clock runs.
// Without a ring, a request costs it a read, a write and a part of an epoll_wait. The next request
// of a client is sent as soon as the reply is read.
//
// With a ring, one system call reads all replies that have arrived, and another sends the clients'
// next requests, which costs a third of that. The requests reach the server together, like those of
// clients on other machines that were answered together.
func (g generator) thread() (result, error) {
	t, err := newThread(g)
	if err != nil {
		return result{}, err
	}
	defer t.close()
	cpu, start := ownCPUSeconds(), time.Now()
	if err := t.run(start); err != nil {
		return result{}, err
	}
	r := result{Requests: t.latencies.total, Failed: t.failed, Seconds: time.Since(start).Seconds(), Clients: ownCPUSeconds() - cpu}
	if t.lastErrReply != nil {
		r.Why = t.lastErrReply.Error()
	}
	r.P50, r.P99 = millis(t.latencies.at(0.5)), millis(t.latencies.at(0.99))
	return r, nil
}

// thread is the state of the loop.
type thread struct {
	g        generator
	epoll    int
	ring     *uring.Ring // nil: one system call per read or write
	conns    []conn
	ready    []*conn  // connections with requests for the ring to send
	requests [][]byte // one for each value, without a key
	keyAt    int      // the offset of the key's digits
	random   *rand.Rand

	began        time.Time
	active       int // clients with a request in flight
	latencies    histogram
	failed       int
	lastErrReply error
}

// conn is a connection of one client, or of several that share it. Each client sends its next
// request when it has its reply, without waiting for the others.
type conn struct {
	fd       int
	sentAt   []time.Duration // when each request in flight was sent, relative to the start; a ring buffer
	first    int             // the oldest of them, to which the next reply belongs
	inFlight int
	requests []byte // to be sent
	filled   int    // bytes of the buffer
	buffer   []byte
}

func newThread(g generator) (t *thread, err error) {
	t = &thread{g: g, random: rand.New(rand.NewPCG(uint64(g.job.clients), 1))}
	t.prepare()
	if t.epoll, err = unix.EpollCreate1(unix.EPOLL_CLOEXEC); err != nil {
		return nil, err
	}
	if g.job.generator == byRing {
		if t.ring, err = uring.New(ringCapacity); err != nil {
			t.close()
			return nil, err
		}
	}
	conns := g.connections()
	for i := range conns {
		fd, err := dial(g.job.addr)
		if err == nil {
			clients := (g.job.clients + i) / conns // the first connections have fewer clients if they cannot be divided evenly
			t.conns = append(t.conns, conn{fd: fd, sentAt: make([]time.Duration, clients), buffer: make([]byte, clients*bufferBytes)})
			err = unix.EpollCtl(t.epoll, unix.EPOLL_CTL_ADD, fd, &unix.EpollEvent{Events: unix.EPOLLIN, Fd: int32(i)})
		}
		if err != nil {
			t.close()
			return nil, err
		}
	}
	return t, nil
}

// dial connects, and removes the socket from Go's own poller, which would otherwise wake for every
// reply too.
func dial(addr string) (fd int, err error) {
	c, err := net.DialTimeout("tcp", addr, replyMax)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	raw, err := c.(*net.TCPConn).SyscallConn()
	if err != nil {
		return 0, err
	}
	failed := raw.Control(func(own uintptr) { fd, err = unix.FcntlInt(own, unix.F_DUPFD_CLOEXEC, 0) })
	return fd, errors.Join(failed, err)
}

func (t *thread) close() {
	for i := range t.conns {
		unix.Close(t.conns[i].fd)
	}
	unix.Close(t.epoll)
	if t.ring != nil {
		t.ring.Close()
	}
}

// prepare makes the requests.
func (t *thread) prepare() {
	command := func(words ...string) []byte {
		b := wire.AppendCommand(nil, words...)
		if t.g.wait {
			b = wire.AppendCommand(b, "WAIT", "1", waitMillis)
		}
		return b
	}
	if !t.g.job.write {
		t.requests = [][]byte{command("GET", keyName(0))}
	} else {
		for _, v := range t.g.values {
			t.requests = append(t.requests, command("SET", keyName(0), v))
		}
	}
	t.keyAt = len("*3\r\n$3\r\nSET\r\n$9\r\nk")
}

// run returns when every client has its last reply.
func (t *thread) run(start time.Time) error {
	t.began = start
	for i := range t.conns {
		c := &t.conns[i]
		for range c.sentAt {
			t.appendRequest(c, time.Since(start))
		}
		if err := t.send(c); err != nil {
			return err
		}
	}
	events := make([]unix.EpollEvent, eventsMax)
	for t.active = t.g.job.clients; t.active > 0; {
		if err := t.sendReady(); err != nil {
			return err
		}
		left := t.g.job.seconds + t.g.drainTimeout - time.Since(start)
		if left <= 0 {
			return fmt.Errorf("no reply within %s", t.g.drainTimeout)
		}
		n, err := t.wait(events, left)
		if err != nil {
			return err
		}
		if err := t.receive(events[:n]); err != nil {
			return err
		}
	}
	return nil
}

// wait is epoll_wait(2). The call is hidden from Go's scheduler, which would otherwise wake a
// thread every 100 us to check on this one, on a CPU that the servers need. A signal from the
// scheduler interrupts the call.
func (t *thread) wait(events []unix.EpollEvent, limit time.Duration) (int, error) {
	n, _, err := unix.RawSyscall6(unix.SYS_EPOLL_PWAIT, uintptr(t.epoll), uintptr(unsafe.Pointer(&events[0])), uintptr(len(events)),
		uintptr(limit.Milliseconds()+1), 0, 0)
	switch err {
	case 0:
		return int(n), nil
	case unix.EINTR:
		return 0, nil
	}
	return 0, err
}

// appendRequest appends the next request of one of the connection's clients.
func (t *thread) appendRequest(c *conn, now time.Duration) {
	from := len(c.requests)
	c.requests = append(c.requests, t.requests[t.random.IntN(len(t.requests))]...)
	key := t.random.IntN(t.g.job.keys)
	for at := from + t.keyAt + keyBytes - 2; at >= from+t.keyAt; at-- {
		c.requests[at] = byte('0' + key%10)
		key /= 10
	}
	c.sentAt[(c.first+c.inFlight)%len(c.sentAt)] = now
	c.inFlight++
}

// send sends the requests that appendRequest built, either at once or through the ring.
func (t *thread) send(c *conn) error {
	if len(c.requests) == 0 {
		return nil
	}
	if t.ring != nil {
		t.ready = append(t.ready, c)
		return nil
	}
	return c.checkSent(ringResult(unix.Write(c.fd, c.requests)))
}

// sendReady sends the requests that send left to the ring.
func (t *thread) sendReady() error {
	for len(t.ready) > 0 {
		some := t.ready[:min(len(t.ready), ringCapacity)]
		for _, c := range some {
			t.ring.Send(c.fd, c.requests)
		}
		for i, result := range t.ring.Do() {
			if err := some[i].checkSent(result); err != nil {
				return err
			}
		}
		t.ready = t.ready[len(some):]
	}
	t.ready = t.ready[:0]
	return nil
}

// ringResult converts the result of a system call to the form that the ring uses.
func ringResult(n int, err error) int32 {
	var errno unix.Errno
	if errors.As(err, &errno) {
		return -int32(errno)
	}
	return int32(n)
}

// checkSent checks that the socket has accepted all requests. One request per client always fits.
func (c *conn) checkSent(result int32) error {
	switch {
	case result < 0:
		return unix.Errno(-result)
	case int(result) < len(c.requests):
		return io.ErrShortWrite
	}
	c.requests = c.requests[:0]
	return nil
}

// receive reads the connections that have events.
func (t *thread) receive(events []unix.EpollEvent) error {
	if t.ring == nil {
		for i := range events {
			c := &t.conns[events[i].Fd]
			if err := t.received(c, ringResult(unix.Read(c.fd, c.buffer[c.filled:]))); err != nil {
				return err
			}
		}
		return nil
	}
	for len(events) > 0 {
		some := events[:min(len(events), ringCapacity)]
		for i := range some {
			c := &t.conns[some[i].Fd]
			t.ring.Receive(c.fd, c.buffer[c.filled:])
		}
		for i, result := range t.ring.Do() {
			if err := t.received(&t.conns[some[i].Fd], result); err != nil {
				return err
			}
		}
		events = events[len(some):]
	}
	return nil
}

// received sends the next request of each client whose reply is complete.
func (t *thread) received(c *conn, result int32) error {
	if result <= 0 {
		switch unix.Errno(-result) {
		case 0:
			return io.ErrUnexpectedEOF
		case unix.EINTR, unix.EAGAIN:
			return nil
		}
		return unix.Errno(-result)
	}
	c.filled += int(result)
	now, rest := time.Since(t.began), c.buffer[:c.filled]
	for range c.inFlight {
		refused, size, err := t.parseReplies(rest)
		if err != nil {
			return err
		}
		if size == 0 {
			break
		}
		rest = rest[size:]
		t.answered(c, now, refused)
	}
	if c.filled = copy(c.buffer, rest); c.filled > 0 && (c.inFlight == 0 || c.filled == len(c.buffer)) {
		return fmt.Errorf("more than was asked for: %.40q", rest)
	}
	return t.send(c)
}

// answered counts the oldest request of the connection, and makes the next one of its client.
func (t *thread) answered(c *conn, now time.Duration, refused error) {
	sent := c.sentAt[c.first]
	c.first, c.inFlight = (c.first+1)%len(c.sentAt), c.inFlight-1
	if refused != nil {
		t.failed, t.lastErrReply = t.failed+1, refused
	} else {
		t.latencies.add(now - sent)
	}
	if now >= t.g.job.seconds {
		t.active--
		return
	}
	t.appendRequest(c, now)
}

// parseReplies returns the length of all replies to the first request, or 0 if they are incomplete.
// It starts from the beginning each time, since replies hardly ever arrive in pieces.
func (t *thread) parseReplies(b []byte) (refused error, size int, err error) {
	for i := range t.g.repliesPerRequest() {
		a, n, err := parseReply(b[size:])
		if err != nil || n == 0 {
			return nil, 0, err
		}
		if wrong := checkReply(i, a.refused, a.missing, a.number); wrong != nil {
			refused = wrong
		}
		size += n
	}
	return refused, size, nil
}
