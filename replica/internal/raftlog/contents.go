package raftlog

import (
	"fmt"
	"slices"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// contents is the in-memory index of the log: everything that its records say, except the entries'
// data.
type contents struct {
	encodedBootstrap   []byte // nil if it was never saved
	encodedSnapshot    []byte // of the newest one; nil if there is none
	snapshot           raftmsg.Snapshot
	hasUnsavedSnapshot bool // no record has it yet

	savedState raftmsg.HardState // what is on disk
	state      raftmsg.HardState // the newest; a higher commit index may wait for the next record

	// The live entries are those from firstIndex to lastIndex; none if lastIndex is below
	// firstIndex.
	firstIndex, lastIndex uint64
	entrySpans            []entrySpan // where they are stored, ascending and without a gap
	droppedUpToIndex      uint64      // entries up to here lie in segments that were dropped
	hasUnsavedTrim        bool        // firstIndex moved, and no record says so yet

	terms         raftmsg.Terms // of the live entries
	changeIndexes []uint64      // of the live membership changes, ascending
}

// entrySpan is a run of entries in one segment: entryOffsets[i] is the offset of the entry with
// index firstIndex+i.
type entrySpan struct {
	segment      *segment
	firstIndex   uint64
	entryOffsets []uint32
}

func (s entrySpan) last() uint64 { return s.firstIndex + uint64(len(s.entryOffsets)) - 1 }

// clone returns a copy that shares nothing that changes.
func (c *contents) clone() contents {
	copied := *c
	copied.terms = slices.Clone(c.terms)
	copied.changeIndexes = slices.Clone(c.changeIndexes)
	copied.entrySpans = slices.Clone(c.entrySpans)
	for i := range copied.entrySpans {
		copied.entrySpans[i].entryOffsets = slices.Clone(copied.entrySpans[i].entryOffsets)
	}
	return copied
}

// append records where an entry is stored. It replaces the log from its index on.
func (c *contents) append(seg *segment, offset uint32, e entryHeader) error {
	if e.index < c.firstIndex || e.index > c.lastIndex+1 || e.index == 0 {
		return fmt.Errorf("raftlog: entry %d is saved in a log from %d to %d", e.index, c.firstIndex, c.lastIndex)
	}
	if e.index <= c.lastIndex {
		c.truncate(e.index - 1)
	}
	if n := len(c.entrySpans); n == 0 || c.entrySpans[n-1].segment != seg {
		c.entrySpans = append(c.entrySpans, entrySpan{segment: seg, firstIndex: e.index})
	}
	s := &c.entrySpans[len(c.entrySpans)-1]
	s.entryOffsets = append(s.entryOffsets, offset)
	c.lastIndex = e.index
	c.terms.Append(e.index, e.term)
	if e.kind == raftmsg.EntryChange {
		c.changeIndexes = append(c.changeIndexes, e.index)
	}
	return nil
}

// truncate makes last the last index.
func (c *contents) truncate(last uint64) {
	for n := len(c.entrySpans); n > 0 && c.entrySpans[n-1].last() > last; n-- {
		s := &c.entrySpans[n-1]
		if s.firstIndex <= last {
			s.entryOffsets = s.entryOffsets[:last-s.firstIndex+1]
			break
		}
		c.entrySpans = c.entrySpans[:n-1]
	}
	c.lastIndex, c.droppedUpToIndex = last, min(c.droppedUpToIndex, last)
	c.terms.Truncate(last)
	c.changeIndexes = slices.DeleteFunc(c.changeIndexes, func(i uint64) bool { return i > last })
}

// setRange makes first and last the bounds of the log. Entries in that range that are not stored
// are marked as missing.
func (c *contents) setRange(first, last uint64) {
	switch {
	case last < c.lastIndex:
		c.truncate(last)
	case last > c.lastIndex:
		c.entrySpans = nil
		c.lastIndex = last
		c.droppedUpToIndex = last
	}
	c.firstIndex = first
	keep := 0
	for keep < len(c.entrySpans) && c.entrySpans[keep].last() < first {
		keep++
	}
	c.entrySpans = slices.Delete(c.entrySpans, 0, keep)
	if c.terms.Trim(first); first > last {
		c.terms = nil
	}
	c.changeIndexes = slices.DeleteFunc(c.changeIndexes, func(i uint64) bool { return i < first })
}

// hasMissing reports whether some live entries are not in any segment.
func (c *contents) hasMissing() bool {
	return c.firstIndex <= c.lastIndex && c.droppedUpToIndex >= c.firstIndex
}

// oldest returns the first segment that holds a live entry, nil if none does.
func (c *contents) oldest() *segment {
	if c.firstIndex > c.lastIndex || len(c.entrySpans) == 0 {
		return nil
	}
	return c.entrySpans[0].segment
}

// nextChange returns the index of the first membership change above the saved commit index.
func (c *contents) nextChange() (index uint64, found bool) {
	i, _ := slices.BinarySearch(c.changeIndexes, c.savedState.Commit+1)
	if i == len(c.changeIndexes) {
		return 0, false
	}
	return c.changeIndexes[i], true
}

// keepsVote reports whether a state differs from the saved one at most in its commit index.
func (c *contents) keepsVote(s raftmsg.HardState) bool {
	return s.Term == c.savedState.Term && s.Vote == c.savedState.Vote
}

// canWait reports whether an update need not be on disk before the next message: at most it
// advances the commit index, and not past a membership change.
//
// Raft recovers the commit index after a restart (Ongaro's thesis, section 3.8). But the membership
// is determined by the entries that are known to be committed, and a node whose membership is two
// changes old may consider itself a quorum.
func (c *contents) canWait(u *Update) bool {
	change, found := c.nextChange()
	return len(u.Entries) == 0 && u.Snapshot == nil && c.keepsVote(u.State) && (!found || change > u.State.Commit)
}

// onlyEntries reports whether an update holds only entries, and none that changes the term or the
// members.
func (c *contents) onlyEntries(u *Update) bool {
	return len(u.Entries) > 0 && u.Snapshot == nil && c.keepsVote(u.State) &&
		!slices.ContainsFunc(u.Entries, func(e raftmsg.Entry) bool { return e.Type() == raftmsg.EntryChange })
}
