package core

import (
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/redoubt-db/redoubt/internal/nodeid"
	"github.com/redoubt-db/redoubt/replica/internal/raftlog"
	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// probeBytesMax is the size above which a probe is sent without its entries. Raft repeats a probe
// at each heartbeat until it is answered, which would fill a slow link with copies.
const probeBytesMax = 4 << 10

// Receive handles messages from other nodes. It may change the slice, and takes over the
// references to buffers.
func (c *Core) Receive(now time.Duration, messages []raftmsg.Message) {
	c.now = now
	if c.closed {
		return
	}
	messages = slices.DeleteFunc(messages, func(m raftmsg.Message) bool { return !c.isWellFormed(&m) })
	hasProposal := false
	for i := range messages {
		m := &messages[i]
		c.checkDivergence(m)
		hasProposal = hasProposal || m.Type == raftmsg.Propose
		// The answer to a probe must not overtake a proposal. Its sender probes again.
		if !hasProposal || m.Type != raftmsg.Ping || m.Hint != raftmsg.LinkProbe {
			c.observe(m)
		}
	}
	messages = c.tracker.Received(messages)
	for i := range messages {
		c.receive(&messages[i])
		c.process() // the checks of the next message need Raft's state
	}
	c.transferIfReady()
	c.process()
}

// isWellFormed refuses what no member sends, since the library would panic.
func (c *Core) isWellFormed(m *raftmsg.Message) bool {
	if !raftmsg.ValidNode(m.From) || m.From == c.cfg.NodeID || m.To != c.cfg.NodeID {
		return false
	}
	switch m.Type {
	case raftmsg.Ping, raftmsg.ReadIndex:
		return true
	case raftmsg.Transfer:
		return raftmsg.ValidNode(m.Hint)
	case raftmsg.Propose:
		return len(m.Entries) > 0 && !slices.ContainsFunc(m.Entries, func(e raftmsg.Entry) bool { return !e.Valid() })
	case raftmsg.Append:
		term := m.LogTerm
		for i := range m.Entries {
			e := &m.Entries[i]
			if e.Index != m.Index+1+uint64(i) || e.Term < max(term, 1) || e.Term > m.Term || !e.Valid() {
				return false
			}
			term = e.Term
		}
		return m.Term != 0 && (m.Index == 0) == (m.LogTerm == 0)
	case raftmsg.AppendResp:
		if m.Term == c.state.Term && c.isLeader() && m.Index > c.lastIndex {
			c.notifyAhead(m)
			return false
		}
	case raftmsg.HeartbeatResp:
		if m.Term == c.state.Term && m.Hint > c.reads.lastHeartbeatHint {
			return false
		}
	}
	return m.Term != 0
}

// observe records what a message shows about its sender, before the tracker lowers
// acknowledgements.
func (c *Core) observe(m *raftmsg.Message) {
	p := c.peer(m.From)
	if p == nil {
		return
	}
	p.contactAt = c.now
	c.endAbsence(p)
	switch {
	case m.Type == raftmsg.Ping && m.Hint == raftmsg.Goodbye:
		p.hasSaidGoodbye, p.healthyAt = true, 0
	case m.Type == raftmsg.Ping && m.Hint == raftmsg.Absent:
		c.finishRefused(AbsenceError{Token: Token(m.Index), Ago: time.Duration(m.Commit)})
	case m.Type == raftmsg.Ping:
		c.receiveLinkMessage(p, m)
	case m.Term != c.state.Term:
	case m.Type == raftmsg.AppendResp && !m.Reject && m.Index > p.matchIndex:
		p.matchIndex, p.droppedAt = m.Index, 0
	case m.Type == raftmsg.HeartbeatResp && m.Recovering:
		p.healthyAt = 0
	case m.Type == raftmsg.HeartbeatResp:
		p.report, p.hasSaidGoodbye = m.Report, false
		if p.healthyAt = c.now; m.Commit > p.appliedIndex {
			p.appliedIndex, p.appliedAt = m.Commit, c.now
		}
	}
}

func (c *Core) receive(m *raftmsg.Message) {
	switch m.Type {
	case raftmsg.Append, raftmsg.Heartbeat:
		c.receiveFromLeader(m)
	case raftmsg.Propose:
		switch {
		case !c.admitsProposal(m):
		case c.isLeader() && nodeid.IsLocal(m.From):
			c.localProposals.add(m)
		default:
			c.receiveProposal(m)
		}
	case raftmsg.HeartbeatResp:
		if c.isHeartbeatRespNeeded(m) {
			c.onHeartbeatAnswered(m)
			c.step(toRaft(m))
		}
	case raftmsg.StaleTerm:
		if m.Term > c.state.Term && !c.renewTermForRecovery(m) {
			c.step(toRaft(m))
		}
	case raftmsg.PreVote, raftmsg.Vote:
		if m.AcceptsLoss && m.Term >= c.state.Term {
			c.reportLoss(m.Term)
		}
		// The answer to a pre-vote would leave together with the vote, and depose its winner.
		if c.guard.onVoteRequest(m) && (m.Type == raftmsg.Vote || !c.isSavingVote()) {
			c.step(toRaft(m))
		}
	case raftmsg.PreVoteResp, raftmsg.VoteResp:
		c.onVoteAnswered(m)
		votes := c.guard.onVoteResponse(c.now, *m)
		c.reportLoss(c.guard.lossyTerm)
		for _, vote := range votes {
			c.step(toRaft(&vote))
		}
		c.warnIfStopped()
	case raftmsg.TimeoutNow:
		if m.Term == c.state.Term && m.From == c.leader.ID {
			c.election.takeOver, c.election.takeOverUntil = c.leader, c.now+c.cfg.ElectionTimeout
			c.campaignIfAsked()
		}
	case raftmsg.Transfer:
		if m.Reject {
			m.Hint = AnyVoter
		}
		if !m.Reject || c.isLeader() && m.Term == c.state.Term {
			c.requestTransfer(transferRequest{m.Hint, planned, "another member has asked for it"})
		}
	default:
		if converted := toRaft(m); converted != nil {
			c.step(converted)
		}
	}
}

func (c *Core) receiveFromLeader(m *raftmsg.Message) {
	if m.Term < c.state.Term {
		c.step(toRaft(m)) // Raft answers with its term
		return
	}
	c.restartElectionTimer()
	if m.Type == raftmsg.Append {
		if !c.isBacklogFull() {
			c.stepAppend(m)
		}
		return
	}
	if m.Commit > c.lastIndex {
		c.cfg.Fatal(fmt.Sprintf("%v: it ends at entry %d, but this member has acknowledged entry %d to the leader: its data "+
			"directory is an older copy, or its disk has lost synced writes", raftlog.ErrDamaged, c.lastIndex, m.Commit))
	}
	c.lastAck = acknowledgement{}
	c.step(toRaft(m))
	c.process() // a new term ends the previous permission
	c.permitDeferring(m.MayDefer)
}

// isBacklogFull reports whether this follower has no memory for more entries, because its disk or
// its machine is slower than the group. It then ignores them, and the leader sends them again
// later. A member that has nothing to do accepts them, since its uncommitted entries may need the
// next one in order to be committed or replaced.
func (c *Core) isBacklogFull() bool {
	return c.storage.cacheBytes+c.saves.bytes >= c.cfg.UnappliedBytesMax && (c.saves.bytes > 0 || c.appliedIndex < c.state.Commit)
}

// isHeartbeatRespNeeded drops responses that closely follow another one, unless they confirm a
// read. A member that was paused answers hundreds of heartbeats at once, and Raft may send it a
// probe for each.
func (c *Core) isHeartbeatRespNeeded(m *raftmsg.Message) bool {
	p := c.peer(m.From)
	if p == nil {
		return false
	}
	if m.Hint == 0 && m.Term == c.state.Term && c.now-p.heartbeatRespAt < c.cfg.HeartbeatInterval/4 {
		return false
	}
	p.heartbeatRespAt = c.now
	return true
}

// sendFromRaft sends a message of the library to another member, now or when that is safe.
func (c *Core) sendFromRaft(m *pb.Message) {
	switch m.GetType() {
	case pb.MsgSnap:
		c.requestSnapshot(m.GetTo())
	case pb.MsgVote:
		// The votes of others are enough to elect a candidate. If it had not saved its term by
		// then, it could win that term again after a crash, with other entries.
		c.afterSaves(m)
	case pb.MsgHeartbeat:
		c.sendHeartbeat(m)
	default:
		converted := fromRaft(m, c.cfg.NodeID)
		c.buffers.attach(&converted)
		c.send(converted)
	}
}

// acknowledgement is the content of a successful AppendResp.
type acknowledgement struct{ term, index uint64 }

func (c *Core) send(m raftmsg.Message) {
	switch m.Type {
	case raftmsg.Append, raftmsg.Heartbeat:
		if !c.prepareLeaderMessage(&m) {
			return
		}
		c.describeLeadership(&m)
	case raftmsg.HeartbeatResp:
		if c.isSilent() {
			return
		}
		m.Commit, m.Recovering = c.appliedIndex, c.isDiskStalled()
		m.Report = c.cfg.Report()
	case raftmsg.Propose:
		m.Hint = uint64(c.absence.sending)
		m.LogTerm = c.state.Term
	case raftmsg.Vote:
		c.onVoteRequested(&m)
	case raftmsg.AppendResp:
		// The answer to a commit notice repeats the last acknowledgement. The leader needs that
		// only if the first one was lost, and then it asks again after a heartbeat.
		ack := acknowledgement{m.Term, m.Index}
		if m.Reject {
			ack = acknowledgement{}
		} else if ack == c.lastAck {
			return
		}
		c.lastAck = ack
	case raftmsg.VoteResp:
		if !m.Reject {
			c.restartElectionTimer()
		}
	case raftmsg.ReadIndexResp:
		m.Index = c.raiseReadIndex(m.Index)
	}
	c.guard.beforeSend(&m)
	if c.tracker.Sending(&m) {
		c.emit(m)
	}
}

// prepareLeaderMessage reports whether an Append or a Heartbeat may leave now.
func (c *Core) prepareLeaderMessage(m *raftmsg.Message) bool {
	switch limit := c.saves.commitLimit(); {
	case c.isSilent():
		return false
	case m.Type == raftmsg.Heartbeat:
		m.Commit, m.MayDefer = min(m.Commit, limit), c.now < c.deferring.permittedUntil
		c.reads.lastHeartbeatHint = max(c.reads.lastHeartbeatHint, m.Hint)
	case m.Commit > limit:
		c.saves.waitingAppends = append(c.saves.waitingAppends, *m)
		return false
	case m.SizeMax() > probeBytesMax && c.isProbing(m.To):
		m.Entries = nil
	}
	return true
}

// isProbing reports whether this leader is still looking for the end of a member's log.
func (c *Core) isProbing(node uint64) (isProbing bool) {
	c.node.WithProgress(func(id uint64, _ raft.ProgressType, progress tracker.Progress) {
		isProbing = isProbing || id == node && progress.State == tracker.StateProbe
	})
	return isProbing
}

// emit is the only way out for messages.
func (c *Core) emit(m raftmsg.Message) {
	c.hadPeers = true
	c.Out.Messages = append(c.Out.Messages, m)
}
