//go:build linux && !race

package evloop

import (
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/redoubt-db/redoubt/clients/uring"
)

// newRing returns nil if the kernel has none.
func newRing(room int) *uring.Ring {
	r, err := uring.New(room)
	if err != nil {
		return nil
	}
	return r
}

// read and write are system calls on non-blocking sockets. Go's scheduler is not told of them. It would have a thread watch the call, and would give
// the processor away if the call took longer than 20 us, as writes do on a busy machine. b must not be empty.

func read(fd int, b []byte) (int, syscall.Errno) {
	n, _, err := syscall.RawSyscall(syscall.SYS_READ, uintptr(fd), uintptr(unsafe.Pointer(&b[0])), uintptr(len(b)))
	return int(n), err
}

func write(fd int, b []byte) (int, syscall.Errno) {
	n, _, err := syscall.RawSyscall(syscall.SYS_WRITE, uintptr(fd), uintptr(unsafe.Pointer(&b[0])), uintptr(len(b)))
	return int(n), err
}

func ring(fd int) {
	one := uint64(1)
	syscall.RawSyscall(syscall.SYS_WRITE, uintptr(fd), uintptr(unsafe.Pointer(&one)), 8)
}

func silence(fd int) {
	var count uint64
	syscall.RawSyscall(syscall.SYS_READ, uintptr(fd), uintptr(unsafe.Pointer(&count)), 8)
}

// nap keeps the processor, since giving it away and getting it back takes longer. Timers of other threads fire up to 50 us late because of it.
func nap(d time.Duration) {
	t := syscall.NsecToTimespec(int64(d))
	syscall.RawSyscall(syscall.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(time.Microsecond), 0)
	syscall.RawSyscall(syscall.SYS_NANOSLEEP, uintptr(unsafe.Pointer(&t)), 0, 0)
}

// epollWait returns at once if wait is 0. If it is -1 the call may block, and the scheduler is told.
func epollWait(epoll int, events []unix.EpollEvent, wait int) (int, error) {
	if wait != 0 {
		return unix.EpollWait(epoll, events, wait)
	}
	n, _, err := syscall.RawSyscall6(syscall.SYS_EPOLL_PWAIT, uintptr(epoll), uintptr(unsafe.Pointer(&events[0])), uintptr(len(events)), 0, 0, 0)
	if err != 0 {
		return 0, err
	}
	return int(n), nil
}
