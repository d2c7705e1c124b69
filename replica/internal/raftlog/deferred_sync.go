package raftlog

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	pb "github.com/lni/dragonboat/v4/raftpb"
)

// UnsyncedMax is the age of the oldest unsynced record from which saves wait for the disk again.
const UnsyncedMax = 100 * time.Millisecond

// DurableClient is the ClientID of entries that are always synced before SaveRaftState returns.
// Other entries have random ids.
const DurableClient = 0x64757261626c6521

// deferredSync tracks records that were written to the kernel and reported as saved, but are not
// synced yet. They survive the death of the process, but not a crash of the machine.
//
// The next startup has to know whether such records may be missing. So syncs are deferred only
// after a synced record with the flag syncState.deferring, and every record has that flag until the
// log syncs each save again. If the last record that survived has it, others may have followed.
//
//	7 (synced)   8 deferring (synced)   9 deferring   10 deferring   11 (synced, with 9 and 10)
type deferredSync struct {
	// Guarded by Log.writing.
	allowed   func() bool // nil: never
	deferring bool        // the flag of the last record

	atRisk atomic.Bool // see Log.DefersSyncs

	// syncing is held during a sync. The kernel reports a write error to one caller only, so a
	// concurrent sync could succeed although data was lost.
	syncing sync.Mutex

	mu              sync.Mutex
	segment         *segment  // has the unsynced records
	written, synced uint64    // record numbers; equal if everything is on disk
	oldest          time.Time // no unsynced record was written before this time
	err             error     // of a sync; every later one fails too
}

// AllowDeferredSyncs lets saves of entries return before their sync, whenever allowed reports true.
// The caller must then call SyncDeferred more often than UnsyncedMax. The log must have been opened
// with Options.DeferSyncs.
func (l *Log) AllowDeferredSyncs(allowed func() bool) {
	l.writing.Lock()
	defer l.writing.Unlock()
	l.deferred.allowed = allowed
}

// SyncDeferred syncs all records, without blocking saves. If deferring is no longer allowed, it
// also records that nothing is missing from the log.
func (l *Log) SyncDeferred() error {
	if err := l.syncWritten(); err != nil {
		return err
	}
	l.writing.Lock()
	defer l.writing.Unlock()
	if l.failed != nil || !l.deferred.deferring || l.deferred.isAllowed() {
		return nil
	}
	l.out.reset()
	l.stageEndOfDeferring()
	return l.commit()
}

// DefersSyncs reports whether a crash of the machine at this moment would leave a log that may have
// lost entries.
func (l *Log) DefersSyncs() bool { return l.deferred.atRisk.Load() }

// stageEndOfDeferring makes sure that there is a record to write, although nothing has changed.
func (l *Log) stageEndOfDeferring() {
	if groups := l.sortedGroups(); l.deferred.deferring && len(groups) > 0 {
		l.out.replica(groups[0].id)
	}
}

func (d *deferredSync) isAllowed() bool { return d.allowed != nil && d.allowed() }

// next returns the sync state for the record with the given number, and whether that record may
// stay unsynced if its content permits.
func (d *deferredSync) next(seq uint64) (state syncState, mayDefer bool) {
	state.deferring = d.isAllowed()
	d.mu.Lock()
	defer d.mu.Unlock()
	overdue := false
	if d.written > d.synced {
		state.unsynced, overdue = uint32(seq-1-d.synced), time.Since(d.oldest) >= UnsyncedMax
	}
	return state, state.deferring && d.deferring && !overdue && d.err == nil
}

// mayDeferSync reports whether the content of a save permits to defer its sync.
func (l *Log) mayDeferSync(updates []pb.Update) bool {
	if !l.deferSyncs || len(updates) != 1 {
		return false
	}
	u := &updates[0]
	g := l.group(u.ShardID, u.ReplicaID)
	if !g.onlyEntries(u) || len(g.configChanges) > 0 {
		return false
	}
	for i := range u.EntriesToSave {
		if u.EntriesToSave[i].ClientID == DurableClient {
			return false
		}
	}
	return true
}

// putDeferring appends the staged record through the kernel's cache. No zeros are written ahead,
// since saves rarely wait for the file system's journal.
func (l *Log) putDeferring(s *segment, contentPermits bool) error {
	d, seq := &l.deferred, l.seq+1
	state, mayDefer := d.next(seq)
	rec, err := l.out.seal(s.salt, seq, s.end, state)
	if err == nil {
		err = s.write(rec, s.end)
	}
	if err != nil {
		return err
	}
	if d.deferring = state.deferring; d.deferring {
		d.atRisk.Store(true)
	}
	d.mu.Lock()
	if d.written == d.synced {
		d.synced, d.oldest = seq-1, time.Now()
	}
	d.segment, d.written = s, seq
	d.mu.Unlock()
	if mayDefer && contentPermits {
		return nil
	}
	if err := l.syncWritten(); err != nil {
		return err
	}
	d.atRisk.Store(d.deferring)
	return nil
}

// syncWritten returns when all records that putDeferring has written are on disk.
func (l *Log) syncWritten() error {
	if !l.deferSyncs {
		return nil
	}
	d := &l.deferred
	d.syncing.Lock()
	defer d.syncing.Unlock()
	d.mu.Lock()
	s, written, synced, err := d.segment, d.written, d.synced, d.err
	d.mu.Unlock()
	if err != nil || written == synced {
		return err
	}
	start := time.Now()
	if err = s.sync(); err != nil {
		err = fmt.Errorf("sync: %w", err)
		l.invalidateMarker() // the kernel may now drop the records from its cache
	}
	l.syncs.observe(time.Since(start))
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.err = err; err == nil {
		d.synced, d.oldest = written, start
	}
	return err
}
