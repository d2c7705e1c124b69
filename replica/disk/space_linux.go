package disk

import (
	"cmp"

	"golang.org/x/sys/unix"
)

// blockBytes returns the fragment size, which is the unit of the counts. Bsize is the preferred
// size of a write, and differs from it on some file systems. Old kernels leave Frsize at 0.
func blockBytes(st *unix.Statfs_t) int64 { return int64(cmp.Or(st.Frsize, st.Bsize)) }
