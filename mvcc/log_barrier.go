package mvcc

import (
	"sync"
	"sync/atomic"
)

// logBarrier keeps a flush from writing data whose log entries are not durable yet. Pebble
// announces a flush while it holds its own mutex, where a wait would block snapshots and commits
// too. So the announcement only raises the barrier, and the creation of the next table waits.
type logBarrier struct {
	await    func()    // Options.AwaitLogDurable, may be nil
	logFiles *logFiles // may be nil
	isRaised atomic.Bool
	mu       sync.Mutex // held during await, since a compaction may create a table before the flush does
}

func (b *logBarrier) raise() { b.isRaised.Store(true) }

func (b *logBarrier) pass() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.isRaised.Swap(false) {
		return nil
	}
	if b.await != nil {
		b.await()
	}
	if b.logFiles == nil {
		return nil
	}
	err := b.logFiles.sync()
	if err != nil {
		b.raise()
	}
	return err
}
