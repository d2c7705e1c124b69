package raftlog

import (
	"fmt"
	"slices"

	"github.com/lni/dragonboat/v4/raftio"
	pb "github.com/lni/dragonboat/v4/raftpb"
)

// replicaLog is what the log holds of one replica.
type replicaLog struct {
	id raftio.NodeInfo

	encodedBootstrap []byte // encoded; nil if it was never saved
	encodedSnapshot  []byte // of the newest one; nil if there is none
	snapshotIndex    uint64

	savedHardState   pb.State // what is on disk
	unsavedHardState pb.State // a newer state that waits for the next record; empty if there is none

	// The live entries are those from firstIndex to lastIndex; none if lastIndex is below
	// firstIndex.
	firstIndex, lastIndex uint64
	entrySpans            []entrySpan // where they are stored, ascending and without a gap
	droppedUpToIndex      uint64      // entries up to here lie in segments that were dropped
	hasUnsavedTrim        bool        // firstIndex moved, and no record says so yet

	configChangeIndexes []uint64 // indexes of changes of the membership above savedHardState.Commit, ascending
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
func (g *replicaLog) clone() *replicaLog {
	c := *g
	c.configChangeIndexes = slices.Clone(g.configChangeIndexes)
	c.entrySpans = slices.Clone(g.entrySpans)
	for i := range c.entrySpans {
		c.entrySpans[i].entryOffsets = slices.Clone(c.entrySpans[i].entryOffsets)
	}
	return &c
}

// newest is the newest state that the log was given.
func (g *replicaLog) newest() pb.State {
	if !pb.IsEmptyState(g.unsavedHardState) {
		return g.unsavedHardState
	}
	return g.savedHardState
}

// append records where an entry is stored. It replaces the log from its index on.
func (g *replicaLog) append(seg *segment, index uint64, offset uint32, typ pb.EntryType) error {
	if index < g.firstIndex || index > g.lastIndex+1 || index == 0 {
		return fmt.Errorf("raftlog: entry %d is saved in a log from %d to %d", index, g.firstIndex, g.lastIndex)
	}
	if index <= g.lastIndex {
		g.truncate(index - 1)
	}
	if n := len(g.entrySpans); n == 0 || g.entrySpans[n-1].segment != seg {
		g.entrySpans = append(g.entrySpans, entrySpan{segment: seg, firstIndex: index})
	}
	s := &g.entrySpans[len(g.entrySpans)-1]
	s.entryOffsets = append(s.entryOffsets, offset)
	g.lastIndex = index
	if typ == pb.ConfigChangeEntry && index > g.savedHardState.Commit {
		g.configChangeIndexes = append(g.configChangeIndexes, index)
	}
	return nil
}

// truncate makes last the last index.
func (g *replicaLog) truncate(last uint64) {
	for n := len(g.entrySpans); n > 0 && g.entrySpans[n-1].last() > last; n-- {
		s := &g.entrySpans[n-1]
		if s.firstIndex <= last {
			s.entryOffsets = s.entryOffsets[:last-s.firstIndex+1]
			break
		}
		g.entrySpans = g.entrySpans[:n-1]
	}
	g.lastIndex, g.droppedUpToIndex = last, min(g.droppedUpToIndex, last)
	g.configChangeIndexes = slices.DeleteFunc(g.configChangeIndexes, func(i uint64) bool { return i > last })
}

// setRange makes first and last the bounds of the log. Entries in that range that are not stored
// are marked as missing.
func (g *replicaLog) setRange(first, last uint64) {
	switch {
	case last < g.lastIndex:
		g.truncate(last)
	case last > g.lastIndex:
		g.entrySpans, g.lastIndex, g.droppedUpToIndex = nil, last, last
	}
	g.firstIndex = first
	keep := 0
	for keep < len(g.entrySpans) && g.entrySpans[keep].last() < first {
		keep++
	}
	g.entrySpans = slices.Delete(g.entrySpans, 0, keep)
	g.configChangeIndexes = slices.DeleteFunc(g.configChangeIndexes, func(i uint64) bool { return i < first })
}

// setSaved records the state that is on disk, which is the newest.
func (g *replicaLog) setSaved(s pb.State) {
	g.savedHardState, g.unsavedHardState = s, pb.State{}
	g.configChangeIndexes = slices.DeleteFunc(g.configChangeIndexes, func(i uint64) bool { return i <= s.Commit })
}

// hasMissing reports whether some live entries are not in any segment.
func (g *replicaLog) hasMissing() bool {
	return g.firstIndex <= g.lastIndex && g.droppedUpToIndex >= g.firstIndex
}

// oldest returns the first segment that holds a live entry, nil if none does.
func (g *replicaLog) oldest() *segment {
	if g.firstIndex > g.lastIndex || len(g.entrySpans) == 0 {
		return nil
	}
	return g.entrySpans[0].segment
}

// canDefer reports whether an update need not be on disk before the next message: at most it
// advances the commit index, and not past a membership change.
//
// Raft recovers the commit index after a restart (Ongaro's thesis, section 3.8). But the membership
// is determined by the entries that are known to be committed, and a node whose membership is two
// changes old may consider itself a quorum.
func (g *replicaLog) canDefer(u *pb.Update) bool {
	switch {
	case len(u.EntriesToSave) > 0 || !pb.IsEmptySnapshot(u.Snapshot):
		return false
	case pb.IsEmptyState(u.State) || pb.IsStateEqual(u.State, g.savedHardState):
		return true
	case pb.IsEmptyState(g.savedHardState) || u.State.Term != g.savedHardState.Term || u.State.Vote != g.savedHardState.Vote:
		return false
	}
	return len(g.configChangeIndexes) == 0 || g.configChangeIndexes[0] > u.State.Commit
}

// onlyEntries reports whether an update holds only entries, and none that changes the term or the
// members.
func (g *replicaLog) onlyEntries(u *pb.Update) bool {
	if len(u.EntriesToSave) == 0 || !pb.IsEmptySnapshot(u.Snapshot) {
		return false
	}
	if !pb.IsEmptyState(u.State) && (u.State.Term != g.savedHardState.Term || u.State.Vote != g.savedHardState.Vote) {
		return false
	}
	for i := range u.EntriesToSave {
		if u.EntriesToSave[i].Type == pb.ConfigChangeEntry {
			return false
		}
	}
	return true
}
