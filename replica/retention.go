package replica

import (
	"math"
	"sync/atomic"
	"time"
)

// After sending a snapshot to a member, the leader retains the log for at most this long and this
// many bytes. It never uses more than half of the disk's free space, since the member may not come
// back.
const (
	retentionAgeMax   = time.Hour
	retentionBytesMax = 8 << 30
)

// logRetention tracks the first entries that members need after a snapshot.
//
// With gigabytes of data, sending and installing a snapshot takes a minute. Under many writes the
// log would be truncated several times in the meantime. The entries after the snapshot would be
// gone, and the member would need another snapshot, until the writes slow down. So the log is
// retained from the snapshot's index on, and truncated only up to the entries that the member
// reports to have.
//
//	snapshot of 700 ->  the log stays from 700     <- has 700 ... <- has 950     it stays from 950
//
// It is guarded by the compactor's mu.
type logRetention struct {
	active       atomic.Bool // can be read without the lock
	rangesByNode map[uint64]retainedRange
}

type retainedRange struct {
	lastIndex          uint64 // the last entry that the member has, or will have after the snapshot
	appliedBytesAtSend uint64 // the compactor's total when the snapshot was sent
	snapshotSentAt     time.Time

	// See write_pace.go.
	bytesPerSecondMax float64 // 0 for no limit
	targetIndex       uint64  // the member has caught up if it has applied this entry
	answeredAt        time.Time
}

// firstNeededIndex returns the first index that the log has to retain. It forgets members that
// exceeded the limits or were removed. If another node is the leader, it forgets all members, since
// only the leader's log matters.
func (c *logCompactor) firstNeededIndex() uint64 {
	if !c.retention.active.Load() {
		return math.MaxUint64
	}
	leader := c.replica.Leader()
	members := c.replica.Membership()
	limit := min(retentionBytesMax, c.freeDiskBytes()/2)
	if c.replica.opts.InMemory {
		limit = uint64(c.replica.opts.SnapshotLogBytesMax())
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.retention.firstNeeded(func(node uint64, x retainedRange) bool {
		_, belongs := members.Role(node)
		isOutgrown := c.appliedBytes-x.appliedBytesAtSend > limit
		if isOutgrown {
			c.slowNextAttempt(node)
		}
		return belongs && (leader.IsSelf || !leader.Known) && !isOutgrown && time.Since(x.snapshotSentAt) <= retentionAgeMax
	})
}

// firstNeeded forgets the members for which keep returns false, and returns the lowest index that
// the others need.
func (r *logRetention) firstNeeded(keep func(uint64, retainedRange) bool) uint64 {
	from := uint64(math.MaxUint64)
	for node, x := range r.rangesByNode {
		if !keep(node, x) {
			delete(r.rangesByNode, node)
			continue
		}
		from = min(from, x.lastIndex)
	}
	r.active.Store(len(r.rangesByNode) > 0)
	return from
}

// retainFor records that a member is about to receive a snapshot of at least all entries applied by
// now. An existing record is kept, since an earlier snapshot may have arrived after all.
func (c *logCompactor) retainFor(node uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, ok := c.retention.rangesByNode[node]; ok {
		return
	}
	if c.retention.rangesByNode == nil {
		c.retention.rangesByNode = map[uint64]retainedRange{}
	}
	index := c.replica.appliedIndex.Load()
	c.retention.rangesByNode[node] = retainedRange{lastIndex: index, appliedBytesAtSend: c.appliedBytes, snapshotSentAt: time.Now(),
		bytesPerSecondMax: c.takeRate(node), targetIndex: index, answeredAt: time.Now()}
	c.retention.active.Store(true)
}

// releaseFor ends the retention for a member that has not received its snapshot. The next attempt
// sends a newer state.
func (c *logCompactor) releaseFor(node uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.retention.rangesByNode, node)
}

// recordProgress records the last entry that a member has.
func (c *logCompactor) recordProgress(node, index uint64) {
	if !c.retention.active.Load() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if x, ok := c.retention.rangesByNode[node]; ok && index > x.lastIndex {
		x.lastIndex = index
		c.retention.rangesByNode[node] = x
	}
}
