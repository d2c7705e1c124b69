package readindex

import (
	"time"

	pb "github.com/lni/dragonboat/v4/raftpb"
)

// This file has a member's side of leases: the promise that it makes, and the lease that it holds.

// voter is this member's promise not to vote, for others or for itself.
type voter struct {
	term  uint64 // of the leader that has the promise
	round time.Duration
	until time.Duration
	// inheritedUntil is the end of the promise that an earlier process may have made. Its round is
	// not known, so it cannot be released.
	inheritedUntil time.Duration
	deferred       []pb.Message // votes and requests for votes that wait for the end of the promise
}

// holder is this member's lease as a follower.
type holder struct {
	// The newest renewal. Older ones are ignored, since they could bring back a revoked lease.
	leader uint64
	term   uint64
	round  time.Duration

	until time.Duration // 0 if there is no lease
	index uint64        // the end of the leader's log when the lease began
}

// PromiseFor returns the length of a promise. It ends before an election could begin, so leases do
// not delay a failover.
func PromiseFor(election time.Duration) time.Duration { return election * 4 / 5 }

// SetLeases turns leases on or off. Before it turns them on, the caller must have stored the result
// of PromiseFor durably, for the next process's Options.EarlierPromise.
func (t *Tracker) SetLeases(on bool) {
	t.mu.Lock()
	defer t.unlock()
	if t.closed || t.leasesOn.Swap(on) == on || on {
		return
	}
	t.suspendLeases()
	if h := &t.holder; h.until != 0 { // so that writes do not wait for the lease to expire
		h.until = 0
		t.post(h.leader, message{kind: kindAck, term: h.term, round: h.round})
	}
}

// HasLease reports whether this member holds a lease, as the leader or as a follower.
func (t *Tracker) HasLease() bool {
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
	return leased && t.o.Applied(index)
}

// leaseIndex returns the index that a read has to wait for, if this member holds a lease.
func (t *Tracker) leaseIndex(now time.Duration) (index uint64, leased bool) {
	switch {
	case !t.leasesOn.Load():
		return 0, false
	case t.isLeader():
		return t.led.announced, now < t.led.leaseUntil
	}
	return max(t.holder.index, t.last), now < t.holder.until
}

// onRenew makes the promise that the leader asks for, and takes or gives up a lease. A member in a
// later term does neither, but still acknowledges, which tells the old leader that it has no lease.
func (t *Tracker) onRenew(from uint64, m *message) {
	h := &t.holder
	if m.term < h.term || m.term == h.term && m.round <= h.round {
		return
	}
	now := t.o.Now()
	*h = holder{leader: from, term: m.term, round: m.round}
	ack := message{kind: kindAck, term: m.term, round: m.round, process: t.process, stamp: now}
	if t.leasesOn.Load() && m.term == t.term && t.hasLast {
		ack.flags |= flagWants
		if m.promise > 0 && m.promise <= PromiseFor(t.o.Election) {
			t.promise(m.round, now+m.promise)
			ack.flags |= flagPromised
		}
		if m.lease > 0 && m.process == t.process {
			h.until, h.index = m.stamp+m.lease, m.index
			ack.flags |= flagHolds
		}
	}
	t.post(from, ack)
}

// promise replaces the promise. If the old one was for an earlier term, its leases have ended, or
// the current leader could not have been elected.
func (t *Tracker) promise(round, until time.Duration) {
	v := &t.voter
	v.term, v.round, v.until = t.term, round, max(v.until, until)
}

// onRelease ends a promise that was made in the given round or earlier.
func (t *Tracker) onRelease(term uint64, round time.Duration) {
	if v := &t.voter; v.term == term && v.round <= round {
		v.until = 0
		t.sendVotesIfFree(t.o.Now())
	}
}

// deferVote keeps a vote, or a request for votes, while a promise lasts. The caller has recorded
// the message's term, so the promise is not renewed. The message is not dropped, because during a
// transfer of the leadership the release is about to arrive.
func (t *Tracker) deferVote(m *pb.Message) bool {
	if !t.voter.isBound(t.o.Now()) {
		return false
	}
	t.voter.deferred = append(t.voter.deferred, *m)
	t.startPolling()
	return true
}

func (t *Tracker) sendVotesIfFree(now time.Duration) {
	v := &t.voter
	if len(v.deferred) == 0 {
		return
	}
	if !v.isBound(now) {
		t.outbox, v.deferred = append(t.outbox, v.deferred...), nil
	} else if v.term == t.term && now < v.until {
		v.deferred = nil // the election is over, since this term has a leader
	}
}

func (v *voter) isBound(now time.Duration) bool { return now < max(v.until, v.inheritedUntil) }
