package datadir

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// HasWriter reports whether a process on this machine, in any container, has a file open for
// writing. The kernel then grants no read lease. It tells only the file's owner.
func HasWriter(path string) bool {
	file, err := os.Open(path)
	if err != nil {
		return false
	}
	defer file.Close() // ends the lease
	_, err = unix.FcntlInt(file.Fd(), unix.F_SETLEASE, unix.F_RDLCK)
	return errors.Is(err, unix.EAGAIN)
}
