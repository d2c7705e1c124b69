package raftlog

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// UnsyncedMax is the age of the oldest unsynced record from which saves wait for the disk again.
const UnsyncedMax = 100 * time.Millisecond

// deferredSync tracks records that were written to the kernel and reported as saved, but are not
// synced yet. They survive the death of the process, but not a crash of the machine.
//
// The next startup has to know whether such records may be missing. So syncs are deferred only
// after a synced record with the flag syncState.defersSyncs, and every record has that flag until
// the log syncs each save again. If the last record that survived has it, others may have followed.
//
//	7 (synced)   8 deferring (synced)   9 deferring   10 deferring   11 (synced, with 9 and 10)
type deferredSync struct {
	// Guarded by Log.writeMu.
	mayDefer  func() bool // nil: never
	deferring bool        // the flag of the last record

	entriesAtRisk atomic.Bool // see Log.DefersSyncs

	// syncMu is held during a sync. The kernel reports a write error to one caller only, so a
	// concurrent sync could succeed although data was lost.
	syncMu sync.Mutex

	mu                                sync.Mutex
	unsyncedSegment                   *segment  // has the unsynced records
	unsyncedSuccessor                 *segment  // has copies of them; nil outside a rotation
	writtenExtent                     logExtent // of unsyncedSegment
	writtenRecordSeq, syncedRecordSeq uint64    // record numbers; equal if everything is on disk
	oldestUnsyncedAt                  time.Time // no unsynced record was written before this time
	err                               error     // of a sync; every later one fails too
}

// AllowDeferredSyncs lets saves of entries return before their sync, whenever allowed reports true.
// The caller must then call SyncDeferred more often than UnsyncedMax. The log must have been opened
// with Options.DeferSyncs.
func (l *Log) AllowDeferredSyncs(allowed func() bool) {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	l.deferredSync.mayDefer = allowed
}

// SyncDeferred syncs all records, without blocking saves. If deferring is no longer allowed, it
// also records that nothing is missing from the log.
func (l *Log) SyncDeferred() error {
	if err := l.syncWritten(); err != nil {
		return err
	}
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	if l.writeErr != nil || !l.deferredSync.deferring || l.deferredSync.isAllowed() {
		return nil
	}
	l.recordBuilder.reset()
	l.stageEndOfDeferring()
	return l.commit()
}

// DefersSyncs reports whether a crash of the machine at this moment would leave a log that may have
// lost entries.
func (l *Log) DefersSyncs() bool { return l.deferredSync.entriesAtRisk.Load() }

// stageEndOfDeferring makes sure that there is a record to write, although nothing has changed.
func (l *Log) stageEndOfDeferring() {
	if l.deferredSync.deferring {
		l.recordBuilder.node(l.nodeID)
	}
}

func (d *deferredSync) isAllowed() bool { return d.mayDefer != nil && d.mayDefer() }

// next returns the sync state for the record with the given number, and whether that record may
// stay unsynced if its content permits.
func (d *deferredSync) next(seq uint64) (state syncState, mayDefer bool) {
	state.defersSyncs = d.isAllowed()
	d.mu.Lock()
	defer d.mu.Unlock()
	overdue := false
	if d.writtenRecordSeq > d.syncedRecordSeq {
		state.unsyncedRecords, overdue = uint32(seq-1-d.syncedRecordSeq), time.Since(d.oldestUnsyncedAt) >= UnsyncedMax
	}
	return state, state.defersSyncs && d.deferring && !overdue && d.err == nil
}

// mayDeferSync reports whether the content of a save permits to defer its sync.
//
// The first entry of a term is always synced, since it commits the entries before it. If a quorum
// lost it, a group that resumes could elect a member that lacks those, although they were synced.
func (l *Log) mayDeferSync(u *Update) bool {
	c := &l.contents
	if _, changing := c.nextChange(); !l.deferSyncs || changing || !c.onlyEntries(u) {
		return false
	}
	term := c.terms.At(u.Entries[0].Index - 1)
	return !slices.ContainsFunc(u.Entries, func(e raftmsg.Entry) bool { return e.Term != term || e.Client() == raftmsg.DurableClient })
}

// putDeferring appends the staged record through the kernel's cache. No zeros are written ahead,
// since saves rarely wait for the file system's journal.
func (l *Log) putDeferring(s *segment, contentPermits bool) error {
	d, seq := &l.deferredSync, l.lastRecordSeq+1
	state, mayDefer := d.next(seq)
	if l.rotation.successor != nil {
		if err := l.copyRecord(state); err != nil {
			return err
		}
	}
	rec, err := l.recordBuilder.seal(s.salt, seq, s.endOffset, state)
	if err == nil {
		err = s.write(rec, s.endOffset)
	}
	if err != nil {
		return err
	}
	d.deferring = state.defersSyncs
	if d.deferring {
		d.entriesAtRisk.Store(true)
	}
	d.mu.Lock()
	if d.writtenRecordSeq == d.syncedRecordSeq {
		d.syncedRecordSeq, d.oldestUnsyncedAt = seq-1, time.Now()
	}
	d.unsyncedSegment, d.writtenRecordSeq = s, seq
	d.unsyncedSuccessor = l.rotation.successor
	d.writtenExtent = s.extentWith(len(rec))
	d.mu.Unlock()
	if mayDefer && contentPermits {
		return nil
	}
	if err := l.syncWritten(); err != nil {
		return err
	}
	d.entriesAtRisk.Store(d.deferring)
	return nil
}

// syncWritten returns when all records that putDeferring has written are on disk.
func (l *Log) syncWritten() error {
	if !l.deferSyncs {
		return nil
	}
	d := &l.deferredSync
	d.syncMu.Lock()
	defer d.syncMu.Unlock()
	d.mu.Lock()
	s, extent := d.unsyncedSegment, d.writtenExtent
	successor := d.unsyncedSuccessor
	written := d.writtenRecordSeq
	synced := d.syncedRecordSeq
	err := d.err
	d.mu.Unlock()
	if err != nil || written == synced {
		return err
	}
	start := time.Now()
	if err = s.syncFile(); err == nil && successor != nil {
		err = successor.syncFile()
	}
	if err != nil {
		err = fmt.Errorf("sync: %w", err)
		l.invalidateMarker() // the kernel may now drop the records from its cache
	} else {
		err = l.extent.storeIfGrown(extent)
	}
	l.syncTimes.observe(time.Since(start))
	if err == nil {
		s.cached.dropBefore(extent.endOffset)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.err = err
	if err == nil {
		d.syncedRecordSeq, d.oldestUnsyncedAt = written, start
	}
	return err
}
