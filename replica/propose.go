package replica

import (
	"errors"
	"time"

	"github.com/lni/dragonboat/v4"
)

// proposal waits for the outcome of an entry that was passed to Raft.
type proposal struct {
	state    *dragonboat.RequestState
	deadline time.Time
	done     func(error)
}

// propose is the only function in the program that proposes. It passes a copy of data to Raft once,
// and does not block. done is called exactly once, perhaps before propose returns: with nil when
// the entry was applied on this node, with ErrDropped when it will never be applied, and with
// ErrUnknown otherwise. A durable entry is committed only when a quorum has synced it, even if the
// members defer syncs.
func (r *Replica) propose(data []byte, durable bool, timeout time.Duration, done func(error)) {
	state, err := r.submitProposal(data, durable, timeout)
	if err != nil {
		done(r.dropError(err))
		return
	}
	// dragonboat counts its timeouts in ticks of the goroutine that also waits for the disk. So
	// only our own timeout is reliable.
	if !r.pendingProposals.push(proposal{state: state, deadline: time.Now().Add(timeout), done: done}) {
		done(ErrUnknown)
	}
}

func (r *Replica) submitProposal(data []byte, durable bool, timeout time.Duration) (*dragonboat.RequestState, error) {
	r.raftCallGate.RLock()
	defer r.raftCallGate.RUnlock()
	if r.raftCallGate.closed {
		return nil, ErrClosed
	}
	session := r.proposalSessions[r.sessionCounter.Add(1)%sessionCount]
	if durable {
		session = r.durableSession
	}
	return r.nodeUser.Propose(session, data, r.raftTimeout(timeout))
}

// dropError translates an error from passing an entry to Raft. All such errors are definite.
func (r *Replica) dropError(err error) error {
	if errors.Is(err, dragonboat.ErrSystemBusy) {
		r.log.Debug("raft is busy", "err", err)
	}
	return ErrDropped
}

// awaitProposals reports the outcomes of proposals in the order in which they were made. They are
// applied or dropped in that order, too. A lost proposal delays the reports after it, but not the
// proposals themselves.
func (r *Replica) awaitProposals() {
	poll := time.NewTicker(pollInterval)
	defer poll.Stop()
	var items []proposal
	for {
		clear(items)
		items = r.pendingProposals.take(items[:0])
		for _, p := range items {
			p.done(r.awaitOutcome(p, poll.C))
		}
		if len(items) > 0 {
			continue
		}
		select {
		case <-r.pendingProposals.wake:
		case <-r.stop:
			for _, p := range r.pendingProposals.close() {
				p.done(r.awaitOutcome(p, poll.C))
			}
			return
		}
	}
}

// awaitOutcome waits for the outcome of p.
func (r *Replica) awaitOutcome(p proposal, poll <-chan time.Time) error {
	for {
		select {
		case result := <-p.state.AppliedC():
			return proposalOutcome(p.state, result)
		default:
		}
		select {
		case result := <-p.state.AppliedC():
			return proposalOutcome(p.state, result)
		case <-poll:
			if time.Now().After(p.deadline) {
				return ErrUnknown // dragonboat will still complete the state, so it is not released
			}
		case <-r.stop:
			return ErrUnknown
		}
	}
}

func proposalOutcome(state *dragonboat.RequestState, result dragonboat.RequestResult) error {
	state.Release()
	switch {
	case result.Completed():
		return nil
	case result.Dropped():
		return ErrDropped
	default:
		return ErrUnknown
	}
}
