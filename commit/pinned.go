package commit

import (
	"math"

	"github.com/redoubt-db/redoubt/mvcc"
)

// Eviction frees history first, but it leaves the history that is pinned: the changes that a
// replica group, a slot move, an export or a consumer of the change feed has yet to read.
//
// Pinned history does not count toward maxmemory, like the output buffers of replicas in Redis. If
// it did, each eviction would add history and so cause further evictions.

// pinnedShare is the divisor of maxmemory that bounds pinned history. History beyond that is
// compacted.
const pinnedShare = 4

// NothingPinned is the argument of SetPinned if no reader needs history.
const NothingPinned = math.MaxUint64

// SetPinned sets the revision up to which eviction may compact history.
func (w *Writer) SetPinned(rev uint64) { w.admission.pinnedRev.Store(rev) }

// Pin keeps the history after a revision for a new reader, until the next call of SetPinned.
func (w *Writer) Pin(rev uint64) {
	for pinned := &w.admission.pinnedRev; ; {
		if old := pinned.Load(); pinned.CompareAndSwap(old, min(old, rev)) {
			return
		}
	}
}

// pinnedBytesMax returns how much memory pinned history may take. That is at most half of what the
// node has beyond maxmemory.
func (w *Writer) pinnedBytesMax(limit int64) int64 {
	if w.PinnedBytesMax != nil {
		return w.PinnedBytesMax()
	}
	if w.memoryLimitBytes == 0 {
		return limit / pinnedShare
	}
	return max(0, min(limit/pinnedShare, (w.memoryLimitBytes-limit)/2))
}

// PinnedBytes returns how many bytes of the data do not count toward maxmemory because they are
// pinned.
func (w *Writer) PinnedBytes(m mvcc.DataMemory) int64 {
	limits := w.admission.limits.Load()
	if limits == nil || w.admission.pinnedRev.Load() == NothingPinned {
		return 0
	}
	return min(m.Size()-limits.countedBytes(m), m.UsedBytes, w.pinnedBytesMax(limits.ResidentBytesMax))
}
