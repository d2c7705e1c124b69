package readindex

import (
	"cmp"
	"slices"
	"time"
)

// This file has the leader's side of leases.

// leaseGrantor is the state of the leases of one term.
type leaseGrantor struct {
	newestRoundAt       time.Duration // the newest; 0 if there was none
	promiseRoundAt      time.Duration // the newest round that asked for promises, including the leader's own
	voidedUpToRound     time.Duration // promises up to this round do not count
	quorumRoundAt       time.Duration // the newest round in which a quorum promised
	quorumKnownAt       time.Duration // when that became known
	ownLeaseUntil       time.Duration // the end of the leader's own lease
	transferEndsAt      time.Duration // the end of a transfer of the leadership
	wantsPromiseRelease bool          // the promises are to be released when no follower has a lease
	quorumMatchIndex    uint64        // the last entry that a quorum has
	largeEntries        largeEntries
	waitsMeasuredAt     time.Duration
	pollsWaits          bool // see measureWaits
	peers               []*peerLeaseState
}

// peerLeaseState is the leader's knowledge of one other member.
type peerLeaseState struct {
	id                         uint64
	matchIndex, raftMatchIndex uint64 // the last entry that it has, and the last one that Raft knows it to have

	// From its newest acknowledgement.
	ackedRound     time.Duration
	promisedRound  time.Duration
	wantsLease     bool
	processID      uint64
	peerClockAtAck time.Duration

	lastGrantRound    time.Duration // the newest round with a grant
	grantLogIndex     uint64
	mayHoldLeaseUntil time.Duration // until then it may hold a lease; 0 if it is known to hold none

	// Moving averages of how much later than a quorum it acknowledges entries, and renewals.
	lagAfterQuorum, linkLag time.Duration
	missingIndex            uint64 // an entry that a quorum has and it lacks; 0 if there is none
	missingSince            time.Duration

	backoff leaseBackoff
}

// The clock of one member may run a quarter slower than that of another. shorten and lengthen
// convert a duration so that it ends earlier or later than the original on any other clock.
func shorten(d time.Duration) time.Duration  { return d * 3 / 4 }
func lengthen(d time.Duration) time.Duration { return d*4/3 + 1 }

func (g *leaseGrantor) peer(id uint64) *peerLeaseState {
	for _, p := range g.peers {
		if p.id == id {
			return p
		}
	}
	g.peers = append(g.peers, &peerLeaseState{id: id})
	return g.peers[len(g.peers)-1]
}

// hasHolders reports whether any follower may hold a lease.
func (g *leaseGrantor) hasHolders(now time.Duration) (found bool) {
	for _, p := range g.peers {
		if p.mayHoldLeaseUntil <= now {
			p.mayHoldLeaseUntil = 0
		}
		found = found || p.mayHoldLeaseUntil != 0
	}
	return found
}

// Renew starts a round. The leader calls it with each heartbeat: if those stop because its disk
// hangs, the promises run out before the election.
func (t *Tracker) Renew() {
	t.mu.Lock()
	defer t.mu.Unlock()
	l := &t.lastLeadership
	if !t.leasesOn.Load() && l.newestRoundAt == 0 {
		return
	}
	now := t.o.Now()
	if now <= l.newestRoundAt {
		return
	}
	if !t.leasesOn.Load() || !t.isLeader() || now < l.transferEndsAt {
		t.revoke(now)
		return
	}
	promise := PromiseFor(t.o.ElectionTimeout)
	l.newestRoundAt = now
	l.promiseRoundAt = now
	l.wantsPromiseRelease = false
	t.promise(now, now+promise)
	t.countPromises(now)
	t.measureWaits(now)
	for _, id := range l.members {
		if id == t.o.SelfID {
			continue
		}
		m := message{kind: kindRenew, term: l.term, roundSentAt: now, noVoteDuration: promise}
		p := l.peer(id)
		if t.mayHold(p, now) {
			t.grant(p, &m)
		}
		t.post(id, m)
	}
}

// mayHold reports whether a follower gets a lease. Every write waits for every holder, so a member
// that is slow or far away gets none. A sole voter commits entries without a response that could be
// delayed, so its learners get none either.
func (t *Tracker) mayHold(p *peerLeaseState, now time.Duration) bool {
	l, lagMax := &t.lastLeadership, t.o.HeartbeatInterval/5
	if p.mayHoldLeaseUntil <= now {
		lagMax /= 2 // so that a member near the limit does not gain and lose its lease all the time
	}
	keepsUp := max(p.lagAfterQuorum, p.linkLag) <= lagMax && p.matchIndex >= l.membershipIndex && now >= p.backoff.until &&
		(p.missingIndex == 0 || now-p.missingSince < t.o.HeartbeatInterval)
	return keepsUp && p.wantsLease && now-p.ackedRound < 3*t.o.HeartbeatInterval && len(l.voters) > 1 && now < l.ownLeaseUntil
}

// grant adds a lease to a renewal. It lasts for the rest of the leader's lease, but the holder
// counts that from its last acknowledgement, which is certainly earlier than now.
func (t *Tracker) grant(p *peerLeaseState, m *message) {
	now := m.roundSentAt
	if p.mayHoldLeaseUntil <= now {
		p.grantLogIndex = t.lastLeadership.lastIndex // entries up to here may be committed without this member
	}
	m.processID = p.processID
	m.holderClockAtAck = p.peerClockAtAck
	m.leaseDuration = t.lastLeadership.ownLeaseUntil - now
	m.indexToApply = p.grantLogIndex
	p.lastGrantRound, p.mayHoldLeaseUntil = now, max(p.mayHoldLeaseUntil, now+lengthen(m.leaseDuration))
}

// revoke sends a round without grants to the followers that may hold a lease.
func (t *Tracker) revoke(now time.Duration) {
	l := &t.lastLeadership
	if !l.hasHolders(now) {
		return
	}
	l.newestRoundAt = max(now, l.newestRoundAt+1)
	for _, p := range l.peers {
		if p.mayHoldLeaseUntil != 0 {
			t.post(p.id, message{kind: kindRenew, term: l.term, roundSentAt: l.newestRoundAt})
		}
	}
}

// suspendLeases ends the leader's lease, and revokes those of the followers.
func (t *Tracker) suspendLeases() {
	if l := &t.lastLeadership; l.newestRoundAt != 0 {
		l.ownLeaseUntil, l.voidedUpToRound = 0, l.newestRoundAt
		t.revoke(t.o.Now())
	}
}

// beginTransfer is called before the leader tells a successor to start an election. The voters are
// released from their promises as soon as all leases have ended.
func (t *Tracker) beginTransfer() {
	l, now := &t.lastLeadership, t.o.Now()
	l.transferEndsAt = now + t.o.ElectionTimeout
	if l.newestRoundAt != 0 {
		t.suspendLeases()
		l.wantsPromiseRelease = true
		t.releaseIfWanted(now)
	}
}

func (t *Tracker) releaseIfWanted(now time.Duration) {
	l := &t.lastLeadership
	if !l.wantsPromiseRelease || l.hasHolders(now) {
		return
	}
	l.wantsPromiseRelease = false
	for _, id := range l.members {
		if id != t.o.SelfID {
			t.post(id, message{kind: kindRelease, term: l.term, roundSentAt: l.voidedUpToRound})
		}
	}
	t.onRelease(l.term, l.voidedUpToRound)
}

func (t *Tracker) onAck(from uint64, m *message) {
	l := &t.lastLeadership
	if m.term != l.term || m.roundSentAt > l.newestRoundAt || !slices.Contains(l.members, from) {
		return
	}
	now, p := t.o.Now(), l.peer(from)
	if m.flags&flagHolds == 0 && m.roundSentAt >= p.lastGrantRound {
		p.mayHoldLeaseUntil = 0
		t.releaseIfWanted(now)
	}
	if m.roundSentAt < p.ackedRound {
		return
	}
	p.ackedRound = m.roundSentAt
	p.wantsLease = m.flags&flagWants != 0
	p.processID = m.processID
	p.peerClockAtAck = m.holderClockAtAck
	if m.flags&flagPromised == 0 {
		return
	}
	p.promisedRound = m.roundSentAt
	if t.countPromises(now); m.roundSentAt < l.quorumRoundAt {
		t.recordLinkLag(p, t.o.HeartbeatInterval)
	} else if m.roundSentAt == l.quorumRoundAt {
		t.recordLinkLag(p, now-l.quorumKnownAt)
	}
}

// countPromises extends the leader's lease if a quorum has promised in a newer round.
func (t *Tracker) countPromises(now time.Duration) {
	l := &t.lastLeadership
	if !t.isLeader() {
		return
	}
	round := quorumValue(t, l.promiseRoundAt, func(p *peerLeaseState) time.Duration { return p.promisedRound })
	if round > max(l.voidedUpToRound, l.quorumRoundAt) {
		l.quorumRoundAt = round
		l.quorumKnownAt = now
		l.ownLeaseUntil = round + shorten(PromiseFor(t.o.ElectionTimeout))
	}
}

// quorumValue returns the highest value that a quorum of the voters has reached.
func quorumValue[T cmp.Ordered](t *Tracker, own T, of func(*peerLeaseState) T) (value T) {
	l := &t.lastLeadership
	values := make([]T, 0, 8)
	for _, id := range l.voters {
		if id == t.o.SelfID {
			values = append(values, own)
		} else {
			values = append(values, of(l.peer(id)))
		}
	}
	if len(values) == 0 {
		return value
	}
	slices.Sort(values)
	return values[len(values)-quorum(l.voters)]
}

// recordLag adds a sample to a member's average. A single delay does not cost the lease.
func (t *Tracker) recordLag(p *peerLeaseState, lag time.Duration) {
	p.lagAfterQuorum += (min(lag, t.o.HeartbeatInterval) - p.lagAfterQuorum) / 8
}

// recordLinkLag is recordLag for a renewal. It keeps a distant member from getting a lease between
// rare writes. The average falls faster than it rises, since a member that is only busy with reads
// should keep its lease. The lag of entries fades too, or it would last until the next write.
func (t *Tracker) recordLinkLag(p *peerLeaseState, lag time.Duration) {
	if change := min(lag, t.o.HeartbeatInterval) - p.linkLag; change < 0 {
		p.linkLag += change / 2
	} else {
		p.linkLag += change / 16
	}
	t.recordLag(p, 0)
}
