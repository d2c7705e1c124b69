package raftlog

import (
	"fmt"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// Update is what Raft needs on disk before its next message.
type Update struct {
	State    raftmsg.HardState // the whole state, even if it has not changed
	Snapshot *raftmsg.Snapshot // replaces all entries, unless the log has that snapshot or a later one
	Entries  []raftmsg.Entry   // replace the log from their first index on; there must be no gap
}

// Save saves an update in one record. A commit index alone usually waits for the next record.
func (l *Log) Save(u Update) error {
	if l.backlog != nil {
		return l.saveInMemory(&u)
	}
	l.writeMu.Lock()
	defer l.unlockWrites()
	if err := l.beginRecord(); err != nil {
		return err
	}
	c := &l.contents
	u.State.Commit = max(u.State.Commit, c.snapshot.Index) // SaveSnapshot may have overtaken this update
	if c.canWait(&u) {
		l.setState(u.State)
		return nil
	}
	firstIndex, mayDefer := uint64(0), l.mayDeferSync(&u)
	if c.onlyEntries(&u) {
		firstIndex = u.Entries[0].Index
	}
	l.stageState(u.State)
	first, last := c.firstIndex, c.lastIndex
	if u.Snapshot != nil && u.Snapshot.Index > c.snapshot.Index {
		first, last = u.Snapshot.Index+1, u.Snapshot.Index
		l.recordBuilder.bytes(kindSnapshot, u.Snapshot.Encode())
		l.recordBuilder.words(kindRange, first, last)
	}
	if err := l.stageEntries(u.Entries, first, last); err != nil {
		return l.fail(err)
	}
	return l.commitTo(firstIndex, mayDefer)
}

func (l *Log) setState(s raftmsg.HardState) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.contents.state = s
}

// stageState begins the items of a record with the state, the snapshot and the range, if they are
// not on disk.
func (l *Log) stageState(s raftmsg.HardState) {
	c := &l.contents
	l.recordBuilder.node(l.nodeID)
	if s != c.savedState {
		l.recordBuilder.state(s)
	}
	if c.hasUnsavedSnapshot {
		l.recordBuilder.bytes(kindSnapshot, c.encodedSnapshot)
	}
	if c.hasUnsavedTrim {
		l.recordBuilder.words(kindRange, c.firstIndex, c.lastIndex)
	}
}

// stageUnsaved adds what waits for a record, if anything does.
func (l *Log) stageUnsaved() {
	if c := &l.contents; c.state != c.savedState || c.hasUnsavedSnapshot || c.hasUnsavedTrim {
		l.stageState(c.state)
	}
}

// stageEntries adds entries to the record of a log that has those from first to last.
func (l *Log) stageEntries(entries []raftmsg.Entry, first, last uint64) error {
	size := 0
	for i := range entries {
		size += itemHeaderLen + entryHeaderMax + len(entries[i].Data)
	}
	l.recordBuilder.grow(size)
	for i := range entries {
		e := &entries[i]
		if e.Index < first || e.Index > last+1 || i > 0 && e.Index != last+1 {
			return fmt.Errorf("raftlog: entry %d is saved in a log from %d to %d", e.Index, first, last)
		}
		l.recordBuilder.entry(e)
		last = e.Index
	}
	return nil
}

// Bootstrap records how the node first started, which distinguishes its log from a lost one.
func (l *Log) Bootstrap(joined bool) error {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	if err := l.beginRecord(); err != nil {
		return err
	}
	l.recordBuilder.node(l.nodeID)
	l.recordBuilder.bytes(kindBootstrap, raftmsg.EncodeBootstrap(l.nodeID, joined))
	return l.commit()
}
