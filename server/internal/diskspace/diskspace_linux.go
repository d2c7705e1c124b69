package diskspace

import (
	"errors"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// reserveBallast allocates size bytes without writing them, if the file system supports that.
func reserveBallast(path string, size int64) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(unix.Fallocate(int(f.Fd()), 0, 0, size), f.Close())
}

// takesSpace reports whether a file's blocks are really allocated: ZFS accepts fallocate and
// reserves nothing.
func takesSpace(info os.FileInfo) bool {
	const unit = 512 // of Blocks, whatever the file system's is
	st, ok := info.Sys().(*syscall.Stat_t)
	return !ok || st.Blocks*unit >= info.Size()/2
}
