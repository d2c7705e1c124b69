package readindex

import (
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// A local read asks no other member, but waits for the writes that this member has received. The
// leader sends an entry to all followers before any of them can acknowledge it. So in a healthy
// group a follower has received a write by the time that its client has the reply, even though it
// learns of the commit later.
//
//	leader     entry 7 ->        commit, reply to the client     commit 7 ->
//	follower              has 7                   the read waits             applies 7, answers
//
// Without a quorum such an entry is never committed, so the wait has a limit.

const (
	// localWaitHeartbeats is how many heartbeat intervals a local read waits without a lease.
	localWaitHeartbeats = 2
	// examinedEntries is for how many entries after a local read a follower notes their keys.
	examinedEntries = 1000
)

// localReads is the state of this member's local reads.
type localReads struct {
	receivedIndex uint64 // the last entry that this process has appended, saved or not
	waits         []localWait
	// isLagging says that the last wait reached its limit. Reads then do not wait, or a member that
	// is catching up would delay each of them in vain.
	isLagging bool

	filter            keyFilter // of the received entries
	examineUntilIndex uint64
}

// localWait is a call of ReadLocal that has not finished.
type localWait struct {
	index    uint64
	deadline time.Duration
	done     func(error) // nil if the wait only measures whether this member still lags
}

// localIndex returns the index that a local read waits for, and whether that makes it linearizable.
func (t *Tracker) localIndex() (index uint64, leased bool) {
	if t.leasesOn.Load() {
		if index, leased = t.leaseIndex(t.o.Now()); leased {
			return index, true
		}
	}
	switch t.leaderID {
	case 0:
		return 0, false
	case t.o.SelfID:
		return t.lastLeadership.commitIndex, false
	}
	return t.local.receivedIndex, false
}

// IsFresh reports whether ReadLocal has nothing to wait for.
func (t *Tracker) IsFresh() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	index, _ := t.localIndex()
	return index <= t.appliedIndex
}

// IsFreshFor reports whether this member has applied every write of these keys that it has
// received. A holder of a lease uses IsCurrentFor instead.
func (t *Tracker) IsFreshFor(db uint32, keys [][]byte) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	l := &t.local
	l.examineUntilIndex = l.receivedIndex + examinedEntries
	return l.filter.lastChange(db, keys) <= t.appliedIndex
}

// ReadLocal passes done to Options.Finish when this member has applied the writes that it has
// received, or has waited too long for that. It waits without a limit while it holds a lease.
func (t *Tracker) ReadLocal(done func(error)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	l, now := &t.local, t.o.Now()
	index, leased := t.localIndex()
	if index <= t.appliedIndex {
		t.o.Finish(done)
		return
	}
	if l.isLagging && !leased {
		if t.o.Finish(done); len(l.waits) > 0 {
			return
		}
		done = nil
	}
	l.waits = append(l.waits, localWait{index, now + localWaitHeartbeats*t.o.HeartbeatInterval, done})
	t.startPolling()
}

// observeReceived records new entries of the log.
func (t *Tracker) observeReceived(entries []raftmsg.Entry) {
	l := &t.local
	for i := range entries {
		l.receivedIndex = entries[i].Index
		if l.receivedIndex > l.examineUntilIndex || t.leaderID == t.o.SelfID {
			l.filter.touchAll(l.receivedIndex)
		} else if _, known := t.o.Footprint(&entries[i], l.touch, l.touchPrefix); !known {
			l.filter.touchAll(l.receivedIndex)
		}
	}
}

func (l *localReads) touch(key []byte) {
	last := l.filter.bucket(key)
	*last = max(*last, l.receivedIndex)
}

func (l *localReads) touchPrefix(db uint32, prefix []byte) {
	l.filter.touchPrefix(l.receivedIndex, db, prefix)
}

// finishLocalReads ends the waits that are over. A wait is also over if a new read would not have
// to wait, since its entry may have been replaced.
func (t *Tracker) finishLocalReads() {
	l := &t.local
	l.isLagging = l.isLagging && t.appliedIndex < l.receivedIndex
	if len(l.waits) == 0 {
		return
	}
	now := t.o.Now()
	index, leased := t.localIndex()
	l.waits = slices.DeleteFunc(l.waits, func(w localWait) bool {
		isApplied := min(w.index, index) <= t.appliedIndex
		if !isApplied && (leased || now < w.deadline) {
			return false
		}
		l.isLagging = !isApplied
		if w.done != nil {
			t.o.Finish(w.done)
		}
		return true
	})
}
