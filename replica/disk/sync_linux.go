package disk

import (
	"os"

	"golang.org/x/sys/unix"
)

// SyncData is fdatasync(2).
func (f osFile) SyncData() error {
	for {
		if err := unix.Fdatasync(int(f.Fd())); err != unix.EINTR {
			return os.NewSyscallError("fdatasync", err)
		}
	}
}
