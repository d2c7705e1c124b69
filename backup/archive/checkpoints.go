package archive

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/sm"
)

// checkpointsMax is how many checkpoints may wait for their upload. Each keeps deleted data on
// disk.
const checkpointsMax = 64

// checkpoint is a pinned state that waits for its upload.
type checkpoint struct {
	*sm.Checkpoint
	header  objectHeader // without the fields that depend on the previous object
	takenAt time.Time
}

func (c *checkpoint) release() {
	_ = c.Close() // an error concerns a store that a snapshot has replaced
}

// checkpointQueue holds the checkpoints that were not uploaded yet.
//
// Compaction usually waits for the backup, but COMPACT does not, nor does a FLUSHALL that exceeds
// the limits of history. The seconds before these commands are the ones that a user wants back. So
// apply adds a checkpoint before it compacts changes that no checkpoint has.
type checkpointQueue struct {
	// protectedAfterRev is the revision after which compaction needs a checkpoint. It is
	// math.MaxUint64 while this node does not upload, or cannot: a failing store must not fill the
	// node's disk.
	protectedAfterRev atomic.Uint64

	mu          sync.Mutex // apply may wait for it, so no I/O happens while it is held
	checkpoints []*checkpoint
}

// add takes a checkpoint. Unless the queue is active, uploaded is the revision of the last upload.
func (q *checkpointQueue) add(m *sm.Machine, uploaded uint64) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if protected := q.protectedAfterRev.Load(); protected != math.MaxUint64 {
		uploaded = protected
	}
	return q.addLocked(m, uploaded)
}

// addBeforeCompaction takes a checkpoint if one is needed, and reports whether it was.
func (q *checkpointQueue) addBeforeCompaction(m *sm.Machine, compacted uint64) bool {
	if compacted <= q.protectedAfterRev.Load() {
		return false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	protected := q.protectedAfterRev.Load()
	return compacted > protected && q.addLocked(m, protected) == nil // otherwise the next upload reports a gap
}

func (q *checkpointQueue) addLocked(m *sm.Machine, previous uint64) error {
	if len(q.checkpoints) == checkpointsMax {
		return nil
	}
	takenAt := time.Now()
	c, err := m.Checkpoint()
	if err != nil {
		return err
	}
	h := objectHeader{To: pointOf(c), CompactedRev: c.CompactedRev, RevisionSecond: c.SecondOf(c.Revision)}
	if previous >= c.CompactedRev {
		h.Seconds = c.SecondEnds(previous)
	}
	if t := c.SlotTable; t != nil {
		h.Shard = t.Self
		h.Slots = t.Owned().String()
		h.SlotsHash = slotsHash(t)
	}
	if count, ok := c.KeyCount(); ok {
		h.KeyCount = &count
	}
	if slices.ContainsFunc(q.checkpoints, (*checkpoint).HasBase) { // in memory, each base takes its own copies
		c.DropBase()
	}
	q.checkpoints = append(q.checkpoints, &checkpoint{c, h, takenAt})
	q.protectedAfterRev.Store(c.Revision)
	return nil
}

// slotsHash hashes the parts of a slot table that have to match the keys. The others change with
// every user, function and search index, and when a member moves.
func slotsHash(t *slot.Table) uint64 {
	layout := *t
	layout.CommonSyncs = 0
	layout.FirstUsersSerial = 0
	layout.Shards = slices.Clone(t.Shards)
	for i := range layout.Shards {
		layout.Shards[i].Addresses = nil
	}
	return xxhash.Sum64(slot.Encode(&layout))
}

// pop returns the oldest checkpoint, or nil. The caller has to release it.
func (q *checkpointQueue) pop() (c *checkpoint) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.checkpoints) > 0 {
		c = q.checkpoints[0]
		q.checkpoints[0] = nil
		q.checkpoints = q.checkpoints[1:]
	}
	return c
}

// deactivate releases all checkpoints. Apply adds none until the next call of add.
func (q *checkpointQueue) deactivate() {
	q.mu.Lock()
	list := q.checkpoints
	q.checkpoints = nil
	q.protectedAfterRev.Store(math.MaxUint64)
	q.mu.Unlock()
	for _, c := range list {
		c.release()
	}
}
