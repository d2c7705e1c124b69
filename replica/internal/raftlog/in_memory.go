package raftlog

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// Apart from its voters, a log in memory has only one file, with the term, the vote and the lost
// term. It names the lost term before the first entry of that term is reported as saved. So the
// next Open finds a log that has lost its end, as after a power loss, but this end is all of it.
//
// While that file exists, segments count for nothing. So writing it moves a log to memory
// atomically.
const (
	memoryStateName   = "in-memory"
	memoryStateFormat = "term %d\nvote %d\nlost-term %d\n"
)

// memoryState is the content of that file.
type memoryState struct{ term, vote, lostTerm uint64 }

// MoveToMemory returns a log in memory with the entries after a snapshot, which the machine has
// applied. It closes l, and deletes its segments. After an error, l must still be closed.
func (l *Log) MoveToMemory(base raftmsg.Snapshot) (*Log, error) {
	s := l.Summary()
	entries, err := l.Entries(base.Index+1, s.LastIndex+1, math.MaxUint64)
	if err != nil {
		return nil, err
	}
	moved := &Log{fs: l.fs, dir: l.dir, nodeID: l.nodeID, lostEntriesTerm: l.lostEntriesTerm, backlog: &backlog{}}
	moved.contents = contents{firstIndex: 1, encodedBootstrap: l.contents.encodedBootstrap}
	moved.backlog.saved.lostTerm = l.lostEntriesTerm
	s.State.Commit = max(s.State.Commit, base.Index)
	if err := l.Close(); err != nil {
		return nil, err
	}
	if err := moved.Save(Update{State: s.State, Snapshot: &base, Entries: entries}); err != nil {
		return nil, err
	}
	return moved, errors.Join(moved.writeMemoryState(moved.backlog.saved), moved.removeAllButMemoryState())
}

// saveInMemory is Save.
func (l *Log) saveInMemory(u *Update) error {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	b, c := l.backlog, &l.contents
	hasSnapshot := u.Snapshot != nil && u.Snapshot.Index > c.snapshot.Index
	state := memoryState{u.State.Term, u.State.Vote, b.saved.lostTerm}
	if c.lastIndex > 0 || hasSnapshot || len(u.Entries) > 0 { // it may acknowledge something in this term
		state.lostTerm = max(state.lostTerm, state.term)
	}
	if state != b.saved {
		if err := l.writeMemoryState(state); err != nil {
			return err
		}
		b.saved = state
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if hasSnapshot {
		c.snapshot = *u.Snapshot
		c.setRange(c.snapshot.Index+1, c.snapshot.Index)
		b.truncate(0)
	}
	c.state = u.State
	c.state.Commit = max(c.state.Commit, c.snapshot.Index) // SaveSnapshot may have overtaken this update
	for i := range u.Entries {
		e := &u.Entries[i]
		if e.Index < c.firstIndex || e.Index > c.lastIndex+1 {
			return fmt.Errorf("raftlog: entry %d is saved in a log from %d to %d", e.Index, c.firstIndex, c.lastIndex)
		}
		if e.Index <= c.lastIndex {
			c.truncate(e.Index - 1)
			b.truncate(int(e.Index - c.firstIndex))
		}
		c.lastIndex = e.Index
		c.terms.Append(e.Index, e.Term)
		if e.Type() == raftmsg.EntryChange {
			c.changeIndexes = append(c.changeIndexes, e.Index)
		}
		b.append(e)
	}
	return nil
}

// trimInMemory is Trim.
func (l *Log) trimInMemory(index uint64) {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if c := &l.contents; min(index, c.lastIndex) >= c.firstIndex {
		first := min(index, c.lastIndex) + 1
		l.backlog.trim(int(first - c.firstIndex))
		c.setRange(first, c.lastIndex)
	}
}

// entriesInMemory is Entries.
func (l *Log) entriesInMemory(low, high, bytesMax uint64) (entries []raftmsg.Entry) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	c := &l.contents
	for index, size := low, uint64(0); index >= c.firstIndex && index < min(high, c.lastIndex+1); index++ {
		position := int(index - c.firstIndex)
		if size += uint64(l.backlog.size(position)); size > bytesMax && len(entries) > 0 {
			break
		}
		entries = append(entries, raftmsg.Entry{Term: c.terms.At(index), Index: index, Data: l.backlog.read(position)})
	}
	return entries
}

func (l *Log) writeMemoryState(s memoryState) error {
	return l.replaceFile(memoryStateName, fmt.Sprintf(memoryStateFormat, s.term, s.vote, s.lostTerm))
}

func (l *Log) removeAllButMemoryState() error {
	names, err := l.fs.List(l.dir)
	if err != nil {
		return err
	}
	return l.sweep(slices.DeleteFunc(names, func(name string) bool { return name == memoryStateName || name == votersName }))
}

// openAfterMemory is open. If the last process had the log in memory, it begins an empty one with
// the same term and vote, or with the term after the lost one.
func (l *Log) openAfterMemory(o *Options) error {
	text, err := l.readSmallFile(memoryStateName)
	if errors.Is(err, os.ErrNotExist) {
		return l.open(o)
	} else if err != nil {
		return err
	}
	var s memoryState
	if _, err := fmt.Fscanf(strings.NewReader(text), memoryStateFormat, &s.term, &s.vote, &s.lostTerm); err != nil {
		return fmt.Errorf("%w: %s says %q", ErrDamaged, filepath.Join(l.dir, memoryStateName), text)
	}
	if s.term > 0 && s.term <= s.lostTerm {
		s.term, s.vote = s.lostTerm+1, 0
	}
	if err := errors.Join(l.removeAllButMemoryState(), l.writeMarker(deferredSyncMarker{lostEntriesTerm: s.lostTerm})); err != nil {
		return err
	}
	if err := l.open(o); err != nil {
		return err
	}
	if err = errors.Join(l.Bootstrap(true), l.Save(Update{State: raftmsg.HardState{Term: s.term, Vote: s.vote}})); err == nil {
		err = l.sweep([]string{memoryStateName})
	}
	if err != nil {
		return errors.Join(err, l.active().close(), l.extent.close())
	}
	return nil
}
