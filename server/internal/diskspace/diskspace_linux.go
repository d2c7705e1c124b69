package diskspace

import (
	"errors"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

func freeBytes(st *unix.Statfs_t) int64  { return int64(st.Bavail) * blockBytes(st) }
func totalBytes(st *unix.Statfs_t) int64 { return int64(st.Blocks) * blockBytes(st) }

// blockBytes returns the fragment size, which is the unit of the counts. Bsize is the preferred
// size of a write, and differs from it on some file systems. Old kernels leave Frsize at 0.
func blockBytes(st *unix.Statfs_t) int64 {
	unit := int64(st.Frsize)
	if unit == 0 {
		unit = int64(st.Bsize)
	}
	return unit
}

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
