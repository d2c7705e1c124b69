package replica

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// readLeaseClock reads a monotonic clock that keeps running while the machine is suspended. The
// call does not block, and telling Go's runtime about it would wake the thread that watches system
// calls.
func readLeaseClock() (now unix.Timespec, err error) {
	if _, _, errno := unix.RawSyscall(unix.SYS_CLOCK_GETTIME, unix.CLOCK_BOOTTIME, uintptr(unsafe.Pointer(&now)), 0); errno != 0 {
		return now, errno
	}
	return now, nil
}
