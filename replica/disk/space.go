package disk

import "golang.org/x/sys/unix"

// UnlimitedBytes is the free space of a file system without a limit. It is more than a node can
// fill, and small enough for sums and products.
const UnlimitedBytes = 1 << 50

// Space is the size of a file system.
type Space struct {
	FreeBytes  int64 // that an unprivileged process may still write
	TotalBytes int64 // 0 if the file system reports no size, as ramfs does
}

// SpaceOf measures the file system of dir.
func SpaceOf(dir string) (Space, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return Space{}, err
	}
	return spaceOf(&st), nil
}

func spaceOf(st *unix.Statfs_t) Space {
	if st.Blocks == 0 && st.Bavail == 0 {
		return Space{FreeBytes: UnlimitedBytes}
	}
	return Space{FreeBytes: int64(st.Bavail) * blockBytes(st), TotalBytes: int64(st.Blocks) * blockBytes(st)}
}
