package raftlog

import "sync/atomic"

// A log that defers syncs writes through the kernel's cache, but rarely reads what it has written.
// Those pages would displace others, and each write would take memory that the kernel has not used
// for long. On a virtual machine that costs up to eight times as much as a page that was just
// freed. So synced records are dropped from the cache, as if they had been written directly.

// dropStep is how many bytes are dropped at once. At least as many stay, for a follower that is a
// little behind.
const dropStep = 2 << 20

// cachedRecords tracks the part of a segment that is in the kernel's cache.
type cachedRecords struct {
	drop         func(offset, length int64)
	droppedBytes int64       // at the beginning of the file; guarded by deferredSync.syncMu
	isReadLater  atomic.Bool // see Log.BodyPosition
}

// dropBefore is called when the records before an offset are synced.
func (c *cachedRecords) dropBefore(syncedOffset int64) {
	end := (syncedOffset/dropStep - 1) * dropStep
	if end > c.droppedBytes && !c.isReadLater.Load() {
		c.drop(c.droppedBytes, end-c.droppedBytes)
		c.droppedBytes = end
	}
}
