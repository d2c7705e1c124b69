package core

import (
	"bytes"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// A leader with a slow link delays every client. But it sees the same when all links are slow or
// the load is too high, and then a change of the leader only adds a pause. So it compares:
//
//  1. Each second it sends a probe behind its entries. The answers wait for no disk.
//  2. A quorum's answers take 800 ms, with 200 kB of uncommitted entries, three times in a row.
//  3. It asks the voters to send 200 kB to each other, within 100 ms.
//  4. The first that reaches a quorum in that time takes over.
//
// A leader that lacks CPU time gets late answers too, and its successor would inherit the load. Its
// own timer then fires late, which a slow link does not cause.
const (
	linkCheckInterval = time.Second
	slowLink          = 100 * time.Millisecond // less is not worth an interruption
	// slowLinkFactor allows for the leader's additional copy, and for its clients' traffic.
	slowLinkFactor = 8
	// timerDelayFactor is how many delays of the timer a lack of CPU time may add to a round trip.
	timerDelayFactor = 20

	slowChecksMin       = 3
	checksPerComparison = 5
	paddingBytesMax     = 1 << 20 // for a larger backlog, the time is shortened instead

	// offerPause is how long a member that has resigned makes no offer. Some load follows the
	// leader, such as a backup, and must not pass the leadership around forever.
	offerPause = 10 * time.Minute
)

// linkState is a member's part in that comparison.
type linkState struct {
	since time.Duration // answers to earlier probes are ignored

	// Of a leader.
	checkedAt    time.Duration
	slowChecks   int    // in a row
	backlogBytes uint64 // the most that was ahead of a slow probe
	delays       timerDelays

	// Of a follower.
	offerUntil  time.Duration // when the time for a quorum's answers ends
	nextOfferAt time.Duration
}

// timerDelays are those of a leader's ticks since its last check.
type timerDelays struct {
	sum   time.Duration
	count int
}

func (d *timerDelays) add(delay time.Duration) {
	d.sum += max(0, delay)
	d.count++
}

// takeMean begins a new measurement.
func (d *timerDelays) takeMean() time.Duration {
	mean := d.sum / time.Duration(max(1, d.count))
	*d = timerDelays{}
	return mean
}

// probeTimes says how long a member takes to answer probes.
type probeTimes struct {
	hasAnswered  bool
	took         time.Duration // the last answer
	waitingSince time.Duration // of the first probe since then; 0 if there was none
}

func (t *probeTimes) roundTrip(now time.Duration) time.Duration {
	if t.waitingSince == 0 {
		return t.took
	}
	return max(t.took, now-t.waitingSince)
}

func (c *Core) resetProbes() {
	c.link = linkState{since: c.now, checkedAt: c.now, nextOfferAt: c.link.nextOfferAt}
	for _, p := range c.peers {
		p.probes = probeTimes{}
	}
}

// votingFollowers returns the voters other than this member and the leader.
func (c *Core) votingFollowers() []*peer {
	return slices.DeleteFunc(slices.Clone(c.peers), func(p *peer) bool { return !c.members.IsVoter(p.id) || p.id == c.leader.ID })
}

// checkLink is called at each tick of a leader. Of two voters, both would need the same link.
func (c *Core) checkLink() {
	l := &c.link
	if c.now-l.checkedAt < linkCheckInterval || len(c.members.Voters) < 3 {
		return
	}
	took := c.quorumRoundTrip()
	l.checkedAt = c.now
	l.slowChecks++
	lacksCPU := took < timerDelayFactor*l.delays.takeMean()
	// A snapshot may fill any leader's link, and would have to begin again.
	if took < slowLink || lacksCPU || slices.ContainsFunc(c.peers, func(p *peer) bool { return p.snapshot.active }) {
		l.slowChecks, l.backlogBytes = 0, 0
	}
	l.backlogBytes = max(l.backlogBytes, c.saves.bytes+memoryOf(entriesFrom(c.storage.cache, c.state.Commit+1)))
	if l.slowChecks%checksPerComparison == slowChecksMin {
		limit := took / slowLinkFactor / time.Duration(1+l.backlogBytes/paddingBytesMax)
		for _, p := range c.votingFollowers() {
			c.sendLinkMessage(p.id, raftmsg.Message{Hint: raftmsg.LinkRequest, Index: l.backlogBytes, Commit: uint64(limit)})
		}
	}
	c.sendProbes(0)
}

// quorumRoundTrip returns how long this leader needs to reach a quorum.
func (c *Core) quorumRoundTrip() time.Duration {
	var times []time.Duration
	for _, p := range c.votingFollowers() {
		times = append(times, p.probes.roundTrip(c.now))
	}
	slices.Sort(times)
	return times[len(c.members.Voters)/2-1]
}

func (c *Core) sendProbes(paddingBytes uint64) {
	padding := bytes.Repeat([]byte{0xff}, int(min(paddingBytes, paddingBytesMax)))
	for _, p := range c.votingFollowers() {
		if p.probes.waitingSince == 0 {
			p.probes.waitingSince = c.now
		}
		c.sendLinkMessage(p.id, raftmsg.Message{Hint: raftmsg.LinkProbe, Index: uint64(c.now), Payload: padding})
	}
}

func (c *Core) sendLinkMessage(to uint64, m raftmsg.Message) {
	m.Type, m.From, m.To = raftmsg.Ping, c.cfg.NodeID, to
	c.emit(m)
}

func (c *Core) receiveLinkMessage(from *peer, m *raftmsg.Message) {
	switch l := &c.link; m.Hint {
	case raftmsg.LinkProbe:
		c.appendLocalProposals() // or their senders would take them for lost
		c.sendLinkMessage(from.id, raftmsg.Message{Hint: raftmsg.LinkEcho, Index: m.Index, LogTerm: c.state.Term, Commit: c.lastIndex})
	case raftmsg.LinkEcho:
		boundProposals(c, m)
		if sentAt := time.Duration(m.Index); l.since <= sentAt && sentAt <= c.now {
			from.probes = probeTimes{hasAnswered: true, took: c.now - sentAt}
			c.offerIfFaster()
		}
	case raftmsg.LinkRequest:
		if from.id == c.leader.ID && c.now >= l.nextOfferAt && c.mayCampaign() && c.cfg.Report().IsServing() {
			c.resetProbes()
			l.offerUntil = c.now + time.Duration(m.Commit)
			c.sendProbes(m.Index)
		}
	case raftmsg.LinkOffer:
		if m.LogTerm == c.state.Term && l.slowChecks >= slowChecksMin && !c.isSilent() {
			c.yieldTo(from.id)
		}
	}
}

func (c *Core) offerIfFaster() {
	answered := slices.DeleteFunc(c.votingFollowers(), func(p *peer) bool { return !p.probes.hasAnswered })
	if l := &c.link; c.now < l.offerUntil && len(answered) >= len(c.members.Voters)/2 {
		l.offerUntil = 0
		c.sendLinkMessage(c.leader.ID, raftmsg.Message{Hint: raftmsg.LinkOffer, LogTerm: c.state.Term})
	}
}

// yieldTo lets a voter campaign at once. Raft's transfer would first send it all entries, and give
// up after an election timeout. If that voter loses, the others elect one with a longer log.
func (c *Core) yieldTo(successor uint64) {
	c.warnOfResignation("its link is much slower than those between the others")
	c.send(raftmsg.Message{Type: raftmsg.TimeoutNow, From: c.cfg.NodeID, To: successor, Term: c.state.Term})
	c.election.resignedUntil = c.now + resignedTimeouts*c.cfg.ElectionTimeout
	c.link.nextOfferAt = c.now + offerPause
}
