package replica

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// When the log is compacted, and how much of it is kept.
const (
	defaultCompactBytes = 256 << 20
	defaultCompactEvery = 5 * time.Minute
	defaultKeepBytes    = 64 << 20

	limitedLogBytesMin = 16 << 20 // see LimitLog; the log is removed in segments of this size

	markEvery       = 1 << 20 // bytes of log between two marks
	unmarkedKeepMax = 10_000  // entries that stay while less than RetainedLogBytesMax was applied
)

// logCompactor bounds the log. Entries range from a hundred bytes to half a gigabyte, so it counts
// bytes. When enough were applied, it syncs the machine and records a snapshot, which is only an
// index and a membership. Then it trims the log.
type logCompactor struct {
	replica       *Replica
	wake          chan struct{}
	freeDiskBytes func() uint64 // free bytes on the disk

	running sync.Mutex // held during a compaction

	mu                    sync.Mutex
	appliedBytes          uint64 // bytes applied since startup
	bytesAtLastCompaction uint64 // appliedBytes at the last compaction
	// wake was sent for the bytes since then; after a failure the next attempt waits for
	// CompactInterval
	wakeSent  bool
	sizeMarks []logSizeMark // ascending; where in the log the last RetainedLogBytesMax begin
	retention logRetention
	pace      writePace
	bytesMax  uint64 // lowers CompactAfterBytes and RetainedLogBytesMax; 0 does not
}

type logSizeMark struct{ logIndex, appliedBytes uint64 }

func newCompactor(r *Replica) *logCompactor {
	return &logCompactor{replica: r, wake: make(chan struct{}, 1), freeDiskBytes: r.freeDisk}
}

// AppliedBytes returns the size of the entries that were applied since startup.
func (r *Replica) AppliedBytes() uint64 {
	r.compactor.mu.Lock()
	defer r.compactor.mu.Unlock()
	return r.compactor.appliedBytes
}

// LimitLog keeps the log in proportion to a machine whose state never exceeds stateBytes; 0 means
// that it has no such limit. A member that is further behind than that catches up faster with a
// snapshot.
func (r *Replica) LimitLog(stateBytes uint64) {
	c := r.compactor
	c.mu.Lock()
	defer c.mu.Unlock()
	c.bytesMax = 0
	if stateBytes > 0 {
		c.bytesMax = max(stateBytes/2, limitedLogBytesMin)
	}
	c.wakeIfDue()
}

// limited applies LimitLog to a size from the options. The caller holds mu.
func (c *logCompactor) limited(bytes uint64) uint64 { return min(bytes, cmp.Or(c.bytesMax, bytes)) }

// freeDisk returns no limit if the file system does not report one.
func (r *Replica) freeDisk() uint64 {
	free, err := r.opts.FS.FreeBytes(r.opts.RaftDir)
	if err != nil {
		return math.MaxUint64
	}
	return free
}

// appliedBatch is called after every batch by the goroutine that applies it.
func (c *logCompactor) appliedBatch(last uint64, bytes int) {
	c.mu.Lock()
	before := c.appliedBytes
	c.appliedBytes += uint64(bytes)
	if before/markEvery != c.appliedBytes/markEvery {
		c.sizeMarks = append(c.sizeMarks, logSizeMark{last, c.appliedBytes})
	}
	c.wakeIfDue()
	c.mu.Unlock()
}

// wakeIfDue wakes the compactor if enough was applied. The caller holds mu.
func (c *logCompactor) wakeIfDue() {
	if c.wakeSent || c.appliedBytes-c.bytesAtLastCompaction < c.limited(c.replica.opts.CompactAfterBytes) {
		return
	}
	c.wakeSent = true
	signal(c.wake)
}

// Snapshot compacts the log now, as the compactor does by itself, and returns when the machine is
// durable up to here. It also removes entries that members may need.
func (r *Replica) Snapshot() error {
	return r.compactor.compactNow(func(index uint64) uint64 { return r.compactor.trimIndex(index, math.MaxUint64) })
}

// Base makes the machine's current state the base of the log, and returns when that state is
// durable and the log before it is gone. It is for a machine that was opened with existing data
// that no entry produced: a joining member then gets a snapshot instead of the log from its
// beginning.
func (r *Replica) Base() error {
	if err := r.awaitApplied(context.Background(), 1); err != nil {
		return err
	}
	return r.compactor.compactNow(func(index uint64) uint64 { return index })
}

// compactNow is compact for another goroutine than run. Close waits for it.
func (c *logCompactor) compactNow(trimIndex func(snapshotIndex uint64) uint64) error {
	r := c.replica
	r.mu.Lock()
	if r.closed {
		r.mu.Unlock()
		return ErrClosed
	}
	r.workers.Add(1)
	r.mu.Unlock()
	defer r.workers.Done()
	return c.compact(trimIndex)
}

func (c *logCompactor) run() {
	every := time.NewTicker(c.replica.opts.CompactInterval)
	defer every.Stop()
	for {
		select {
		case <-c.replica.stop:
			return
		case <-c.wake:
		case <-every.C:
			if !c.grown() {
				continue
			}
		}
		err := c.compact(func(index uint64) uint64 { return c.trimIndex(index, c.firstNeededIndex()) })
		if err != nil && !errors.Is(err, ErrClosed) {
			c.replica.log.Warn("the Raft log was not compacted; it grows until the next attempt", "err", err)
		}
	}
}

func (c *logCompactor) grown() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.appliedBytes > c.bytesAtLastCompaction
}

// compact records a snapshot, and removes the entries up to the index that trimIndex chooses.
func (c *logCompactor) compact(trimIndex func(snapshotIndex uint64) uint64) error {
	c.running.Lock()
	defer c.running.Unlock()
	r := c.replica
	var snapshot raftmsg.Snapshot
	var appliedBytes uint64
	err := r.betweenApplies(func(s raftmsg.Snapshot) error {
		snapshot, appliedBytes = s, c.appliedBytes // only this goroutine changes them
		return nil
	})
	if err == nil {
		err = c.flush()
	}
	if err == errNoSnapshot { // there is nothing to remove
		err = nil
	} else if err == nil {
		err = r.trimLog(snapshot, trimIndex(snapshot.Index))
	}
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.bytesAtLastCompaction, c.wakeSent = max(appliedBytes, c.bytesAtLastCompaction), false
	c.wakeIfDue()
	return nil
}

// trimLog records a snapshot that the machine has synced, and removes the entries up to index.
func (r *Replica) trimLog(s raftmsg.Snapshot, index uint64) error {
	if err := r.raftLog.SaveSnapshot(s); err != nil {
		r.fatalLogError(err)
	}
	r.mu.Lock()
	r.core.Trim(index)
	first := r.core.Status().FirstIndex // after a restart, Raft has fewer entries than the log
	r.unlock()
	if err := r.raftLog.Trim(first - 1); err != nil {
		r.fatalLogError(err)
	}
	return r.snapshotFiles.removeBefore(s.Index)
}

// flush returns when everything applied so far is durable. A Flusher can apply entries meanwhile.
func (c *logCompactor) flush() error {
	flusher, ok := c.replica.opts.Machine.(Flusher)
	if !ok {
		return c.replica.betweenApplies(func(raftmsg.Snapshot) error { return c.replica.opts.Machine.Sync() })
	}
	flushed, err := flusher.FlushAsync()
	if err != nil {
		return err
	}
	select {
	case <-flushed:
		return nil
	case <-c.replica.stop:
		return ErrClosed
	}
}

// trimIndex returns the last entry to remove after a snapshot. Those from neededIndex on stay, and
// so do the last RetainedLogBytesMax, unless they take memory and there is no member to need them.
func (c *logCompactor) trimIndex(snapshotIndex, neededIndex uint64) uint64 {
	members := c.replica.members.Load()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.replica.opts.InMemory && len(members.Voters)+len(members.Learners) == 1 {
		c.sizeMarks = slices.DeleteFunc(c.sizeMarks, func(m logSizeMark) bool { return m.logIndex <= snapshotIndex })
		return snapshotIndex
	}
	drop := 0
	for drop < len(c.sizeMarks) && c.appliedBytes-c.sizeMarks[drop].appliedBytes >= c.limited(c.replica.opts.RetainedLogBytesMax) &&
		c.sizeMarks[drop].logIndex < neededIndex && c.sizeMarks[drop].logIndex <= snapshotIndex {
		drop++
	}
	switch {
	case drop > 0:
		c.sizeMarks = slices.Delete(c.sizeMarks, 0, drop-1)
		return c.sizeMarks[0].logIndex
	case neededIndex < math.MaxUint64:
		return 0
	}
	return snapshotIndex - min(snapshotIndex, unmarkedKeepMax)
}
