package core

import (
	"math"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// electionState holds the timers of Raft.
//
// Only a leader ticks, once per heartbeat, and only if it has peers. A follower sets a timer
// instead: after one election timeout of silence it forgets its leader, so that it may vote, and up
// to half a timeout later it campaigns: first in its turn, and then at random times. So an idle
// follower does not wake up, and the library's own random timeout, which cannot be seeded, is never
// consulted.
type electionState struct {
	tickAt               time.Duration
	forgetAt, campaignAt time.Duration
	hadGrace             bool   // the current silence has been extended once
	replayEnd            uint64 // the last entry at startup

	// Of a candidate.
	candidateSince time.Duration
	unanswered     []raftmsg.Message // its requests for votes; none after a rejection

	resignedUntil time.Duration // see isSilent
	warnedTerm    uint64        // in which the log has said why this leader resigns

	takeOver      Leader // has asked this member to succeed it
	takeOverUntil time.Duration

	removalIndex uint64      // of the last entry in the log that removes this member; 0 if there is none
	withheldAck  *pb.Message // see isRemovingItself
}

func (c *Core) restartElectionTimer() {
	e, timeout := &c.election, c.cfg.ElectionTimeout
	e.forgetAt, e.hadGrace = c.now+timeout, false
	e.campaignAt = e.forgetAt + time.Duration(c.rand.Int64N(int64(timeout/2)))
}

// campaignDelay returns how long after forgetting its leader this member campaigns. Random delays
// are sometimes within a round trip of each other, and split the vote. So the other voters divide
// half a timeout among them, in the order of their IDs after the leader's, and each takes the
// middle of its part: with three voters and 500 ms, 62 and 187 ms. Even the first one waits, since
// the others ignore it until they have forgotten the leader too.
func (c *Core) campaignDelay() time.Duration {
	self, leader := c.cfg.NodeID, c.leader.ID
	earlier, count := 0, 1
	for _, id := range c.members.Voters {
		if id == self || id == leader {
			continue
		}
		if count++; id-leader < self-leader { // the differences wrap around
			earlier++
		}
	}
	part := c.cfg.ElectionTimeout / 2 / time.Duration(count)
	return time.Duration(earlier)*part + part/2
}

func (c *Core) electionDeadline() time.Duration {
	switch {
	case c.closed, c.isLeader() && len(c.peers) == 0:
		return Never
	case c.isLeader():
		return c.election.tickAt
	case c.leader.ID != 0:
		return c.election.forgetAt
	case c.members.IsVoter(c.cfg.NodeID):
		return c.election.campaignAt
	}
	return Never
}

func (c *Core) onElectionTimer() {
	switch e := &c.election; {
	case c.isLeader():
		c.tick()
	case c.leader.ID != 0 && !e.hadGrace && c.now-e.forgetAt > c.cfg.HeartbeatInterval:
		// The timer is late, so this process was paused. The leader's messages may be waiting.
		grace := c.now + c.cfg.HeartbeatInterval - e.forgetAt
		e.forgetAt += grace
		e.campaignAt += grace
		e.hadGrace = true
	case c.leader.ID != 0:
		e.campaignAt = e.forgetAt + c.campaignDelay()
		_ = c.node.ForgetLeader() // it has no error for a follower
	case c.role == raft.StateCandidate && len(e.unanswered) > 0 && c.now-e.candidateSince < hungAfter:
		// The voters may still be saving their votes. In a new term they would have to start again.
		requests := e.unanswered
		e.unanswered = nil
		for _, m := range requests {
			c.send(m)
		}
	default:
		if c.restartElectionTimer(); c.mayCampaign() {
			_ = c.node.Campaign() // likewise
		}
	}
}

// onVoteRequested is called when a request leaves, after this candidate has saved its own vote. The
// voters probably need as long for theirs.
func (c *Core) onVoteRequested(m *raftmsg.Message) {
	if e := &c.election; c.role == raft.StateCandidate && m.Term == c.state.Term {
		c.restartElectionTimer()
		e.campaignAt += min(c.saves.lastTook, hungAfter/2)
		e.unanswered = append(e.unanswered, *m)
	}
}

func (c *Core) onVoteAnswered(m *raftmsg.Message) {
	if e := &c.election; m.Type == raftmsg.VoteResp && m.Term == c.state.Term {
		e.unanswered = slices.DeleteFunc(e.unanswered, func(request raftmsg.Message) bool { return m.Reject || request.To == m.From })
	}
}

func (c *Core) tick() {
	c.link.delays.add(c.now - c.election.tickAt)
	c.countAbsences()
	// At a multiple of the interval, so that an idle process wakes once for all its timers.
	c.election.tickAt = c.now.Round(c.cfg.HeartbeatInterval) + c.cfg.HeartbeatInterval
	if len(c.storage.loaded) > 0 {
		c.planLogReads()
	}
	c.decideDeferring()
	c.startSnapshots()
	c.allowHeartbeats()
	c.node.Tick()
	if c.process(); c.isLeader() && !c.isSilent() {
		c.tracker.Renew()
		c.resumeProposals()
		c.leaveIfRemoving()
		c.resignIfImpaired()
		c.checkLink()
	}
}

// mayCampaign reports whether this member could serve as the leader soon. The library also refuses
// while a committed membership change is not applied. To find one, it would read all that is left
// to replay from the disk.
func (c *Core) mayCampaign() bool {
	if c.isDiskStalled() || c.isSavingVote() || c.isSilent() {
		return false
	}
	return c.appliedIndex >= max(c.restoring.index, min(c.state.Commit, c.election.replayEnd))
}

// campaignIfAsked starts an election that need not wait for a timeout: that of a sole voter, or of
// a successor. Applied calls it again, since unapplied entries may prevent the campaign. It reports
// whether it has stepped Raft.
func (c *Core) campaignIfAsked() bool {
	self, e := c.cfg.NodeID, &c.election
	switch {
	case c.role != raft.StateFollower || c.closed || !c.mayCampaign():
		return false
	case c.members.IsSoleVoter(self):
		// A single node is no group that resumes. It cannot tell a power loss from a directory that
		// was copied to another machine, and what it has stored must open whole there.
		if c.guard.recovering && len(c.members.Learners) > 0 {
			c.reportLoss(c.state.Term + 1)
		}
		_ = c.node.Campaign() // it has no error for a follower
	case c.now < e.takeOverUntil && e.takeOver == c.leader:
		c.step(toRaft(&raftmsg.Message{Type: raftmsg.TimeoutNow, From: c.leader.ID, To: self, Term: c.leader.Term}))
	default:
		return false
	}
	return true
}

// onLeaderChange is called when the term or the known leader has changed, with the entries that
// were appended in the same step.
func (c *Core) onLeaderChange(leader Leader, wasLeader bool, appended []raftmsg.Entry) {
	if leader.Term != c.leader.Term {
		c.deferring.permittedUntil = 0
		c.reads.lastHeartbeatHint = 0
		c.election.withheldAck = nil
		c.election.candidateSince, c.election.unanswered = c.now, nil
		c.termLeaderID = 0
	}
	c.transfer, c.storage.loaded = transferState{}, nil
	c.localProposals = localProposals{}
	c.slowDisk.slowChecks = 0
	c.resetProbes()
	if c.isLeader() {
		c.termStart, c.election.tickAt = appended[len(appended)-1].Index, c.now
		c.applies.times.queuedAt, c.applies.times.followersTook = c.now, 0 // it has not watched the others before
		for _, p := range c.peers {
			p.followerState = c.stateForNewTerm(p)
			p.snapshot.requestedAt = 0
		}
	} else if wasLeader || c.role == raft.StateCandidate {
		c.restartElectionTimer()
	}
	if leader.ID != 0 {
		c.termLeaderID = leader.ID
		c.noteLeader(leader.ID)
		c.guard.onLeader()
		c.reads.retryAt, c.reads.unansweredSince = 0, 0
	}
	c.leader, c.Out.Leaders = leader, append(c.Out.Leaders, leader)
}

// isRemovingItself reports whether this member is the leader, and its log has its own removal.
//
// If the leader of two voters committed that and left, the other one might miss the commit, and
// wait for the leader's vote forever. So such a leader withholds its own acknowledgements, and
// transfers the leadership. Its successor commits the removal. In a larger group the others may
// commit it sooner, but then they are a quorum without the leader.
func (c *Core) isRemovingItself() bool {
	return c.election.removalIndex != 0 && c.isLeader() && len(c.members.Voters) > 1
}

// leaveIfRemoving does not wait, since the others may commit the removal at any moment.
func (c *Core) leaveIfRemoving() {
	if c.isRemovingItself() {
		c.requestTransfer(transferRequest{AnyVoter, immediate, "this node is being removed"})
	}
}

// rejectedChange is called when a committed change turns out to have no effect.
func (c *Core) rejectedChange(index uint64) {
	if e := &c.election; index == e.removalIndex {
		e.removalIndex = 0
		if e.withheldAck != nil {
			c.step(e.withheldAck)
		}
	}
}

func (c *Core) isOwnRemoval(e *raftmsg.Entry) bool {
	change := changeOf(e)
	return change.Kind == raftmsg.Remove && change.Node == c.cfg.NodeID
}

// findOwnRemoval returns the last of the saved changes that removes this member, or 0.
func (c *Core) findOwnRemoval(changeIndexes []uint64) (found uint64, err error) {
	for _, index := range changeIndexes {
		entries, err := c.cfg.Log.Entries(index, index+1, math.MaxUint64)
		if err != nil {
			return 0, err
		}
		if len(entries) == 1 && entries[0].Valid() && c.isOwnRemoval(&entries[0]) {
			found = index
		}
	}
	return found, nil
}
