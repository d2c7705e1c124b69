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
	if mode == WaitBriefly {
		shortSleep(briefWait)
		return l.poll(0)
	}
	if mode == WaitInSyscall {
		if n := l.poll(0); n > 0 {
			return n
		}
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
	if l.timer == nil {
		l.timer = time.NewTimer(wakeWaitMax)
	} else {
		l.timer.Reset(wakeWaitMax)
	}
	select {
	case <-l.signal:
	case <-l.timer.C:
	}
}

// parking lets a loop sleep like a goroutine that waits for a socket: Go's own poller watches the
// loop's epoll descriptor, so no thread waits in a system call. Go's sysmon would check such a
// thread every 20 us, and would hand its processor to another thread.
//
// Other goroutines that work on a request find a thread and a processor at once. The price is a few
// microseconds until the loop sees an event, which only a single client notices.
type parking struct {
	file        *os.File // a duplicate of the loop's epoll descriptor; nil until it is needed
	raw         syscall.RawConn
	poll        func(uintptr) bool
	n           int  // events that poll found
	unsupported bool // Go's poller refused it
}

// init reports whether the loop can sleep this way.
func (p *parking) init(l *Loop) bool {
	if p.file != nil || p.unsupported {
		return !p.unsupported
	}
	p.unsupported = true
	fd, err := unix.FcntlInt(uintptr(l.epoll), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return false
	}
	if err := unix.SetNonblock(fd, true); err != nil { // without it os does not register the file with the poller
		unix.Close(fd)
		return false
	}
	file := os.NewFile(uintptr(fd), "epoll")
	raw, err := file.SyscallConn()
	if err != nil {
		file.Close()
		return false
	}
	p.file, p.raw, p.unsupported = file, raw, false
	p.poll = func(uintptr) bool {
		p.n = l.poll(0)
		return p.n > 0 // if there is none, the poller waits for the next event
	}
	return true
}

// wait returns the number of events. It is 0 after wake, or if the poller refuses the descriptor.
func (p *parking) wait() int {
	p.n = 0
	switch err := p.raw.Read(p.poll); {
	case err == nil:
	case errors.Is(err, os.ErrDeadlineExceeded):
		_ = p.file.SetReadDeadline(time.Time{}) // cannot fail: the file has had a deadline
	default:
		p.unsupported = true
	}
	return p.n
}

// wake ends wait, or the next call of it if none is under way. A deadline in the past does that
// without a system call.
func (p *parking) wake() { _ = p.file.SetReadDeadline(time.Unix(1, 0)) }

func (p *parking) close() {
	if p.file != nil {
		p.file.Close()
	}
}
