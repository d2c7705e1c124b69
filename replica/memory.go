package replica

import (
	_ "unsafe" // for go:linkname

	_ "github.com/lni/dragonboat/v4" // whose variables these are
)

// dragonboat keeps entries that are not applied in a slice for 512 entries, 41 KiB, and allocates a
// new one whenever that has run empty. Between our batches it always has. At ten thousand batches a
// second that is 400 MB of garbage a second, and the collector's share of memory grows with it. The
// size can be set only by a file in the current directory when the process starts. So this changes
// the variables that were read from that file.
//
// TestEntrySliceIsSmall fails if a newer dragonboat has other names for them.
//
//go:linkname entrySliceSize github.com/lni/dragonboat/v4/internal/raft.entrySliceSize
var entrySliceSize uint64

//go:linkname minEntrySliceSize github.com/lni/dragonboat/v4/internal/raft.minEntrySliceSize
var minEntrySliceSize uint64

const (
	entrySliceLen     = 16
	entrySliceFreeMin = 4
)

// shrinkEntrySlice is called before dragonboat starts, once.
func shrinkEntrySlice() {
	entrySliceSize, minEntrySliceSize = entrySliceLen, entrySliceFreeMin
}
