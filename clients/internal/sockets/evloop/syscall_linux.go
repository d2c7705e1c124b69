//go:build linux && !race

package evloop

import (
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/redoubt-db/redoubt/clients/internal/sockets/uring"
)

// newRing returns nil if the kernel does not support io_uring.
func newRing(capacity int) *uring.Ring {
	r, err := uring.New(capacity)
	if err != nil {
		return nil
	}
	return r
}

// read and write are raw system calls on non-blocking sockets, which bypass Go's scheduler. The
// scheduler would have a thread monitor the call, and would hand off the processor if the call took
// longer than 20 us, as writes do on a busy machine. b must not be empty.

func read(fd int, b []byte) (int, syscall.Errno) {
	n, _, err := syscall.RawSyscall(syscall.SYS_READ, uintptr(fd), uintptr(unsafe.Pointer(&b[0])), uintptr(len(b)))
	return int(n), err
}

func write(fd int, b []byte) (int, syscall.Errno) {
	n, _, err := syscall.RawSyscall(syscall.SYS_WRITE, uintptr(fd), uintptr(unsafe.Pointer(&b[0])), uintptr(len(b)))
	return int(n), err
}

func signalEventFD(fd int) {
	one := uint64(1)
	syscall.RawSyscall(syscall.SYS_WRITE, uintptr(fd), uintptr(unsafe.Pointer(&one)), 8)
}

func drainEventFD(fd int) {
	var count uint64
	syscall.RawSyscall(syscall.SYS_READ, uintptr(fd), uintptr(unsafe.Pointer(&count)), 8)
}

// shortSleep keeps the processor, because handing it off and getting it back takes longer than the
// sleep. As a result, timers of other threads may fire up to 50 us late.
func shortSleep(d time.Duration) {
	t := syscall.NsecToTimespec(int64(d))
	syscall.RawSyscall(syscall.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(time.Microsecond), 0)
	syscall.RawSyscall(syscall.SYS_NANOSLEEP, uintptr(unsafe.Pointer(&t)), 0, 0)
}

// epollWait returns at once if wait is 0. If it is -1, the call may block, and the scheduler is
// notified.
func epollWait(epoll int, events []unix.EpollEvent, wait int) (int, error) {
	if wait != 0 {
		return unix.EpollWait(epoll, events, wait)
	}
	n, _, err := syscall.RawSyscall6(syscall.SYS_EPOLL_PWAIT, uintptr(epoll), uintptr(unsafe.Pointer(&events[0])), uintptr(len(events)), 0,
		0, 0)
	if err != 0 {
		return 0, err
	}
	return int(n), nil
}
