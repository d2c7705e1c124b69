package core

import (
	"fmt"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// AnyVoter lets the leader choose its successor.
const AnyVoter = 0

// transferPauseTimeouts is how many election timeouts after the start of a transfer the same
// successor may be tried again. Raft gives up after one, and writes continue for the others.
const transferPauseTimeouts = 4

// urgency says what a transfer waits for.
type urgency uint8

const (
	planned   urgency = iota + 1 // for the successor to catch up, and for Config.PrepareTransfer
	impaired                     // only for the successor, since this leader cannot answer its clients
	immediate                    // for nothing
)

// transferRequest is a reason to hand over.
type transferRequest struct {
	successor uint64 // or AnyVoter
	urgency   urgency
	reason    string // for the log
}

// transferState is a leader's intention to hand over.
//
// Raft refuses proposals from the start of a transfer, until it succeeds or an election timeout
// has passed. So Raft learns of a request only when the successor has shown that it keeps up.
type transferState struct {
	transferRequest
	awaitsBestUntil time.Duration // even if another voter has caught up
	index           uint64        // the commit index at the time of the request
	until           time.Duration // when the request expires; 0 if there is none

	// Forwarded during a transfer. If it fails, their senders would retry only after seconds.
	proposals []raftmsg.Message
}

// Transfer asks the leader to make a voter its successor. The request may be lost.
func (c *Core) Transfer(now time.Duration, successor uint64) {
	c.now = now
	reason := "this node has asked for it"
	if c.cfg.Report().IsStopping {
		reason = "this node is stopping"
	}
	c.requestTransfer(transferRequest{successor, planned, reason})
	c.process()
}

func (c *Core) requestTransfer(r transferRequest) {
	if !c.isLeader() {
		others := slices.DeleteFunc(slices.Clone(c.members.Voters), func(id uint64) bool { return id == c.leader.ID })
		if c.members.IsVoter(r.successor) {
			c.node.TransferLeader(r.successor) // forwards it
		} else if r.successor == AnyVoter && c.leader.ID != 0 && len(others) > 0 {
			c.emit(raftmsg.Message{Type: raftmsg.Transfer, From: c.cfg.NodeID, To: c.leader.ID, Term: c.state.Term, Reject: true,
				Hint: others[c.rand.IntN(len(others))]}) // for a leader of an earlier release
		}
		return
	}
	if t := &c.transfer; c.now >= t.until || t.transferRequest != r {
		t.transferRequest, t.index = r, c.state.Commit
		t.awaitsBestUntil, t.until = c.now+c.cfg.ElectionTimeout*2/5, c.now+c.cfg.ElectionTimeout
	}
	c.transferIfReady()
}

// transferIfReady starts the requested transfer if there is a successor for it.
func (c *Core) transferIfReady() {
	t := &c.transfer
	if c.now >= t.until || t.successor == AnyVoter && c.isTransferring() {
		return
	}
	switch best := bestSuccessor(t.candidates(c.healthyVoters(), c.now, c.cfg.ElectionTimeout)); {
	case !best.isReady:
	case t.urgency == planned && !c.cfg.PrepareTransfer():
		t.until = c.now + c.cfg.ElectionTimeout
	default:
		c.cfg.Logger.Info("Transferring the leadership", "to", fmt.Sprintf("%016x", best.id), "reason", t.reason)
		t.until, c.peer(best.id).nextTransferAt = 0, c.now+transferPauseTimeouts*c.cfg.ElectionTimeout
		c.node.TransferLeader(best.id)
	}
}

// candidates returns the voters that the request allows.
func (t *transferState) candidates(voters []*peer, now, electionTimeout time.Duration) (list []candidate) {
	for _, p := range voters {
		isApplying := p.appliedIndex == 0 || p.appliedIndex >= t.index || now-p.appliedAt < electionTimeout
		isReady := t.urgency == immediate || p.matchIndex >= t.index && now >= p.nextTransferAt && (isApplying || t.successor == p.id)
		if t.successor == p.id || t.successor == AnyVoter && (isReady || now < t.awaitsBestUntil) {
			list = append(list, candidate{p.report, p.id, p.matchIndex, isReady})
		}
	}
	return list
}

func (c *Core) isTransferring() bool { return c.node.BasicStatus().LeadTransferee != 0 }

func (c *Core) receiveProposal(m *raftmsg.Message) {
	if t := &c.transfer; c.stepProposal(m) != nil && c.isTransferring() && len(t.proposals) < inFlightMax {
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
