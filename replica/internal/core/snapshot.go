package core

import (
	"cmp"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// snapshotTransfer is the state of a snapshot for one member.
type snapshotTransfer struct {
	requestedAt time.Duration // while it waits for other transfers; otherwise 0
	active      bool          // from its start until Raft has the report
	reportAt    time.Duration // 0 until the transfer has ended
	status      raft.SnapshotStatus
	sentBytes   int64
	rate        transferRate
}

// SnapshotOutcome says how a transfer has ended.
type SnapshotOutcome uint8

// The outcomes.
const (
	SnapshotDelivered SnapshotOutcome = iota + 1 // the receiver has confirmed it
	SnapshotPostponed                            // nothing was sent
	SnapshotFailed                               // it broke off, or was not confirmed
)

func (t *snapshotTransfer) deadline() time.Duration {
	if t.reportAt == 0 {
		return Never
	}
	return t.reportAt
}

// restoreState is about the snapshots that this member receives.
type restoreState struct {
	offered *raftmsg.Snapshot // while Raft decides on it
	index   uint64            // of the last one that Raft has accepted
}

// AppliedSnapshot describes the machine's state. Call it only between two tasks of TakeApply. It
// returns false if no entry of the log corresponds to that state.
func (c *Core) AppliedSnapshot() (raftmsg.Snapshot, bool) {
	s := raftmsg.Snapshot{Index: c.appliedIndex, Term: c.appliedTerm, MachineIndex: c.machineIndex, Members: c.members}
	return s, s.Index > 0 && s.MachineIndex <= s.Index
}

// Trim makes Raft forget the entries up to an applied one. Afterwards the log may remove them.
func (c *Core) Trim(index uint64) { c.storage.trim(min(index, c.appliedIndex)) }

// requestSnapshot asks for a transfer, unless one is under way. Its report then serves for both.
func (c *Core) requestSnapshot(to uint64) {
	if p := c.peer(to); p != nil && !p.snapshot.active {
		p.snapshot.requestedAt = cmp.Or(p.snapshot.requestedAt, c.now)
		c.startSnapshots()
	}
}

// startSnapshots starts the transfers that need not wait any longer, the oldest request first. The
// leader also calls it with each heartbeat.
func (c *Core) startSnapshots() {
	for _, p := range c.peers {
		if p.snapshot.active {
			p.snapshot.rate.update(c.now, snapshotWindowTimeouts*c.cfg.ElectionTimeout)
		}
	}
	for {
		var next *peer
		for _, p := range c.peers {
			if at := p.snapshot.requestedAt; at != 0 && (next == nil || at < next.snapshot.requestedAt) && c.maySendSnapshot(p) {
				next = p
			}
		}
		if next == nil {
			return
		}
		next.snapshot = snapshotTransfer{active: true, rate: newTransferRate(c.now)}
		next.snapshotBackoff.onStart()
		c.Out.SnapshotsFor = append(c.Out.SnapshotsFor, next.id)
	}
}

// SnapshotSent must be called once for each member in Output.SnapshotsFor.
//
// Raft learns of the outcome an election timeout later. That is the pause before another attempt.
// After a success the member's acknowledgement usually comes first, and resumes replication.
// Without the pause Raft might probe a member that has not saved the snapshot yet, and send another
// one.
func (c *Core) SnapshotSent(now time.Duration, to uint64, outcome SnapshotOutcome) {
	c.now = now
	if p := c.peer(to); p != nil {
		p.snapshot.reportAt, p.snapshot.status = now+c.cfg.ElectionTimeout, raft.SnapshotFailure
		switch outcome {
		case SnapshotDelivered:
			p.snapshot.status, p.snapshotBackoff = raft.SnapshotFinish, snapshotBackoff{}
		case SnapshotFailed:
			p.snapshotBackoff.onFailure(now, c.cfg.ElectionTimeout, p.snapshot.sentBytes)
		}
	}
}

func (c *Core) reportSnapshot(p *peer) {
	c.node.ReportSnapshot(p.id, p.snapshot.status)
	p.snapshot = snapshotTransfer{}
}

// AcceptsSnapshotFrom reports whether a node is the leader of this term, even if it has been silent
// for a while. A snapshot does not name its sender's term, so that of any other node could not be
// stepped.
func (c *Core) AcceptsSnapshotFrom(node uint64) bool {
	return node != 0 && node == c.termLeaderID && !c.isLeader() && !c.closed
}

// ReceiveSnapshot offers Raft a snapshot whose file is on disk, and reports whether Raft needs it.
// If so, it is saved and then returned by TakeApply.
func (c *Core) ReceiveSnapshot(now time.Duration, from uint64, s raftmsg.Snapshot) (needed bool) {
	c.now = now
	if !c.AcceptsSnapshotFrom(from) || s.Term > c.state.Term {
		return false
	}
	c.restartElectionTimer()
	c.restoring.offered, c.lastAck = &s, acknowledgement{}
	c.step(&pb.Message{
		Type: pb.MsgSnap.Enum(), From: &from, Term: new(c.state.Term),
		Snapshot: &pb.Snapshot{Metadata: &pb.SnapshotMetadata{Index: new(s.Index), Term: new(s.Term), ConfState: confState(&s.Members)}},
	})
	c.process()
	needed, c.restoring.offered = c.restoring.offered == nil, nil
	return needed
}

// acceptSnapshot returns the snapshot that Raft has decided to restore.
func (c *Core) acceptSnapshot() *raftmsg.Snapshot {
	s := c.restoring.offered
	c.restoring, c.election.removalIndex = restoreState{index: s.Index}, 0
	return s
}
