package replica

import (
	"errors"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/lni/dragonboat/v4"
)

// When the log is compacted, and how much of it is kept.
const (
	defaultCompactBytes = 256 << 20
	defaultCompactEvery = 5 * time.Minute
	defaultKeepBytes    = 64 << 20

	markEvery      = 1 << 20 // bytes of log between two marks
	compactTimeout = 2 * time.Minute
)

// errSnapshotSkipped means that nothing was applied since the last snapshot, or that the last one
// is still pending, for example while another is being sent to a member.
var errSnapshotSkipped = errors.New("replica: dragonboat passed the snapshot over")

// logCompactor bounds the log. dragonboat counts entries, but ours range from a hundred bytes to
// half a gigabyte, so the compactor counts bytes. When enough were applied, it flushes the machine
// and asks dragonboat for a snapshot. For an on-disk machine that only records the index, without
// data. Then dragonboat truncates the log before it.
type logCompactor struct {
	replica         *Replica
	wake            chan struct{}
	compactRequests chan chan error
	freeDiskBytes   func() uint64 // free bytes on the disk

	mu                    sync.Mutex
	appliedBytes          uint64 // bytes applied since startup
	bytesAtLastCompaction uint64 // appliedBytes at the last compaction
	// wake was sent for the bytes since then; after a failure the next attempt waits for
	// CompactInterval
	wakeSent  bool
	sizeMarks []logSizeMark // ascending; where in the log the last RetainedLogBytesMax begin
	retention logRetention
}

type logSizeMark struct{ logIndex, appliedBytes uint64 }

func newCompactor(r *Replica) *logCompactor {
	return &logCompactor{replica: r, wake: make(chan struct{}, 1), compactRequests: make(chan chan error), freeDiskBytes: r.freeDisk}
}

// freeDisk returns no limit if the file system does not report one.
func (r *Replica) freeDisk() uint64 {
	usage, err := r.opts.FS.GetDiskUsage(r.opts.RaftDir)
	if err != nil {
		return math.MaxUint64
	}
	return usage.AvailBytes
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
	if c.wakeSent || c.appliedBytes-c.bytesAtLastCompaction < c.replica.opts.CompactAfterBytes {
		return
	}
	c.wakeSent = true
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// Snapshot compacts the log now, as the compactor does by itself, and returns when the machine is
// durable up to here. It also removes entries that members may need.
func (r *Replica) Snapshot() error {
	answer := make(chan error, 1)
	select {
	case r.compactor.compactRequests <- answer:
	case <-r.stop:
		return ErrClosed
	}
	select {
	case err := <-answer:
		return err
	case <-r.stop:
		return ErrClosed
	}
}

func (c *logCompactor) run() {
	every := time.NewTicker(c.replica.opts.CompactInterval)
	defer every.Stop()
	forcePending := false // a compaction that should have removed entries which members may need has failed
	for {
		var answer chan error
		select {
		case <-c.replica.stop:
			return
		case answer = <-c.compactRequests:
		case <-c.wake:
		case <-every.C:
			if !c.grown() {
				continue
			}
		}
		all := answer != nil || forcePending
		err := c.compact(all)
		forcePending = all && err != nil && c.retention.active.Load()
		if err == errSnapshotSkipped {
			err = nil // the machine is durable nevertheless
		}
		if answer != nil {
			answer <- err
		} else if err != nil && !errors.Is(err, ErrClosed) {
			c.replica.log.Warn("the Raft log was not compacted; it grows until the next attempt", "err", err)
		}
	}
}

func (c *logCompactor) grown() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.appliedBytes > c.bytesAtLastCompaction
}

func (c *logCompactor) compact(all bool) error {
	if err := c.flush(); err != nil {
		return err
	}
	total, option := c.plan(all)
	state, err := c.replica.nodeHost.RequestSnapshot(shardID, option, c.replica.raftTimeout(compactTimeout))
	if err != nil {
		return err
	}
	if err = c.await(state); err != nil && err != errSnapshotSkipped {
		return err
	}
	c.mu.Lock()
	c.bytesAtLastCompaction, c.wakeSent = total, false
	c.wakeIfDue()
	c.mu.Unlock()
	return err
}

// flush makes the machine write its memory to disk. The machine can apply entries meanwhile.
func (c *logCompactor) flush() error {
	flusher, ok := c.replica.opts.Machine.(Flusher)
	if !ok {
		return nil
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

// plan returns the bytes applied so far, and how much of the log to remove. If all is true, that
// includes entries that members need.
func (c *logCompactor) plan(all bool) (total uint64, option dragonboat.SnapshotOption) {
	needed := uint64(math.MaxUint64)
	if !all {
		needed = c.firstNeededIndex()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	drop := 0
	for drop < len(c.sizeMarks) && c.appliedBytes-c.sizeMarks[drop].appliedBytes >= c.replica.opts.RetainedLogBytesMax &&
		c.sizeMarks[drop].logIndex < needed {
		drop++
	}
	option.OverrideCompactionOverhead = true
	switch {
	case drop > 0:
		option.CompactionIndex = c.sizeMarks[drop-1].logIndex
		c.sizeMarks = append(c.sizeMarks[:0], c.sizeMarks[drop-1:]...)
	case needed < math.MaxUint64:
		option.CompactionOverhead = math.MaxUint64
	default:
		option.CompactionOverhead = restartKeepMax // less than RetainedLogBytesMax in all: nothing to drop
	}
	return c.appliedBytes, option
}

func (c *logCompactor) await(state *dragonboat.RequestState) error {
	timeout := time.NewTimer(compactTimeout)
	defer timeout.Stop()
	select {
	case result := <-state.AppliedC():
		switch {
		case result.Completed():
			return nil
		case result.Rejected():
			return errSnapshotSkipped
		default:
			return errors.New("replica: dragonboat gave the snapshot up")
		}
	case <-timeout.C:
		return errors.New("replica: the snapshot took too long")
	case <-c.replica.stop:
		return ErrClosed
	}
}

func sortedKeys[V any](m map[uint64]V) []uint64 {
	return slices.Sorted(maps.Keys(m))
}
