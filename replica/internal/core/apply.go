package core

import (
	"math"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// Apply is a task for the state machine: a snapshot to install, or commands to apply. It may have
// neither, if the committed entries were Raft's own.
type Apply struct {
	Snapshot *raftmsg.Snapshot
	Commands []raftmsg.Entry // valid until Applied is called
}

// applyQueue holds what is committed and saved, but not applied.
type applyQueue struct {
	waiting  []applyItem
	taken    int // the first items of waiting, which the caller is applying
	commands []raftmsg.Entry
	times    taskTimes // also while the caller is busy with something else, such as a sync of the machine
}

func (q *applyQueue) add(now time.Duration, it applyItem) {
	it.queuedAt = now
	if q.waiting = append(q.waiting, it); len(q.waiting) == 1 {
		q.startTiming(now)
	}
}

func (q *applyQueue) startTiming(now time.Duration) {
	q.times = taskTimes{}
	if len(q.waiting) > 0 && q.waiting[0].snapshot == nil {
		q.times = taskTimes{index: q.waiting[0].lastIndex(), queuedAt: q.waiting[0].queuedAt, startedAt: now}
	}
}

// applyItem has entries or a snapshot.
type applyItem struct {
	committed *pb.Message // entries, and the response that reports them as applied
	snapshot  *raftmsg.Snapshot
	queuedAt  time.Duration
}

func (it *applyItem) lastIndex() uint64 {
	if it.snapshot != nil {
		return it.snapshot.Index
	}
	return it.committed.Entries[len(it.committed.Entries)-1].GetIndex()
}

// HasApply reports whether TakeApply would return a task.
func (c *Core) HasApply() bool {
	q := &c.applies
	return q.taken == 0 && len(q.waiting) > 0 && q.waiting[0].lastIndex() <= c.saves.commitLimit()
}

// TakeApply returns the next task. It returns false if there is none, or if Applied has not been
// called for the previous one.
func (c *Core) TakeApply() (Apply, bool) {
	if !c.HasApply() {
		return Apply{}, false
	}
	q := &c.applies
	if snapshot := q.waiting[0].snapshot; snapshot != nil {
		q.taken = 1
		return Apply{Snapshot: snapshot}, true
	}
	for _, it := range q.waiting {
		if it.snapshot != nil || it.lastIndex() > c.saves.commitLimit() {
			break
		}
		q.taken++
		q.times.index, q.times.followersTook = it.lastIndex(), 0
		for _, raftEntry := range it.committed.Entries {
			if e := fromRaftEntry(raftEntry); e.Type() == raftmsg.EntryCommand && e.Index > c.machineIndex {
				q.commands = append(q.commands, e)
			}
		}
	}
	return Apply{Commands: q.commands}, true
}

// Applied reports that the machine has done the task from TakeApply. Membership changes take effect
// here, so the membership always belongs to the machine's state.
func (c *Core) Applied(now time.Duration) {
	c.now = now
	q := &c.applies
	for _, it := range q.waiting[:q.taken] {
		if s := it.snapshot; s != nil {
			c.appliedIndex = s.Index
			c.appliedTerm = s.Term
			c.machineIndex = max(c.machineIndex, s.MachineIndex)
			c.setMembers(s.Members)
			continue
		}
		for _, e := range it.committed.Entries {
			c.appliedEntry(fromRaftEntry(e))
		}
		c.deliver(it.committed.Responses)
	}
	clear(q.commands)
	q.waiting = slices.Delete(q.waiting, 0, q.taken)
	q.taken = 0
	q.startTiming(now)
	q.commands = q.commands[:0]
	c.storage.evict(c.appliedIndex, c.indexOnAllPeers())
	c.tracker.Applied(c.appliedIndex, &c.members)
	c.finishReads()
	c.process()
	if c.campaignIfAsked() {
		c.process()
	}
	c.releaseBuffers()
}

func (c *Core) appliedEntry(e raftmsg.Entry) {
	c.appliedIndex, c.appliedTerm = e.Index, e.Term
	switch e.Type() {
	case raftmsg.EntryCommand:
		c.machineIndex = max(c.machineIndex, e.Index)
	case raftmsg.EntryChange:
		change, members := changeOf(&e), c.members
		if !members.Apply(change, e.Index) {
			c.rejectedChange(e.Index)
			break
		}
		c.setMembers(members)
		if e.Index > c.restoring.index { // otherwise the library has the snapshot's membership already
			c.node.ApplyConfChange(toRaftChange(change))
		}
	}
	c.finishProposal(e.Key())
}

// indexOnAllPeers returns the last entry that this member will not have to send again.
func (c *Core) indexOnAllPeers() uint64 {
	index := uint64(math.MaxUint64)
	if c.isLeader() {
		for _, p := range c.peers {
			index = min(index, p.matchIndex)
		}
	}
	return index
}
