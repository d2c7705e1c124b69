package readindex

import (
	"cmp"
	"slices"
	"time"
)

// This file has the leader's side of leases.

// grantor is the state of the leases of one term.
type grantor struct {
	round         time.Duration // the newest; 0 if there was none
	ownRound      time.Duration // the newest round that asked for promises, including the leader's own
	voidRound     time.Duration // promises up to this round do not count
	quorumRound   time.Duration // the newest round in which a quorum promised
	quorumAt      time.Duration // when that became known
	leaseUntil    time.Duration // the end of the leader's own lease
	pausedUntil   time.Duration // the end of a transfer of the leadership
	releaseWanted bool          // the promises are to be released when no follower has a lease
	quorumMatch   uint64        // the last entry that a quorum has
	peers         []*peer
}

// peer is the leader's knowledge of one other member.
type peer struct {
	id            uint64
	match, passed uint64 // the last entry that it has, and the last one that Raft knows it to have

	// From its newest acknowledgement.
	ackedRound    time.Duration
	promisedRound time.Duration
	wants         bool
	process       uint64
	stamp         time.Duration

	grantRound time.Duration // the newest round with a grant
	grantIndex uint64
	holdsUntil time.Duration // until then it may hold a lease; 0 if it is known to hold none

	// Moving averages of how much later than a quorum it acknowledges entries, and renewals.
	lag, linkLag time.Duration
	awaitIndex   uint64 // an entry that a quorum has and it lacks; 0 if there is none
	awaitSince   time.Duration
}

// The clock of one member may run a quarter slower than that of another. shorten and lengthen
// convert a duration so that it ends earlier or later than the original on any other clock.
func shorten(d time.Duration) time.Duration  { return d * 3 / 4 }
func lengthen(d time.Duration) time.Duration { return d*4/3 + 1 }

func (g *grantor) peer(id uint64) *peer {
	for _, p := range g.peers {
		if p.id == id {
			return p
		}
	}
	g.peers = append(g.peers, &peer{id: id})
	return g.peers[len(g.peers)-1]
}

// hasHolders reports whether any follower may hold a lease.
func (g *grantor) hasHolders(now time.Duration) (found bool) {
	for _, p := range g.peers {
		if p.holdsUntil <= now {
			p.holdsUntil = 0
		}
		found = found || p.holdsUntil != 0
	}
	return found
}

// renewIfDue starts a round, about once per heartbeat interval. Rounds are tied to Raft's
// heartbeats: if those stop because the leader's disk hangs, the promises run out before the
// election.
func (t *Tracker) renewIfDue() {
	l := &t.led
	if !t.leasesOn.Load() && l.round == 0 {
		return
	}
	now := t.o.Now()
	if now-l.round < t.o.Heartbeat/2 {
		return
	}
	if !t.leasesOn.Load() || !t.isLeader() || now < l.pausedUntil {
		t.revoke(now)
		return
	}
	promise := PromiseFor(t.o.Election)
	l.round, l.ownRound, l.releaseWanted = now, now, false
	t.promise(now, now+promise)
	t.countPromises(now)
	for _, id := range l.members {
		if id == t.o.Self {
			continue
		}
		m := message{kind: kindRenew, term: l.term, round: now, promise: promise}
		if p := l.peer(id); t.mayHold(p, now) {
			t.grant(p, &m)
		}
		t.post(id, m)
	}
}

// mayHold reports whether a follower gets a lease. Every write waits for every holder, so a member
// that is slow or far away gets none. A sole voter commits entries without a response that could be
// delayed, so its learners get none either.
func (t *Tracker) mayHold(p *peer, now time.Duration) bool {
	l, lagMax := &t.led, t.o.Heartbeat/5
	if p.holdsUntil <= now {
		lagMax /= 2 // so that a member near the limit does not gain and lose its lease all the time
	}
	keepsUp := max(p.lag, p.linkLag) <= lagMax && p.match >= l.changeIndex && (p.awaitIndex == 0 || now-p.awaitSince < t.o.Heartbeat)
	return keepsUp && p.wants && now-p.ackedRound < 3*t.o.Heartbeat && len(l.voters) > 1 && now < l.leaseUntil
}

// grant adds a lease to a renewal. It lasts for the rest of the leader's lease, but the holder
// counts that from its last acknowledgement, which is certainly earlier than now.
func (t *Tracker) grant(p *peer, m *message) {
	now := m.round
	if p.holdsUntil <= now {
		p.grantIndex = t.last // entries up to here may be committed without this member
	}
	m.process, m.stamp, m.lease, m.index = p.process, p.stamp, t.led.leaseUntil-now, p.grantIndex
	p.grantRound, p.holdsUntil = now, max(p.holdsUntil, now+lengthen(m.lease))
}

// revoke sends a round without grants to the followers that may hold a lease.
func (t *Tracker) revoke(now time.Duration) {
	l := &t.led
	if !l.hasHolders(now) {
		return
	}
	l.round = max(now, l.round+1)
	for _, p := range l.peers {
		if p.holdsUntil != 0 {
			t.post(p.id, message{kind: kindRenew, term: l.term, round: l.round})
		}
	}
}

// suspendLeases ends the leader's lease, and revokes those of the followers.
func (t *Tracker) suspendLeases() {
	if l := &t.led; l.round != 0 {
		l.leaseUntil, l.voidRound = 0, l.round
		t.revoke(t.o.Now())
	}
}

// beginTransfer is called before the leader tells a successor to start an election. The voters are
// released from their promises as soon as all leases have ended.
func (t *Tracker) beginTransfer() {
	l, now := &t.led, t.o.Now()
	l.pausedUntil = now + t.o.Election
	if l.round != 0 {
		t.suspendLeases()
		l.releaseWanted = true
		t.releaseIfWanted(now)
	}
}

func (t *Tracker) releaseIfWanted(now time.Duration) {
	l := &t.led
	if !l.releaseWanted || l.hasHolders(now) {
		return
	}
	l.releaseWanted = false
	for _, id := range l.members {
		if id != t.o.Self {
			t.post(id, message{kind: kindRelease, term: l.term, round: l.voidRound})
		}
	}
	t.onRelease(l.term, l.voidRound)
}

func (t *Tracker) onAck(from uint64, m *message) {
	l := &t.led
	if m.term != l.term || m.round > l.round || !slices.Contains(l.members, from) {
		return
	}
	now, p := t.o.Now(), l.peer(from)
	if m.flags&flagHolds == 0 && m.round >= p.grantRound {
		p.holdsUntil = 0
		t.releaseIfWanted(now)
	}
	if m.round < p.ackedRound {
		return
	}
	p.ackedRound, p.wants, p.process, p.stamp = m.round, m.flags&flagWants != 0, m.process, m.stamp
	if m.flags&flagPromised == 0 {
		return
	}
	p.promisedRound = m.round
	if t.countPromises(now); m.round < l.quorumRound {
		t.recordLinkLag(p, t.o.Heartbeat)
	} else if m.round == l.quorumRound {
		t.recordLinkLag(p, now-l.quorumAt)
	}
}

// countPromises extends the leader's lease if a quorum has promised in a newer round.
func (t *Tracker) countPromises(now time.Duration) {
	l := &t.led
	if !t.isLeader() {
		return
	}
	round := quorumValue(t, l.ownRound, func(p *peer) time.Duration { return p.promisedRound })
	if round > max(l.voidRound, l.quorumRound) {
		l.quorumRound, l.quorumAt, l.leaseUntil = round, now, round+shorten(PromiseFor(t.o.Election))
	}
}

// quorumValue returns the highest value that a quorum of the voters has reached.
func quorumValue[T cmp.Ordered](t *Tracker, own T, of func(*peer) T) (value T) {
	l := &t.led
	values := make([]T, 0, 8)
	for _, id := range l.voters {
		if id == t.o.Self {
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
func (t *Tracker) recordLag(p *peer, lag time.Duration) {
	p.lag += (min(lag, t.o.Heartbeat) - p.lag) / 8
}

// recordLinkLag is recordLag for a renewal. It keeps a distant member from getting a lease between
// rare writes. The average falls faster than it rises, since a member that is only busy with reads
// should keep its lease. The lag of entries fades too, or it would last until the next write.
func (t *Tracker) recordLinkLag(p *peer, lag time.Duration) {
	if change := min(lag, t.o.Heartbeat) - p.linkLag; change < 0 {
		p.linkLag += change / 2
	} else {
		p.linkLag += change / 16
	}
	t.recordLag(p, 0)
}
