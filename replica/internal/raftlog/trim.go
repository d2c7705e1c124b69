package raftlog

import (
	"errors"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// sharedRecordWait is how long a snapshot or a new start of the log waits for the record of a save.
const sharedRecordWait = 10 * time.Millisecond

// SaveSnapshot records that the machine has synced the entries up to a snapshot, unless a later one
// is recorded. The entries stay. Applied entries are committed, so the same record raises the
// commit index to the snapshot's.
func (l *Log) SaveSnapshot(s raftmsg.Snapshot) error {
	if l.setSnapshot(s); l.backlog != nil {
		return nil
	}
	return l.awaitRecord()
}

func (l *Log) setSnapshot(s raftmsg.Snapshot) {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if c := &l.contents; s.Index > c.snapshot.Index {
		c.snapshot, c.encodedSnapshot = s, s.Encode()
		c.state.Commit = max(c.state.Commit, s.Index)
		c.hasUnsavedSnapshot = true
	}
}

// Trim removes the entries up to an index, and the segments that hold only such entries. If there
// are no such segments, the next record says where the log begins. If that record is lost, the
// entries come back, which is harmless.
func (l *Log) Trim(index uint64) error {
	if l.backlog != nil {
		l.trimInMemory(index)
		return nil
	}
	detached := l.detachUpTo(index)
	if len(detached) == 0 {
		return l.failure()
	}
	err := errors.Join(l.closeDetached(detached), l.awaitRecord())
	for i := 0; i < len(detached) && err == nil; i++ {
		err = l.fs.Remove(detached[i].path)
	}
	if err == nil {
		err = l.syncDir()
	}
	if err == nil {
		return nil
	}
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	return l.fail(err)
}

// detachUpTo trims the log in memory, and returns the leading segments that hold no live entry.
func (l *Log) detachUpTo(index uint64) []*segment {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	c := &l.contents
	if first := min(index, c.lastIndex) + 1; first > c.firstIndex {
		c.setRange(first, c.lastIndex)
		c.hasUnsavedTrim = true
	}
	n := len(l.segments) - 1
	if oldest := c.oldest(); oldest != nil {
		n = slices.Index(l.segments, oldest)
	}
	detached := slices.Clone(l.segments[:n])
	l.segments = slices.Delete(l.segments, 0, n)
	return detached
}

func (l *Log) closeDetached(detached []*segment) (err error) {
	l.filesMu.Lock()
	defer l.filesMu.Unlock()
	for _, s := range detached {
		err = errors.Join(err, s.close())
	}
	return err
}

// awaitRecord returns when the snapshot and the range are on disk. The next save takes them along.
// Only an idle log writes a record for them.
func (l *Log) awaitRecord() error {
	l.sleep(sharedRecordWait)
	l.writeMu.Lock()
	err := l.beginRecord()
	if c := &l.contents; err == nil && (c.hasUnsavedSnapshot || c.hasUnsavedTrim) {
		l.stageState(c.state)
		err = l.commit()
	}
	l.unlockWrites()
	if err != nil {
		return err
	}
	return l.AwaitSync()
}
