package raftlog

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// Syncer syncs a file while its caller continues, one operation at a time; see aio.Syncer. Begin
// gets a disk.File, and after an error nothing has started. Ended reports whether the operation has
// completed, and its error; if wait is set it waits for that.
//
// BeginWrite writes blocks before the sync. They must not change until it completes.
type Syncer interface {
	Begin(file any) error
	BeginWrite(file any, blocks []byte, offset int64) error
	Ended(wait bool) (bool, error)
}

// backgroundSync tracks a record of entries that is still being synced, although Save has
// reported it as saved.
//
// That is allowed only on a single node: a sole voter, whose own disk commits its entries. The
// caller must not let anything that reveals an entry leave the node until Synced reports the sync.
// Then a power loss rolls back only what nobody has seen.
//
//	batch 7 is written, its sync begins, the machine applies it; the sync completes; the clients get their replies
//
// There is at most one such record, the last of the log: the next one is written after its sync. So
// a crash leaves the same kind of log as without background syncs.
type backgroundSync struct {
	syncsBegun, syncsDone atomic.Uint64 // numbers of syncs; one is in progress while they differ
	firstUnsyncedIndex    atomic.Uint64 // index of the first entry of the record being synced

	mu            sync.Mutex // held while a sync begins, and to check or wait for its completion
	syncer        Syncer     // nil if background syncs are off
	isAllowed     func() bool
	onError       func(error)
	err           error     // of a sync; after it nothing is written
	syncStartedAt time.Time // of the sync in progress
	syncingExtent logExtent // of the log after that sync
	syncTimes     *syncHistogram
	extentFile    *extentFile
}

// SetBackgroundSyncer makes s sync entries while the machine applies them, as long as allowed
// reports that no other node learns of them. If a sync fails, onError is called once, and nothing
// can be saved any more. With a nil s, entries are synced before Save returns. That is the
// initial state, and the state once a call with nil has returned.
func (l *Log) SetBackgroundSyncer(s Syncer, allowed func() bool, onError func(error)) error {
	b := &l.backgroundSync
	b.mu.Lock()
	defer b.mu.Unlock()
	err := b.finish(true)
	b.syncer = s
	b.isAllowed = allowed
	b.onError = onError
	return err
}

// Unsynced returns the number of the sync in progress, and the first entry that it covers. It
// returns false if there is none.
func (l *Log) Unsynced() (sync, first uint64, inProgress bool) {
	b := &l.backgroundSync
	sync = b.syncsBegun.Load()
	return sync, b.firstUnsyncedIndex.Load(), b.syncsDone.Load() < sync
}

// Synced reports whether a sync that Unsynced returned has completed. It does not wait. While
// another goroutine waits for that sync, it returns false.
func (l *Log) Synced(sync uint64) bool {
	b := &l.backgroundSync
	if b.syncsDone.Load() >= sync {
		return true
	}
	if !b.mu.TryLock() {
		return false // another goroutine waits for it
	}
	defer b.mu.Unlock()
	_ = b.finish(false)
	return b.syncsDone.Load() >= sync
}

// ReapSync records the completion of a sync, if one has completed. Call it when the Syncer signals.
// It waits only for other calls of this kind.
func (l *Log) ReapSync() {
	if _, _, inProgress := l.Unsynced(); !inProgress {
		return // the next sync may be starting, which takes long on a disk that hangs
	}
	l.backgroundSync.mu.Lock()
	defer l.backgroundSync.mu.Unlock()
	_ = l.backgroundSync.finish(false)
}

// AwaitSync returns when everything saved is on the disk.
func (l *Log) AwaitSync() error {
	if l.deferSyncs {
		return l.syncWritten()
	}
	return l.backgroundSync.awaitSync()
}

func (b *backgroundSync) awaitSync() error {
	if b.syncsDone.Load() == b.syncsBegun.Load() {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.finish(true)
}

// finish records the completion of a sync. The caller holds mu.
func (b *backgroundSync) finish(wait bool) error {
	begun := b.syncsBegun.Load()
	if b.err != nil || b.syncsDone.Load() == begun {
		return b.err
	}
	ended, err := b.syncer.Ended(wait)
	if ended && err == nil {
		err = b.extentFile.storeIfGrown(b.syncingExtent)
	}
	switch {
	case err != nil:
		b.err = fmt.Errorf("sync: %w", err)
		b.onError(b.err)
	case ended:
		b.syncsDone.Store(begun)
		b.syncTimes.observe(time.Since(b.syncStartedAt))
	}
	return b.err
}

// write starts to write and sync a record in one asynchronous request. It returns false, and has
// done nothing, if the log may not be synced in the background.
func (b *backgroundSync) write(s *segment, rec []byte, first uint64) (bool, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.syncer == nil || !b.isAllowed() {
		return false, nil
	}
	s.directIOBuf.fill(rec)
	if b.syncer.BeginWrite(s.writeFile, s.directIOBuf.aligned(), s.directIOBuf.fileOffset) != nil {
		return true, s.writeFilled()
	}
	return true, b.markStarted(first, s.extentWith(len(rec)))
}

// sync syncs a record of that length, or starts to.
func (b *backgroundSync) sync(s *segment, length int, first uint64) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.syncer == nil || !b.isAllowed() || b.syncer.Begin(s.writeFile) != nil {
		return s.syncFile()
	}
	return b.markStarted(first, s.extentWith(length))
}

// markStarted records that a sync is in progress. Then it checks isAllowed again: a goroutine that
// is about to send to another node first makes isAllowed false, and then waits for the sync that it
// sees. The caller holds mu.
func (b *backgroundSync) markStarted(first uint64, extent logExtent) error {
	b.firstUnsyncedIndex.Store(first) // a reader may pair this index with the previous sync, which has ended
	b.syncStartedAt, b.syncingExtent = time.Now(), extent
	b.syncsBegun.Add(1)
	return b.finish(!b.isAllowed()) // ReapSync has ignored the signal of a sync that has ended already
}
