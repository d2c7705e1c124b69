package core

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/redoubt-db/redoubt/replica/internal/raftlog"
	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
	"github.com/redoubt-db/redoubt/replica/internal/readindex"
)

// Limits of the library. A single entry may exceed each of them. See also uncountedBytesMax.
const (
	messageBytesMax  = 1 << 20 // of the entries in a message
	inFlightBytesMax = 8 << 20 // sent to one member and not acknowledged; they may have to be read from disk at once
	inFlightMax      = 1024    // likewise, in messages
	applyBytesMax    = 4 << 20 // handed out and not applied

	// uncommittedBytesMax is where a leader refuses proposals. Each member has at most two batches
	// in flight, so only the largest requests of several members get there.
	uncommittedBytesMax = 1 << 30
)

// Log is the part of a raftlog.Log that a Core reads.
type Log interface {
	Summary() raftlog.Summary
	Entries(low, high, bytesMax uint64) ([]raftmsg.Entry, error)
}

// FirstUpdate returns the content of the log of a node that forms a group.
func FirstUpdate(node uint64) raftlog.Update {
	change := raftmsg.Change{Kind: raftmsg.AddVoter, Node: node, Initial: true}
	return raftlog.Update{
		State:   raftmsg.HardState{Term: 1, Commit: 1},
		Entries: []raftmsg.Entry{{Term: 1, Index: 1, Data: raftmsg.EntryData(raftmsg.EntryChange, 0, 0, change.Encode())}},
	}
}

// MembershipAt returns the membership after an entry, or that of the log's snapshot if it is later.
func MembershipAt(log Log, index uint64) (raftmsg.Membership, error) {
	s := log.Summary()
	members := s.Snapshot.Members
	for _, at := range s.ChangeIndexes {
		if at <= s.Snapshot.Index || at > index {
			continue
		}
		entries, err := log.Entries(at, at+1, math.MaxUint64)
		if err != nil {
			return members, err
		}
		if len(entries) != 1 || !entries[0].Valid() {
			return members, fmt.Errorf("%w: entry %d is not a membership change", raftlog.ErrDamaged, at)
		}
		members.Apply(changeOf(&entries[0]), at)
	}
	return members, nil
}

// New resumes a member from its log. The machine must have the state of the log's snapshot, or a
// later one.
//
// Raft gets only the entries after the snapshot. A state that was restored or imported has data
// that no entry produced, so a member that lacks the snapshot must not get the log instead.
func New(now time.Duration, cfg Config) (*Core, error) {
	s := cfg.Log.Summary()
	if s.FirstIndex > s.Snapshot.Index+1 || s.LastIndex < max(s.Snapshot.Index, s.State.Commit) {
		return nil, fmt.Errorf("%w: there is a snapshot of index %d, a commit index of %d, and entries from %d to %d",
			raftlog.ErrDamaged, s.Snapshot.Index, s.State.Commit, s.FirstIndex, s.LastIndex)
	}
	c := &Core{
		cfg: cfg, now: now, rand: rand.New(rand.NewPCG(cfg.Seed, cfg.NodeID)), pollAt: Never,
		state: s.State, lastIndex: s.LastIndex, appliedIndex: s.Snapshot.Index, machineIndex: cfg.MachineIndex,
	}
	// The commit index is saved lazily, so the machine may be ahead of it. If the machine is ahead
	// of the whole log, the log was cut, and its last entries may not be the committed ones.
	if cfg.MachineIndex <= s.LastIndex {
		c.appliedIndex = max(c.appliedIndex, cfg.MachineIndex)
	}
	c.state.Commit = max(c.state.Commit, c.appliedIndex)
	members, err := MembershipAt(cfg.Log, c.appliedIndex)
	if err != nil {
		return nil, err
	}
	c.setMembers(members)
	c.storage = newStorage(&cfg, &s, c.state, &members)
	c.storage.appliedIndex = c.appliedIndex
	c.appliedTerm, c.leader.Term = c.storage.terms.At(c.appliedIndex), c.state.Term
	c.saves.state = c.state
	c.saves.changes = slices.DeleteFunc(s.ChangeIndexes, func(index uint64) bool { return index <= c.state.Commit })
	c.election.removalIndex, err = c.findOwnRemoval(c.saves.changes)
	if err != nil {
		return nil, err
	}
	c.election.replayEnd = s.LastIndex
	c.reads.processID = c.rand.Uint64() | 1
	c.guard = newLostEntriesGuard(&cfg, &c.members, c.storage.terms.At(s.LastIndex))
	c.startTracker()
	if c.node, err = raft.NewRawNode(c.raftConfig()); err != nil {
		return nil, err
	}
	c.restartElectionTimer()
	c.campaignIfAsked()
	c.process()
	return c, nil
}

func (c *Core) startTracker() {
	cfg := &c.cfg
	c.tracker = readindex.New(readindex.Options{
		SelfID: cfg.NodeID, ProcessID: c.reads.processID, HeartbeatInterval: cfg.HeartbeatInterval, ElectionTimeout: cfg.ElectionTimeout,
		InheritedPromiseMax: cfg.InheritedPromiseMax, LastIndex: c.lastIndex, AppliedIndex: c.appliedIndex,
		Now: cfg.LeaseClock, Footprint: cfg.Footprint,
		Send:              c.emit,
		Finish:            func(done func(error)) { c.finish(done, nil) },
		FallbackReadIndex: c.readThroughRaft,
		RequestPoll:       func() { c.pollAt = c.now + readindex.PollInterval },
	})
	c.tracker.Stepped(c.state, 0, nil)
}

func (c *Core) raftConfig() *raft.Config {
	cfg := &c.cfg
	return &raft.Config{
		ID: cfg.NodeID, Storage: &c.storage, Applied: c.appliedIndex, Logger: raftLogger{cfg.Logger, cfg.Fatal},
		HeartbeatTick: 1, ElectionTick: max(2, int(cfg.ElectionTimeout/cfg.HeartbeatInterval)),
		AsyncStorageWrites: true, PreVote: true, CheckQuorum: true, StepDownOnRemoval: true,
		MaxSizePerMsg: messageBytesMax, MaxInflightBytes: inFlightBytesMax, MaxInflightMsgs: inFlightMax,
		MaxCommittedSizePerReady: applyBytesMax, MaxUncommittedEntriesSize: uncommittedBytesMax,
	}
}

func confState(m *raftmsg.Membership) *pb.ConfState {
	return &pb.ConfState{Voters: slices.Clone(m.Voters), Learners: slices.Clone(m.Learners)}
}
