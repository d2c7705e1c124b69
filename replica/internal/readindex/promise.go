package readindex

import (
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// This file has a member's side of leases: the promise that it makes, and the lease that it holds.

// noVotePromise is this member's promise not to vote, for others or for itself.
type noVotePromise struct {
	leaderTerm uint64 // of the leader that has the promise
	round      time.Duration
	expiresAt  time.Duration
	// inheritedUntil is the end of the promise that an earlier process may have made. Its round is
	// not known, so it cannot be released.
	inheritedUntil time.Duration
	deferredVotes  []raftmsg.Message // votes and requests for votes that wait for the end of the promise
}

// followerLease is this member's lease as a follower.
type followerLease struct {
	// The newest renewal. Older ones are ignored, since they could bring back a revoked lease.
	leaderID     uint64
	term         uint64
	renewalRound time.Duration

	expiresAt       time.Duration // 0 if there is no lease
	leaderLastIndex uint64        // the end of the leader's log when the lease began
}

// PromiseFor returns the length of a promise. It ends before an election could begin, so leases do
// not delay a failover.
func PromiseFor(election time.Duration) time.Duration { return election * 4 / 5 }

// SetLeases turns leases on or off. Before it turns them on, the caller must have stored the result
// of PromiseFor durably, for the next process's Options.InheritedPromiseMax.
func (t *Tracker) SetLeases(on bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.leasesOn.Swap(on) == on || on {
		return
	}
	t.suspendLeases()
	if h := &t.followerLease; h.expiresAt != 0 { // so that writes do not wait for the lease to expire
		h.expiresAt = 0
		t.post(h.leaderID, message{kind: kindAck, term: h.term, roundSentAt: h.renewalRound})
	}
}

// HasLease reports whether this member holds a lease, as the leader or as a follower.
func (t *Tracker) HasLease() bool {
	if !t.leasesOn.Load() {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	_, leased := t.leaseIndex(t.o.Now())
	return leased
}

// IsCurrent reports whether a lease shows that this member has applied every write that any client
// saw before the call.
func (t *Tracker) IsCurrent() bool {
	if !t.leasesOn.Load() {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	index, leased := t.leaseIndex(t.o.Now())
	return leased && index <= t.appliedIndex
}

// leaseIndex returns the index that a read has to wait for, if this member holds a lease.
func (t *Tracker) leaseIndex(now time.Duration) (index uint64, leased bool) {
	switch {
	case !t.leasesOn.Load():
		return 0, false
	case t.isLeader():
		return t.lastLeadership.commitIndex, now < t.lastLeadership.ownLeaseUntil
	}
	return max(t.followerLease.leaderLastIndex, t.lastLogIndex), now < t.followerLease.expiresAt
}

// onRenew makes the promise that the leader asks for, and takes or gives up a lease. A member in a
// later term does neither, but still acknowledges, which tells the old leader that it has no lease.
func (t *Tracker) onRenew(from uint64, m *message) {
	h := &t.followerLease
	if m.term < h.term || m.term == h.term && m.roundSentAt <= h.renewalRound {
		return
	}
	now := t.o.Now()
	*h = followerLease{leaderID: from, term: m.term, renewalRound: m.roundSentAt}
	ack := message{kind: kindAck, term: m.term, roundSentAt: m.roundSentAt, processID: t.o.ProcessID, holderClockAtAck: now}
	if t.leasesOn.Load() && m.term == t.term {
		ack.flags |= flagWants
		if m.noVoteDuration > 0 && m.noVoteDuration <= PromiseFor(t.o.ElectionTimeout) {
			t.promise(m.roundSentAt, now+m.noVoteDuration)
			ack.flags |= flagPromised
		}
		if m.leaseDuration > 0 && m.processID == t.o.ProcessID {
			h.expiresAt, h.leaderLastIndex = m.holderClockAtAck+m.leaseDuration, m.indexToApply
			ack.flags |= flagHolds
		}
	}
	t.post(from, ack)
}

// promise replaces the promise. If the old one was for an earlier term, its leases have ended, or
// the current leader could not have been elected.
func (t *Tracker) promise(round, until time.Duration) {
	v := &t.noVotePromise
	v.leaderTerm = t.term
	v.round = round
	v.expiresAt = max(v.expiresAt, until)
}

// onRelease ends a promise that was made in the given round or earlier.
func (t *Tracker) onRelease(term uint64, round time.Duration) {
	if v := &t.noVotePromise; v.leaderTerm == term && v.round <= round {
		v.expiresAt = 0
		t.sendVotesIfFree(t.o.Now())
	}
}

// deferVote keeps a vote, or a request for votes, while a promise lasts. Stepped has recorded the
// message's term, so the promise is not renewed. The message is not dropped, because during a
// transfer of the leadership the release is about to arrive.
func (t *Tracker) deferVote(m *raftmsg.Message) bool {
	if !t.noVotePromise.isBound(t.o.Now()) {
		return false
	}
	t.noVotePromise.deferredVotes = append(t.noVotePromise.deferredVotes, *m)
	t.startPolling()
	return true
}

func (t *Tracker) sendVotesIfFree(now time.Duration) {
	v := &t.noVotePromise
	if len(v.deferredVotes) == 0 {
		return
	}
	if !v.isBound(now) {
		for _, m := range v.deferredVotes {
			t.o.Send(m)
		}
		v.deferredVotes = nil
	} else if v.leaderTerm == t.term && now < v.expiresAt {
		v.deferredVotes = nil // the election is over, since this term has a leader
	}
}

func (v *noVotePromise) isBound(now time.Duration) bool {
	return now < max(v.expiresAt, v.inheritedUntil)
}
