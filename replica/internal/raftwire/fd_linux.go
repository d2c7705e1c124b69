//go:build !race

package raftwire

import (
	"syscall"
	"unsafe"
)

// Go's sockets do not block, so a read or a write is short, and the runtime need not know of it. If
// it knew, it would wake the thread that watches system calls (sysmon), take the processor from a
// goroutine whose call lasts longer than 20 us, as calls do on a busy machine, and wake another
// thread to use it.

// readNow is read(2). b must not be empty.
func readNow(fd uintptr, b []byte) (int, error) {
	return outcome(syscall.RawSyscall(syscall.SYS_READ, fd, uintptr(unsafe.Pointer(&b[0])), uintptr(len(b))))
}

// writeNow is write(2). b must not be empty.
func writeNow(fd uintptr, b []byte) (int, error) {
	return outcome(syscall.RawSyscall(syscall.SYS_WRITE, fd, uintptr(unsafe.Pointer(&b[0])), uintptr(len(b))))
}

func outcome(n, _ uintptr, err syscall.Errno) (int, error) {
	if err != 0 {
		return 0, err
	}
	return int(n), nil
}
