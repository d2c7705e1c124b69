package replica

import (
	"context"
	"fmt"
	"time"

	"github.com/lni/dragonboat/v4/raftpb"
)

// This file connects the rules of lost_tail.go with the log, the transport and the operator.

// stoppedWarningInterval is the time between two log lines about a group that cannot recover.
const stoppedWarningInterval = 10 * time.Second

// CrashRecoveryState is the state of a member after a crash with deferred syncs.
type CrashRecoveryState struct {
	// Recovering: this member may have lost entries, and has not yet caught up with a later leader.
	Recovering bool
	// GroupCannotElect: so many voters are recovering that the group cannot elect a leader.
	GroupCannotElect bool
}

// Recovery returns this member's state.
func (r *Replica) Recovery() CrashRecoveryState {
	return CrashRecoveryState{
		Recovering: r.lostEntriesGuard.recovering(), GroupCannotElect: !r.Leader().Known && r.lostEntriesGuard.majorityIsRecovering(),
	}
}

// openLostTail reads the state of the recovery from the log that was just opened.
func (r *Replica) openLostTail() error {
	t := &r.lostEntriesGuard
	t.selfID, t.lostEntriesTerm, t.mayResumeAfterLoss, t.members = r.identity.nodeID, r.raftLog.LostTerm(), r.opts.ResumeAfterLoss,
		r.startedMembership
	if t.lostEntriesTerm == 0 {
		return nil
	}
	term, err := r.raftLog.LastTerm(shardID, r.identity.nodeID)
	t.lastLogTerm.Store(term)
	if r.raftLog.LostAtOpen() {
		r.log.Warn("The machine or its disk went down while syncs were deferred, so the last acknowledged writes may be missing here. "+
			"A member of a group gets them again from the others", "term", t.lostEntriesTerm)
	}
	return err
}

// startedMembership is Membership for the transport, which receives messages before Open returns.
// Until then no campaign is unanimous.
func (r *Replica) startedMembership() Membership {
	if !r.started.Load() {
		return Membership{Learners: []uint64{r.identity.nodeID}}
	}
	return r.Membership()
}

// filterForRecovery applies the rules of lostEntriesGuard and syncPolicy to incoming messages.
func (r *Replica) filterForRecovery(messages []raftpb.Message) []raftpb.Message {
	var votes []raftpb.Message
	n := 0
	for i := range messages {
		m, deliver := &messages[i], true
		r.syncPolicy.onReceive(m)
		switch m.Type {
		case raftpb.RequestPreVote, raftpb.RequestVote:
			deliver = r.lostEntriesGuard.onVoteRequest(m)
		case raftpb.RequestPreVoteResp, raftpb.RequestVoteResp:
			votes, deliver = append(votes, r.lostEntriesGuard.onVoteResponse(*m)...), false
			r.warnIfStopped()
		case raftpb.NoOP:
			deliver = !m.Reject || !r.requestRecoveryTransfer(m)
		}
		if deliver {
			if n != i {
				messages[n] = *m
			}
			n++
		}
	}
	return append(messages[:n], votes...)
}

func (r *Replica) warnIfStopped() {
	now, last := time.Now().UnixNano(), r.stoppedWarnedAtNanos.Load()
	if now-last < int64(stoppedWarningInterval) || !r.Recovery().GroupCannotElect || !r.stoppedWarnedAtNanos.CompareAndSwap(last, now) {
		return
	}
	r.log.Error("The group has stopped: a majority of its voters crashed while syncs were deferred, and acknowledged writes may be lost. "+
		"To continue with the most complete log, start all voters with resume-after-power-loss yes; a group with learners needs "+
		"redoubt recover", "resume-after-power-loss", r.opts.ResumeAfterLoss())
}

// requestRecoveryTransfer handles the message with which a recovering member rejects this leader's
// term. Raft would step down, and the group would wait for an election timeout. A leadership
// transfer leads to the next term at once. The result is false if Raft has to get the message.
func (r *Replica) requestRecoveryTransfer(m *raftpb.Message) bool {
	leader := r.Leader()
	if !leader.IsSelf || m.Term != leader.Term+1 || r.failedTransferTerm.Load() == leader.Term {
		return false
	}
	successor := r.syncPolicy.successor(m.From)
	if successor == 0 {
		return false
	}
	r.queueTransfer(recoveryTransfer{successor, leader.Term})
	return true
}

func (r *Replica) queueTransfer(t recoveryTransfer) {
	select {
	case r.recoveryTransfers <- t:
	default:
	}
}

// recoveryTransfer asks the leader of term to transfer the leadership to successorID.
type recoveryTransfer struct{ successorID, term uint64 }

func (r *Replica) transferForRecovery() {
	for {
		select {
		case t := <-r.recoveryTransfers:
			if leader := r.Leader(); !leader.IsSelf || leader.Term != t.term {
				continue
			}
			r.log.Info("Transferring the leadership, since a member that may have crashed needs a new term",
				"to", fmt.Sprintf("%016x", t.successorID))
			ctx, cancel := context.WithTimeout(context.Background(), transferWait)
			if r.Transfer(ctx, t.successorID) != nil {
				r.failedTransferTerm.Store(t.term)
			}
			cancel()
		case <-r.stop:
			return
		}
	}
}
