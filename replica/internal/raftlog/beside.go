package raftlog

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// Syncer syncs a file while its caller goes on, one operation at a time; see aio.Syncer. Begin gets a vfs.File, and after an error nothing has begun.
// Ended reports whether the operation has ended, and its error; with wait it waits for the end.
//
// BeginWrite writes blocks before the sync. They must not change until the end.
type Syncer interface {
	Begin(file any) error
	BeginWrite(file any, blocks []byte, offset int64) error
	Ended(wait bool) (bool, error)
}

// beside is a record of entries that is still being synced, though SaveRaftState has reported it as saved.
//
// That is allowed only on a node that is alone: a sole voter, whose own disk commits its entries. The caller must keep everything that shows an entry
// from leaving the node until Synced reports the sync. Then a loss of power takes away only what nobody has seen.
//
//	batch 7 is written, its sync begins, the machine applies it; the sync ends; the clients get their replies
//
// There is at most one such record, the last of the log: the next one is written after its sync. So a crash leaves the same kind of log as without
// this.
type beside struct {
	begun, done atomic.Uint64 // numbers of syncs; one is under way while they differ
	first       atomic.Uint64 // index of the first entry of the record under way

	mu     sync.Mutex // held while a sync begins, and to check or wait for its end
	syncer Syncer     // nil if no sync is to run beside apply
	may    func() bool
	lost   func(error)
	err    error     // of a sync; after it nothing is written
	start  time.Time // of the sync under way
	syncs  *syncs
}

// SyncBeside makes s sync entries while the machine applies them, as long as may reports that no other node hears of them. If a sync fails, lost is
// called once, and nothing can be saved any more. Without s entries are synced before SaveRaftState returns. That is the state at first, and again
// when SyncBeside(nil) has returned.
func (l *Log) SyncBeside(s Syncer, may func() bool, lost func(error)) error {
	b := &l.beside
	b.mu.Lock()
	defer b.mu.Unlock()
	err := b.finish(true)
	b.syncer, b.may, b.lost = s, may, lost
	return err
}

// Unsynced returns the number of the sync under way, and the first entry that it covers. It is false if there is none.
func (l *Log) Unsynced() (sync, first uint64, under bool) {
	b := &l.beside
	sync = b.begun.Load()
	return sync, b.first.Load(), b.done.Load() < sync
}

// Synced reports whether a sync that Unsynced named has ended. It does not wait. While another goroutine waits for that sync, it returns false.
func (l *Log) Synced(sync uint64) bool {
	b := &l.beside
	if b.done.Load() >= sync {
		return true
	}
	if !b.mu.TryLock() {
		return false // another goroutine waits for it
	}
	defer b.mu.Unlock()
	_ = b.finish(false)
	return b.done.Load() >= sync
}

// Notice records the end of a sync, if one has ended. Call it when the Syncer signals. It waits only for other calls of this kind.
func (l *Log) Notice() {
	l.beside.mu.Lock()
	defer l.beside.mu.Unlock()
	_ = l.beside.finish(false)
}

// AwaitSync returns when everything saved is on the disk.
func (l *Log) AwaitSync() error { return l.beside.awaitSync() }

func (b *beside) awaitSync() error {
	if b.done.Load() == b.begun.Load() {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.finish(true)
}

// finish records the end of a sync. The caller holds mu.
func (b *beside) finish(wait bool) error {
	begun := b.begun.Load()
	if b.err != nil || b.done.Load() == begun {
		return b.err
	}
	ended, err := b.syncer.Ended(wait)
	switch {
	case err != nil:
		b.err = fmt.Errorf("sync: %w", err)
		b.lost(b.err)
	case ended:
		b.done.Store(begun)
		b.syncs.note(time.Since(b.start))
	}
	return b.err
}

// write starts to write and sync a record by one request, for which nobody waits. It returns false, and has done nothing, if the log is not to be
// synced beside apply.
func (b *beside) write(s *segment, rec []byte, first uint64) (bool, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.syncer == nil || !b.may() {
		return false, nil
	}
	s.blocks.fill(rec)
	if b.syncer.BeginWrite(s.out, s.blocks.whole(), s.blocks.at) != nil {
		return true, s.writeFilled()
	}
	return true, b.under(first)
}

// sync syncs a segment, or starts to.
func (b *beside) sync(s *segment, first uint64) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.syncer == nil || !b.may() || b.syncer.Begin(s.out) != nil {
		return s.sync()
	}
	return b.under(first)
}

// under records that a sync is under way. Then it asks may again: a goroutine that is about to send to another node first makes may false, and then
// waits for the sync that it sees. The caller holds mu.
func (b *beside) under(first uint64) error {
	b.first.Store(first) // a reader may pair this index with the previous sync, which has ended
	b.start = time.Now()
	b.begun.Add(1)
	if b.may() {
		return nil
	}
	return b.finish(true)
}
