package evloop

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

const (
	eventsMax = 128      // that one look brings
	acceptMax = 16       // connections accepted in one look, since the owner may have descriptors for no more until it refuses some
	readMax   = 64 << 10 // bytes read from one connection before others have their turn
)

// Owner is told about events of a connection, on the loop's goroutine.
type Owner interface {
	// Received is called with bytes that were read. They belong to the loop again when it returns.
	Received(b []byte)
	// Taken is called when the socket has taken some of the bytes that waited.
	Taken()
	// Ended is called when nothing more will come. err is nil if the other side has ended its sending half; it may still read. The owner closes the
	// connection, now or later.
	Ended(err error)
}

// Loop is one goroutine's connections.
type Loop struct {
	epoll  int
	bell   int           // an eventfd that wakes the loop from sleep
	spare  int           // a descriptor that turnAway can give up
	asleep atomic.Int32  // a Rest, or awake
	signal chan struct{} // wakes one that rests ForWake
	ends   atomic.Bool

	// The fields below belong to the loop's goroutine.
	conns   []*Conn // by descriptor; nil where there is none
	serial  int32
	parking parking
	timer   *time.Timer // for a loop that rests ForWake
	together
	others map[int32]func() // functions for other descriptors that are watched
	buf    []byte
	events [eventsMax]unix.EpollEvent
}

// New makes a loop without connections.
func New() (*Loop, error) {
	l := &Loop{buf: make([]byte, readMax), others: map[int32]func(){}, signal: make(chan struct{}, 1)}
	var err error
	if l.epoll, err = unix.EpollCreate1(unix.EPOLL_CLOEXEC); err != nil {
		return nil, fmt.Errorf("epoll_create1: %w", err)
	}
	if l.bell, err = unix.Eventfd(0, unix.EFD_NONBLOCK|unix.EFD_CLOEXEC); err != nil {
		unix.Close(l.epoll)
		return nil, fmt.Errorf("eventfd: %w", err)
	}
	if l.spare, err = unix.Dup(l.bell); err == nil {
		err = l.watch(unix.EPOLL_CTL_ADD, l.bell, 0, unix.EPOLLIN)
	}
	if err != nil {
		unix.Close(l.bell)
		unix.Close(l.epoll)
		return nil, err
	}
	l.ring = newRing(roomMax)
	return l, nil
}

// Turns is the work of a loop's user between looks for events.
type Turns interface {
	// Begin and End bracket the events of one look; there may be none.
	Begin()
	End()
	// Idle is called when a look found nothing. It reports whether there was work. If not, the loop sleeps until an event or Wake.
	Idle() (busy bool)
	// Posted reports whether Wake was called for work that is still to be done.
	Posted() bool
	// Rest returns how the loop should wait.
	Rest() Rest
}

// Run serves until Stop. Then it closes all connections without telling their owners.
func (l *Loop) Run(t Turns) {
	defer l.close()
	for n := 0; !l.ends.Load(); {
		// Every look is a system call. A loop that parks looks before it sleeps, so another look here would be wasted.
		if n == eventsMax || t.Rest() == AsThread {
			n = l.look(0)
		} else {
			n = 0
		}
		if n == 0 {
			busy := t.Idle()
			if l.Flush(); busy {
				continue
			}
			if n = l.sleep(t); n == 0 {
				continue
			}
		}
		t.Begin()
		l.serve(l.events[:n])
		t.End()
		l.Flush()
	}
}

// Wake makes the loop call Idle soon. Any goroutine may call it.
func (l *Loop) Wake() {
	if l.asleep.Load() == int32(awake) { // nearly always
		return
	}
	switch Rest(l.asleep.Swap(int32(awake))) {
	case AsThread:
		ring(l.bell)
	case Parked:
		l.parking.wake()
	case ForWake:
		select {
		case l.signal <- struct{}{}:
		default: // somebody did
		}
	}
}

// Stop ends Run, from any goroutine.
func (l *Loop) Stop() {
	l.ends.Store(true)
	l.Wake() // a loop that is about to sleep checks ends once more
}

func (l *Loop) close() {
	for _, c := range l.conns {
		if c != nil {
			c.Close()
		}
	}
	l.parking.close()
	if l.ring != nil {
		l.ring.Close()
	}
	unix.Close(l.epoll)
	unix.Close(l.spare)
	// The bell stays open. Another goroutine may be about to ring it, and its number must not become another file's.
}

// look asks for events, and waits for some if wait is -1.
func (l *Loop) look(wait int) int {
	n, err := epollWait(l.epoll, l.events[:], wait)
	if err != nil && !errors.Is(err, unix.EINTR) {
		panic(fmt.Sprintf("epoll_wait: %v", err)) // only of a descriptor that is none
	}
	return max(n, 0)
}

// Listen calls fn with each connection that arrives at the listening socket fd, as a non-blocking descriptor. fd must not block, and its owner closes
// it. Call Listen before Run.
func (l *Loop) Listen(fd int, fn func(fd int)) error {
	l.others[int32(fd)] = func() { l.acceptAll(fd, fn) }
	return l.watch(unix.EPOLL_CTL_ADD, fd, 0, unix.EPOLLIN)
}

// Hear calls fn when something has been written to fd, an eventfd of another owner that nobody needs to read: once for everything since the last
// call. Call Hear before Run.
func (l *Loop) Hear(fd int, fn func()) error {
	l.others[int32(fd)] = fn
	return l.watch(unix.EPOLL_CTL_ADD, fd, 0, unix.EPOLLIN|unix.EPOLLET)
}

// Add serves fd, which must not block. From now on it belongs to the loop.
func (l *Loop) Add(fd int) (*Conn, error) {
	l.serial++
	c := &Conn{loop: l, fd: fd, serial: l.serial, wants: unix.EPOLLIN}
	if err := l.watch(unix.EPOLL_CTL_ADD, fd, c.serial, c.wants); err != nil {
		unix.Close(fd)
		return nil, err
	}
	for fd >= len(l.conns) {
		l.conns = append(l.conns, nil)
	}
	l.conns[fd] = c
	return c, nil
}

func (l *Loop) watch(op, fd int, serial int32, events uint32) error {
	e := unix.EpollEvent{Events: events, Fd: int32(fd), Pad: serial}
	if err := unix.EpollCtl(l.epoll, op, fd, &e); err != nil {
		return fmt.Errorf("epoll_ctl: %w", err)
	}
	return nil
}

// connOf returns the connection of an event. It is nil for events of a connection that was closed meanwhile, whose descriptor another one may have by
// now.
func (l *Loop) connOf(e *unix.EpollEvent) *Conn {
	if fd := int(e.Fd); fd < len(l.conns) && l.conns[fd] != nil && l.conns[fd].serial == e.Pad {
		return l.conns[fd]
	}
	return nil
}

// event handles one.
func (l *Loop) event(e *unix.EpollEvent) {
	fd := int(e.Fd)
	if fd == l.bell {
		silence(fd)
		return
	}
	c := l.connOf(e)
	if c == nil {
		if fn := l.others[e.Fd]; fn != nil {
			fn()
		}
		return
	}
	if e.Events&unix.EPOLLOUT != 0 {
		c.send()
	}
	switch {
	case c.closed:
	case c.deaf:
		if e.Events&(unix.EPOLLHUP|unix.EPOLLERR) != 0 {
			c.Owner.Ended(unix.ECONNRESET)
		}
	case e.Events&(unix.EPOLLIN|unix.EPOLLHUP|unix.EPOLLERR) != 0:
		c.receive()
	}
}

// acceptAll accepts waiting connections, up to acceptMax.
func (l *Loop) acceptAll(listener int, fn func(fd int)) {
	for range acceptMax {
		fd, _, err := unix.Accept4(listener, unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC)
		switch {
		case err == nil:
			fn(fd)
		case errors.Is(err, unix.EINTR), errors.Is(err, unix.ECONNABORTED):
		case errors.Is(err, unix.EMFILE), errors.Is(err, unix.ENFILE):
			l.turnAway(listener)
			return
		default:
			return
		}
	}
}

// turnAway closes one connection for which there is no descriptor. It gives up the spare one for that moment. If the connection stayed in the queue,
// it would raise an event for ever.
func (l *Loop) turnAway(listener int) {
	unix.Close(l.spare)
	if fd, _, err := unix.Accept4(listener, unix.SOCK_CLOEXEC); err == nil {
		unix.Close(fd)
	}
	l.spare, _ = unix.Dup(l.bell)
}
