package evloop

import (
	"errors"
	"fmt"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/redoubt-db/redoubt/clients/internal/pieces"
)

const (
	eventsMax = 128      // events returned by one poll
	acceptMax = 32       // connections accepted per poll, because the owner may be out of descriptors until it refuses some
	readMax   = 64 << 10 // bytes read from one connection before the others are served

	// pollIntervalMax is how long the sockets wait for a handler that always has more work.
	pollIntervalMax = time.Millisecond
)

// ConnOwner is notified of a connection's events, on the loop's goroutine.
type ConnOwner interface {
	// Received is called with bytes that were read. They belong to the loop again when it returns.
	Received(b []byte)
	// Drained is called when the socket has accepted some of the buffered bytes.
	Drained()
	// Ended is called when all input has been received, even if the connection broke before. err
	// is nil if the peer may still read; a second call follows when it cannot. The owner closes the
	// connection, now or later.
	Ended(err error)
}

// Loop is one goroutine's connections.
type Loop struct {
	// OnRejected is called for a connection for which there is no descriptor. It may be set before
	// Run.
	OnRejected func()

	epollFD    int
	wakeFD     int           // an eventfd that wakes the loop from sleep
	spareFD    int           // a descriptor that rejectOne can release
	waitMode   atomic.Int32  // a WaitMode, or awake
	wakeSignal chan struct{} // wakes a loop that waits in WaitForWake
	stopping   atomic.Bool

	// The fields below belong to the loop's goroutine.
	Shared           pieces.Shared // the pieces that its connections wait to send
	connsByFD        []*Conn       // by descriptor; nil where there is none
	lastFDGeneration int32
	parking          netpollSleeper
	waitTimer        *time.Timer // for WaitForWake
	batchIO
	handlersByFD map[int32]func() // functions for other descriptors that are watched
	buf          []byte
	events       [eventsMax]unix.EpollEvent
}

// New makes a loop without connections.
func New() (*Loop, error) {
	l := &Loop{buf: make([]byte, readMax), handlersByFD: map[int32]func(){}, wakeSignal: make(chan struct{}, 1)}
	var err error
	if l.epollFD, err = unix.EpollCreate1(unix.EPOLL_CLOEXEC); err != nil {
		return nil, fmt.Errorf("epoll_create1: %w", err)
	}
	if l.wakeFD, err = unix.Eventfd(0, unix.EFD_NONBLOCK|unix.EFD_CLOEXEC); err != nil {
		unix.Close(l.epollFD)
		return nil, fmt.Errorf("eventfd: %w", err)
	}
	if l.spareFD, err = l.openSpare(); err == nil {
		err = l.watch(unix.EPOLL_CTL_ADD, l.wakeFD, 0, unix.EPOLLIN)
	}
	if err != nil {
		unix.Close(l.wakeFD)
		unix.Close(l.epollFD)
		return nil, err
	}
	l.ring = newRing(batchConnsMax)
	return l, nil
}

// Run serves until Stop. Then it closes all connections without notifying their owners.
func (l *Loop) Run(t Handler) {
	defer l.close()
	polledAt := time.Now()
	for n := 0; !l.stopping.Load(); {
		// Every poll is a system call, and the loop polls before it sleeps anyway.
		if n == eventsMax {
			n = l.poll(0)
		} else {
			n = 0
		}
		if n == 0 {
			busy := t.Idle()
			l.Flush()
			switch {
			case !busy:
				n = l.sleep(t)
			case time.Since(polledAt) > pollIntervalMax:
				n = l.poll(0)
			default:
				continue
			}
			if polledAt = time.Now(); n == 0 {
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
	if l.waitMode.Load() == int32(awake) { // nearly always
		return
	}
	switch WaitMode(l.waitMode.Swap(int32(awake))) {
	case WaitInSyscall:
		signalEventFD(l.wakeFD)
	case WaitParked:
		l.parking.wake()
	case WaitForWake:
		select {
		case l.wakeSignal <- struct{}{}:
		default: // already signalled
		}
	}
}

// Stop ends Run, from any goroutine.
func (l *Loop) Stop() {
	l.stopping.Store(true)
	l.Wake() // a loop that is about to sleep checks stopping once more
}

func (l *Loop) close() {
	for _, c := range l.connsByFD {
		if c != nil {
			c.Close()
		}
	}
	l.parking.close()
	if l.ring != nil {
		l.ring.Close()
	}
	unix.Close(l.epollFD)
	unix.Close(l.spareFD)
	// wakeFD stays open. Another goroutine may be about to write to it, so its number must not be
	// reused for another file.
}

// poll fetches events, and waits for some if wait is -1.
func (l *Loop) poll(wait int) int {
	n, err := epollWait(l.epollFD, l.events[:], wait)
	if err != nil && !errors.Is(err, unix.EINTR) {
		panic(fmt.Sprintf("epoll_wait: %v", err)) // only with an invalid descriptor
	}
	return max(n, 0)
}

// Listen calls fn with each connection that arrives at the listening socket fd, as a non-blocking
// descriptor. peer is its address, which the socket forgets at a reset. fd must not block, and its
// owner closes it. Call Listen before Run.
func (l *Loop) Listen(fd int, fn func(fd int, peer syscall.Sockaddr)) error {
	l.handlersByFD[int32(fd)] = func() { l.acceptAll(fd, fn) }
	return l.watch(unix.EPOLL_CTL_ADD, fd, 0, unix.EPOLLIN)
}

// WatchEventFD calls fn when something has been written to fd, once for all writes since the last
// call. fd is an eventfd that belongs to the caller and need not be read. Call WatchEventFD before
// Run.
func (l *Loop) WatchEventFD(fd int, fn func()) error {
	l.handlersByFD[int32(fd)] = fn
	return l.watch(unix.EPOLL_CTL_ADD, fd, 0, unix.EPOLLIN|unix.EPOLLET)
}

// Add serves fd, which must not block. From now on it belongs to the loop.
func (l *Loop) Add(fd int) (*Conn, error) {
	l.lastFDGeneration++
	c := &Conn{loop: l, fd: fd, fdGeneration: l.lastFDGeneration, epollEventMask: unix.EPOLLIN}
	if err := l.watch(unix.EPOLL_CTL_ADD, fd, c.fdGeneration, c.epollEventMask); err != nil {
		unix.Close(fd)
		return nil, err
	}
	for fd >= len(l.connsByFD) {
		l.connsByFD = append(l.connsByFD, nil)
	}
	l.connsByFD[fd] = c
	return c, nil
}

func (l *Loop) watch(op, fd int, serial int32, events uint32) error {
	e := unix.EpollEvent{Events: events, Fd: int32(fd), Pad: serial}
	if err := unix.EpollCtl(l.epollFD, op, fd, &e); err != nil {
		return fmt.Errorf("epoll_ctl: %w", err)
	}
	return nil
}

// connOf returns the connection of an event. It is nil for events of a connection that was closed
// meanwhile, whose descriptor another one may have by now.
func (l *Loop) connOf(e *unix.EpollEvent) *Conn {
	if fd := int(e.Fd); fd < len(l.connsByFD) && l.connsByFD[fd] != nil && l.connsByFD[fd].fdGeneration == e.Pad {
		return l.connsByFD[fd]
	}
	return nil
}

// handleEvent handles one event.
func (l *Loop) handleEvent(e *unix.EpollEvent) {
	fd := int(e.Fd)
	if fd == l.wakeFD {
		drainEventFD(fd)
		return
	}
	c := l.connOf(e)
	if c == nil {
		if fn := l.handlersByFD[e.Fd]; fn != nil {
			fn()
		}
		return
	}
	if e.Events&unix.EPOLLOUT != 0 {
		c.send()
	}
	switch {
	case c.closed:
	case c.readClosed:
		if e.Events&(unix.EPOLLHUP|unix.EPOLLERR) != 0 {
			c.reset(unix.ECONNRESET)
		}
	case e.Events&(unix.EPOLLIN|unix.EPOLLHUP|unix.EPOLLERR) != 0:
		c.ReadNow()
	}
}

// acceptAll accepts waiting connections, up to acceptMax.
func (l *Loop) acceptAll(listener int, fn func(fd int, peer syscall.Sockaddr)) {
	for range acceptMax {
		fd, peer, err := syscall.Accept4(listener, unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC)
		switch {
		case err == nil:
			fn(fd, peer)
		case errors.Is(err, unix.EINTR), errors.Is(err, unix.ECONNABORTED):
		case errors.Is(err, unix.EMFILE), errors.Is(err, unix.ENFILE):
			l.rejectOne(listener)
			return
		default:
			return
		}
	}
}

// rejectOne closes one connection for which there is no descriptor, by briefly releasing the spare
// one. If the connection stayed in the accept queue, it would raise events forever.
func (l *Loop) rejectOne(listener int) {
	unix.Close(l.spareFD)
	if fd, _, err := unix.Accept4(listener, unix.SOCK_CLOEXEC); err == nil {
		unix.Close(fd)
	}
	l.spareFD, _ = l.openSpare()
	if l.OnRejected != nil {
		l.OnRejected()
	}
}

func (l *Loop) openSpare() (int, error) {
	return unix.FcntlInt(uintptr(l.wakeFD), unix.F_DUPFD_CLOEXEC, 0)
}
