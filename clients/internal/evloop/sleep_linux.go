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
	awake     Rest = 0
	patience       = time.Millisecond // of ForWake
	napLength      = 50 * time.Microsecond
)

// sleep waits for events, unless something was posted since the last check. A goroutine that posts after the check sees that the loop is asleep, and
// wakes it.
//
// First the loop yields once. Its thread can then run a goroutine that just became ready, instead of waking another thread for it. With 50 clients
// that write one key at a time this saves a fifth of the processor time.
func (l *Loop) sleep(t Turns) int {
	runtime.Gosched()
	rest := t.Rest()
	if rest == Parked && !l.parking.init(l) {
		rest = AsThread
	}
	if rest == Nap {
		nap(napLength)
		return l.look(0)
	}
	if rest == AsThread {
		if n := l.look(0); n > 0 {
			return n
		}
	}
	l.asleep.Store(int32(rest))
	if t.Posted() || l.ends.Load() {
		l.asleep.Store(int32(awake))
		return 0
	}
	n := 0
	switch rest {
	case AsThread:
		n = l.look(-1)
	case Parked:
		n = l.parking.wait()
	case ForWake:
		l.await()
	}
	l.asleep.Store(int32(awake))
	if rest == ForWake {
		t.Begin()
		t.End() // answers clients whose requests were posted, before others are read
		l.Flush()
		n = l.look(0)
	}
	return n
}

// await returns after Wake, or when its patience ends.
func (l *Loop) await() {
	if l.timer == nil {
		l.timer = time.NewTimer(patience)
	} else {
		l.timer.Reset(patience)
	}
	select {
	case <-l.signal:
	case <-l.timer.C:
	}
}

// parking lets a loop sleep as a goroutine that waits for a socket: Go's own poller watches the loop's epoll. So no thread waits in a system call.
// Go's monitor would look after such a thread every 20 us, and would give its processor to another one.
//
// Other goroutines that work on a request find a thread and a processor at once. The price is a few microseconds until the loop sees an event, which
// only a single client notices.
type parking struct {
	file *os.File // the loop's epoll, by another descriptor; nil until it is needed
	raw  syscall.RawConn
	look func(uintptr) bool
	n    int  // events that look found
	none bool // Go's poller refused it
}

// init reports whether the loop can sleep this way.
func (p *parking) init(l *Loop) bool {
	if p.file != nil || p.none {
		return !p.none
	}
	p.none = true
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
	p.file, p.raw, p.none = file, raw, false
	p.look = func(uintptr) bool {
		p.n = l.look(0)
		return p.n > 0 // if there is none, the poller waits for the next event
	}
	return true
}

// wait returns the number of events. It is 0 after wake, or if the poller refuses the descriptor.
func (p *parking) wait() int {
	p.n = 0
	switch err := p.raw.Read(p.look); {
	case err == nil:
	case errors.Is(err, os.ErrDeadlineExceeded):
		_ = p.file.SetReadDeadline(time.Time{}) // of a file that has had one
	default:
		p.none = true
	}
	return p.n
}

// wake ends wait, or the next call of it if none is under way. A deadline in the past does that without a system call.
func (p *parking) wake() { _ = p.file.SetReadDeadline(time.Unix(1, 0)) }

func (p *parking) close() {
	if p.file != nil {
		p.file.Close()
	}
}
