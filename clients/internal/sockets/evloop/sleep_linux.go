package evloop

import (
	"errors"
	"os"
	"runtime"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	awake       WaitMode = 0
	wakeWaitMax          = time.Millisecond // for WaitForWake
	briefWait            = 50 * time.Microsecond
)

// sleep waits for events, unless something was posted since the last check. A goroutine that posts
// after the check sees that the loop is asleep, and wakes it.
//
// First the loop yields once. Its thread can then run a goroutine that just became ready, instead
// of waking another thread for it. With 50 clients that write one key at a time, this saves a fifth
// of the CPU time.
func (l *Loop) sleep(t Handler) int {
	runtime.Gosched()
	mode := t.WaitMode()
	if mode == WaitParked && !l.parking.init(l) {
		mode = WaitInSyscall
	}
	// Clients may have answered the replies that were just sent. WaitParked polls by itself.
	if mode != WaitParked {
		if n := l.poll(0); n > 0 {
			return n
		}
	}
	if mode == WaitBriefly {
		shortSleep(briefWait)
		return l.poll(0)
	}
	l.waitMode.Store(int32(mode))
	if t.Posted() || l.stopping.Load() {
		l.waitMode.Store(int32(awake))
		return 0
	}
	n := 0
	switch mode {
	case WaitInSyscall:
		n = l.poll(-1)
	case WaitParked:
		n = l.parking.wait()
	case WaitForWake:
		l.awaitWake()
	}
	l.waitMode.Store(int32(awake))
	if mode == WaitForWake {
		t.Begin()
		t.End() // answers clients whose requests were posted, before others are read
		l.Flush()
		n = l.poll(0)
	}
	return n
}

// awaitWake returns after Wake, or after wakeWaitMax.
func (l *Loop) awaitWake() {
	if l.waitTimer == nil {
		l.waitTimer = time.NewTimer(wakeWaitMax)
	} else {
		l.waitTimer.Reset(wakeWaitMax)
	}
	select {
	case <-l.wakeSignal:
	case <-l.waitTimer.C:
	}
}

// netpollSleeper lets a loop sleep like a goroutine that waits for a socket: Go's own poller
// watches the loop's epoll descriptor, so no thread waits in a system call. Go's sysmon would check
// such a thread every 20 us, and would hand its processor to another thread.
//
// Other goroutines that work on a request find a thread and a processor at once. The price is a few
// microseconds until the loop sees an event, which only a single client notices.
type netpollSleeper struct {
	epollFile    *os.File // a duplicate of the loop's epoll descriptor; nil until it is needed
	rawConn      syscall.RawConn
	pollCallback func(uintptr) bool
	eventCount   int  // events that pollCallback found
	unsupported  bool // Go's poller refused it
}

// init reports whether the loop can sleep this way.
func (s *netpollSleeper) init(l *Loop) bool {
	if s.epollFile != nil || s.unsupported {
		return !s.unsupported
	}
	s.unsupported = true
	fd, err := unix.FcntlInt(uintptr(l.epollFD), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return false
	}
	if err := unix.SetNonblock(fd, true); err != nil { // without it os does not register the file with the poller
		unix.Close(fd)
		return false
	}
	s.epollFile = os.NewFile(uintptr(fd), "epoll")
	s.rawConn, _ = s.epollFile.SyscallConn() // fails only for a nil file
	s.unsupported = false
	s.pollCallback = func(uintptr) bool {
		s.eventCount = l.poll(0)
		return s.eventCount > 0 // if there is none, the poller waits for the next event
	}
	return true
}

// wait returns the number of events. It is 0 after wake, or if the poller refuses the descriptor.
func (s *netpollSleeper) wait() int {
	s.eventCount = 0
	switch err := s.rawConn.Read(s.pollCallback); {
	case err == nil:
	case errors.Is(err, os.ErrDeadlineExceeded):
		_ = s.epollFile.SetReadDeadline(time.Time{}) // cannot fail: the file has had a deadline
	default:
		s.unsupported = true
	}
	return s.eventCount
}

// wake ends wait, or the next call of it if none is under way. A deadline in the past does that
// without a system call.
func (s *netpollSleeper) wake() { _ = s.epollFile.SetReadDeadline(time.Unix(1, 0)) }

func (s *netpollSleeper) close() {
	if s.epollFile != nil {
		s.epollFile.Close()
	}
}
