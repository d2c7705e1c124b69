package aio

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// Direct makes later writes to a file bypass the kernel's cache, or use it again. A file system
// that cannot do that fails here or, with EINVAL, at the first write. After an error here the file
// is as it was.
//
// Only file systems that are known to honour RWF_DSYNC are accepted. Those of FUSE, such as
// virtiofs, may take a write with that flag for an ordinary one.
func Direct(file any, on bool) error {
	f, ok := file.(interface{ Fd() uintptr })
	if !ok {
		return fmt.Errorf("%w: not of a %T", ErrUnsupported, file)
	}
	flag := 0
	if on {
		flag = unix.O_DIRECT
		if err := checkFileSystem(int(f.Fd())); err != nil {
			return err
		}
	}
	flags, err := unix.FcntlInt(f.Fd(), unix.F_GETFL, 0)
	if err == nil {
		_, err = unix.FcntlInt(f.Fd(), unix.F_SETFL, flags&^unix.O_DIRECT|flag)
	}
	if err != nil {
		return fmt.Errorf("%w: O_DIRECT: %w", ErrUnsupported, err)
	}
	return nil
}

// checkFileSystem fails unless the file system honours RWF_DSYNC in direct writes. A tmpfs has
// nothing to sync.
func checkFileSystem(fd int) error {
	var fs unix.Statfs_t
	if err := unix.Fstatfs(fd, &fs); err != nil {
		return fmt.Errorf("%w: %w", ErrUnsupported, err)
	}
	switch uint32(fs.Type) {
	case unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, unix.F2FS_SUPER_MAGIC, unix.TMPFS_MAGIC:
		return nil
	}
	return fmt.Errorf("%w: a file system of type %#x is written through the cache", ErrUnsupported, uint32(fs.Type))
}
