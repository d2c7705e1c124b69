package core

import (
	"math"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/redoubt-db/redoubt/replica/internal/raftlog"
	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

const (
	mergedBytesMax     = 64 << 20 // a save of this size takes no further entries
	slowBytesPerSecond = 16 << 20 // what even a slow disk writes
)

// saveQueue holds what Raft needs on disk, in order. Everything that arrives during one save is
// merged into the next.
type saveQueue struct {
	list      []*save
	isSaving  bool          // the caller has taken list[0]
	stalledAt time.Duration // when that save counts as stalled
	bytes     uint64        // of the entries in list
	lastTook  time.Duration // by the last save that has ended

	state raftmsg.HardState // of the last save that has ended

	// changes has the indexes of the log's membership changes above state.Commit, ascending. No
	// member may act on such a change. If it did and this member then crashed, this one would
	// resume with the old membership, and might wait for the vote of a node that has left.
	changes        []uint64
	waitingAppends []raftmsg.Message // they would announce the commit of such a change
}

type save struct {
	raftlog.Update
	raftEntries []*pb.Entry // the same as Entries
	bytes       uint64
	times       taskTimes
	responses   []*pb.Message // to send, or to step, when it has ended
}

// commitLimit returns the last entry that may be applied, or announced as committed.
func (q *saveQueue) commitLimit() uint64 {
	if len(q.changes) == 0 {
		return math.MaxUint64
	}
	return q.changes[0] - 1
}

// open returns the last save if it can still grow, or nil.
func (q *saveQueue) open() *save {
	if n := len(q.list); n > 1 || n == 1 && !q.isSaving {
		return q.list[n-1]
	}
	return nil
}

// enqueueSave adds what a Ready needs on disk, and returns its entries. A commit index alone causes
// no save, unless it passes a membership change.
func (c *Core) enqueueSave(rd *raft.Ready, before raftmsg.HardState) []raftmsg.Entry {
	q := &c.saves
	entries := fromRaftEntries(rd.Entries)
	hasSnapshot := !raft.IsEmptySnap(rd.Snapshot)
	if hasSnapshot {
		c.truncated(rd.Snapshot.GetMetadata().GetIndex())
	}
	if len(entries) > 0 {
		c.appended(entries)
		c.buffers.adopt(entries, rd.Entries)
	}
	passesChange := slices.ContainsFunc(q.changes, func(index uint64) bool { return before.Commit < index && index <= c.state.Commit })
	if len(entries) == 0 && !hasSnapshot && !passesChange && before.Term == c.state.Term && before.Vote == c.state.Vote {
		return nil
	}
	s := q.open()
	if s == nil || s.bytes >= mergedBytesMax {
		s = &save{times: taskTimes{queuedAt: c.now}}
		q.list = append(q.list, s)
	}
	s.State = c.state
	q.bytes -= s.bytes
	if hasSnapshot {
		s.Snapshot = c.acceptSnapshot()
		s.Entries = nil
		s.raftEntries = nil
		s.bytes = 0
	}
	s.add(entries, rd.Entries)
	q.bytes += s.bytes
	return entries
}

// add appends entries to a save, in place of those that they replace.
func (s *save) add(entries []raftmsg.Entry, raftEntries []*pb.Entry) {
	if len(entries) == 0 {
		return
	}
	s.bytes += memoryOf(raftEntries)
	if len(s.Entries) == 0 {
		s.times.index = entries[0].Index
		s.Entries, s.raftEntries = slices.Clip(entries), slices.Clip(raftEntries)
		return
	}
	if keep := int(max(entries[0].Index, s.Entries[0].Index) - s.Entries[0].Index); keep < len(s.Entries) {
		s.bytes -= memoryOf(s.raftEntries[keep:])
		s.Entries, s.raftEntries = slices.Clip(s.Entries[:keep]), slices.Clip(s.raftEntries[:keep])
	}
	s.Entries, s.raftEntries = append(s.Entries, entries...), append(s.raftEntries, raftEntries...)
}

// truncated records that the log now ends at last.
func (c *Core) truncated(last uint64) {
	c.lastIndex, c.changeIndex = last, min(c.changeIndex, last)
	c.buffers.truncate(last)
	c.saves.changes = slices.DeleteFunc(c.saves.changes, func(index uint64) bool { return index > last })
	if c.election.removalIndex > last {
		c.election.removalIndex = 0
	}
}

// appended records new entries of the log.
func (c *Core) appended(entries []raftmsg.Entry) {
	c.truncated(entries[0].Index - 1)
	for i := range entries {
		e := &entries[i]
		c.lastIndex = e.Index
		if e.Type() != raftmsg.EntryChange {
			continue
		}
		c.hadPeers, c.saves.changes = true, append(c.saves.changes, e.Index)
		c.changeIndex = e.Index
		if c.isOwnRemoval(e) {
			c.election.removalIndex = e.Index
		}
	}
}

// afterSaves delivers messages when everything that is queued now has been saved.
func (c *Core) afterSaves(messages ...*pb.Message) {
	if n := len(c.saves.list); n > 0 {
		s := c.saves.list[n-1]
		s.responses = append(s.responses, messages...)
		return
	}
	c.deliver(messages)
}

func (c *Core) deliver(responses []*pb.Message) {
	for _, m := range responses {
		switch {
		case m.GetTo() != c.cfg.NodeID:
			c.send(fromRaft(m, c.cfg.NodeID))
		case m.GetType() == pb.MsgAppResp && c.isRemovingItself():
			c.election.withheldAck = m
		default:
			c.step(m)
		}
	}
}

// HasSave reports whether TakeSave would return an update.
func (c *Core) HasSave() bool { return len(c.saves.list) > 0 && !c.saves.isSaving }

// TakeSave returns the next update for the log. It returns false if there is none, or if Saved has
// not been called for the previous one.
func (c *Core) TakeSave(now time.Duration) (raftlog.Update, bool) {
	if !c.HasSave() {
		return raftlog.Update{}, false
	}
	q := &c.saves
	s := q.list[0]
	if len(q.list) == 1 {
		s.State = c.state // the log's last entry is in this save, so the newest commit index is valid for it
	}
	q.isSaving, q.stalledAt = true, now+c.cfg.ElectionTimeout+time.Duration(s.bytes*uint64(time.Second)/slowBytesPerSecond)
	s.times.startedAt = now
	return s.Update, true
}

// isSavingVote reports whether the term or the vote is not on disk yet.
func (c *Core) isSavingVote() bool {
	return c.saves.state.Term != c.state.Term || c.saves.state.Vote != c.state.Vote
}

// Saved reports that the log has saved the update from TakeSave.
func (c *Core) Saved(now time.Duration) {
	c.now = now
	q := &c.saves
	s := q.list[0]
	q.list = slices.Delete(q.list, 0, 1)
	q.isSaving, q.lastTook = false, now-s.times.startedAt
	q.bytes = q.bytes - s.bytes
	q.state = s.State
	q.changes = slices.DeleteFunc(q.changes, func(index uint64) bool { return index <= s.State.Commit })
	var snapshotIndex uint64
	if s.Snapshot != nil {
		snapshotIndex = s.Snapshot.Index
		c.storage.restore(s.Snapshot)
		c.applies.add(now, applyItem{snapshot: s.Snapshot})
	}
	c.storage.append(s.raftEntries)
	c.tracker.Saved(snapshotIndex, s.Entries)
	if c.guard.onSaved(c.storage.terms.At(c.storage.lastIndex)) {
		c.cfg.Logger.Info("This node has recovered from the crash of its machine")
	}
	waiting := q.waitingAppends
	q.waitingAppends = nil
	for _, m := range waiting {
		c.send(m)
	}
	c.deliver(s.responses)
	c.process()
}

// FinalState returns a state for the log to save when it is closed, after the last call of Saved.
func (c *Core) FinalState() raftmsg.HardState {
	if len(c.saves.list) == 0 {
		return c.state
	}
	return c.saves.state
}
