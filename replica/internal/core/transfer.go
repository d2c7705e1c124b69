package core

import (
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// AnyVoter lets the leader choose its successor.
const AnyVoter = 0

// transferPauseTimeouts is how many election timeouts after the start of a transfer the same
// successor may be tried again. Raft gives up after one, and writes continue for the others.
const transferPauseTimeouts = 4

// transferState is a leader's intention to hand over.
//
// Raft refuses proposals from the start of a transfer, until it succeeds or an election timeout
// has passed. So Raft learns of a request only when the successor has shown that it keeps up.
type transferState struct {
	successor uint64        // or AnyVoter
	index     uint64        // the commit index at the time of the request
	until     time.Duration // when the request expires; 0 if there is none

	// Forwarded during a transfer. If it fails, their senders would retry only after seconds.
	proposals []raftmsg.Message
}

// Transfer asks the leader to make a voter its successor. The request may be lost. Only the leader
// itself accepts AnyVoter.
func (c *Core) Transfer(now time.Duration, successor uint64) {
	c.now = now
	c.requestTransfer(successor)
	c.process()
}

func (c *Core) requestTransfer(successor uint64) {
	if !c.isLeader() {
		if c.members.IsVoter(successor) {
			c.node.TransferLeader(successor) // forwards it
		}
		return
	}
	if t := &c.transfer; c.now >= t.until || t.successor != successor {
		t.successor, t.index, t.until = successor, c.state.Commit, c.now+c.cfg.ElectionTimeout
	}
	c.transferIfReady()
}

// transferIfReady starts the requested transfer if there is a successor for it.
func (c *Core) transferIfReady() {
	t := &c.transfer
	if c.now >= t.until || t.successor == AnyVoter && c.isTransferring() {
		return
	}
	var best *peer
	for _, p := range c.healthyVoters() {
		isApplying := p.appliedIndex == 0 || p.appliedIndex >= t.index || c.now-p.appliedAt < c.cfg.ElectionTimeout
		isWanted := t.successor == p.id || t.successor == AnyVoter && isApplying
		if isWanted && p.matchIndex >= t.index && c.now >= p.nextTransferAt && (best == nil || p.matchIndex > best.matchIndex) {
			best = p
		}
	}
	if best != nil {
		t.until, best.nextTransferAt = 0, c.now+transferPauseTimeouts*c.cfg.ElectionTimeout
		c.node.TransferLeader(best.id)
	}
}

func (c *Core) isTransferring() bool { return c.node.BasicStatus().LeadTransferee != 0 }

func (c *Core) receiveProposal(m *raftmsg.Message) {
	if t := &c.transfer; c.node.Step(toRaft(m)) != nil && c.isTransferring() && len(t.proposals) < inFlightMax {
		t.proposals = append(t.proposals, *m)
	}
}

// resumeProposals appends what was forwarded during a transfer that has failed.
func (c *Core) resumeProposals() {
	if t := &c.transfer; len(t.proposals) > 0 && !c.isTransferring() {
		for i := range t.proposals {
			c.step(toRaft(&t.proposals[i]))
		}
		t.proposals = nil
	}
}
