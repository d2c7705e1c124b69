package replica

import (
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
	"github.com/redoubt-db/redoubt/test/lib/race"
)

// simFleet is a group whose local members have clients. Each member gets ten reads a second, also
// while earlier reads wait. Every write has to reach every member, so fleets of all sizes get the
// same five writes a second.
type simFleet struct {
	*simGroup
	locals    []*simMember
	isStopped bool

	sent, received int // messages of the voters; a former leader counts too
	waitingReads   int
	writes         int // that were acknowledged
}

const simFleetPeriod = 100 * time.Millisecond

func newSimFleet(g *simGroup, size int) *simFleet {
	f := &simFleet{simGroup: g}
	for range size {
		f.join()
	}
	g.network.drops = func(m *raftmsg.Message) bool {
		if m.From <= uint64(g.voters) {
			f.sent++
		}
		if m.To <= uint64(g.voters) {
			f.received++
		}
		return false
	}
	g.mustReach("all members have a lease", f.allHaveLeases)
	return f
}

func (f *simFleet) join() *simMember {
	m := f.addLocal()
	f.mustReach("the member has joined", func() bool { return f.history.members.IsMember(m.id) })
	f.locals = append(f.locals, m)
	return m
}

func (f *simFleet) allHaveLeases() bool {
	for _, m := range f.locals {
		if !m.process.replica.HasLease() {
			return false
		}
	}
	return true
}

func (f *simFleet) repeat(period time.Duration, event func()) {
	if !f.isStopped {
		event()
		f.After(period, func() { f.repeat(period, event) })
	}
}

func (f *simFleet) startReader(m *simMember) {
	f.After(f.Around(simFleetPeriod/2), func() {
		f.repeat(simFleetPeriod, func() {
			f.waitingReads++
			m.do(func(p *simProcess) { p.readTokens("a", func() { f.waitingReads-- }) })
		})
	})
}

func (f *simFleet) write(m *simMember) {
	m.do(func(p *simProcess) { p.appendToken("a", func() { f.writes++ }) })
}

// rateDuring returns the messages from and to the voters, per member and second.
func (f *simFleet) rateDuring(work func()) float64 {
	began := f.Now()
	f.sent, f.received = 0, 0
	work()
	// A message between two voters counts twice.
	return float64(f.sent+f.received) / float64(len(f.locals)+2*(f.voters-1)) / (f.Now() - began).Seconds()
}

// simFleetFaults return when the fault has ended.
var simFleetFaults = []struct {
	name string
	run  func(f *simFleet)
}{
	{"a failover", func(f *simFleet) {
		f.leader().kill(2 * simElection)
		f.run(2 * simElection)
	}},
	{"a paused leader", func(f *simFleet) { f.pause(f.leader(), 3*simElection) }},
	{"a slow leader", func(f *simFleet) {
		for range 4 {
			f.pause(f.leader(), simElection*7/10)
			f.run(10 * time.Millisecond)
		}
	}},
	{"a partition", func(f *simFleet) {
		f.partition(2*simElection, f.locals[:len(f.locals)/2]...)
		f.run(2 * simElection)
	}},
	{"joins", func(f *simFleet) {
		for range 2 {
			f.startReader(f.join())
			f.run(simElection / 2)
		}
	}},
}

func (g *simGroup) pause(m *simMember, d time.Duration) {
	m.pausedUntil = m.stall("its process", d)
	g.run(d)
}

func TestFleetMessagesPerMemberDoNotGrow(t *testing.T) {
	race.SkipSlow(t)
	smallestRates := map[string]float64{}
	for _, size := range []int{4, 16, 64} {
		playScenario(t, simOptions{leases: true, clockRates: map[uint64]float64{1: 1, 2: 1, 3: 1}}, func(g *simGroup, _, _, _ *simMember) {
			f := newSimFleet(g, size)
			for _, m := range f.locals {
				f.startReader(m)
			}
			f.repeat(2*simFleetPeriod, func() { f.write(f.locals[f.Rand.IntN(size)]) })
			observe := func() { f.run(4 * simFleetPeriod) }
			normal := f.rateDuring(observe)
			for _, fault := range simFleetFaults {
				during := f.rateDuring(func() {
					fault.run(f)
					f.run(2 * time.Second)
				})
				writes := f.writes
				after := f.rateDuring(observe)
				t.Logf("%d local members, %s: %.0f messages before, %.0f during, %.0f after", size, fault.name, normal, during, after)
				if size == 4 {
					smallestRates[fault.name] = during
				}
				if during > 1.25*min(smallestRates[fault.name], normal) || after > 1.1*normal {
					t.Errorf("%d local members, %s: too many messages", size, fault.name)
				}
				if !f.allHaveLeases() || f.waitingReads > size/2 || f.writes == writes {
					g.Failf("%d local members have not recovered from %s: %d reads wait", size, fault.name, f.waitingReads)
				}
			}
			f.isStopped = true
		})
	}
}

// TestFleetWritesShareBroadcasts: all members write at once, as they do after a pause.
func TestFleetWritesShareBroadcasts(t *testing.T) {
	const size = 30
	playScenario(t, simOptions{leases: true}, func(g *simGroup, _, _, _ *simMember) {
		f := newSimFleet(g, size)
		f.run(simFleetPeriod)
		f.sent = 0
		for _, m := range f.locals {
			f.write(m)
		}
		areWritten := g.runUntil(simFleetPeriod, func() bool { return f.writes == size })
		if !areWritten || f.sent/size > size/2 {
			g.Failf("%d writes have cost %d messages per member", f.writes, f.sent/size)
		}
	})
}

// TestWaitingProposalsAreNotRepeated: the voters' disks stall for longer than a proposal's timeout.
func TestWaitingProposalsAreNotRepeated(t *testing.T) {
	const size = 12
	playScenario(t, simOptions{leases: true}, func(g *simGroup, a, b, c *simMember) {
		f, proposals := newSimFleet(g, size), 0
		f.run(simFleetPeriod)
		g.network.drops = func(m *raftmsg.Message) bool {
			if m.Type == raftmsg.Propose {
				proposals++
			}
			isEcho := m.Type == raftmsg.Ping && m.Hint == raftmsg.LinkEcho && m.From == a.id
			if isEcho && m.Commit < g.history.lastIndex()+size && f.writes == 0 {
				g.Failf("the answer to a probe leaves out waiting proposals")
			}
			return false
		}
		for _, m := range []*simMember{a, b, c} {
			m.diskStalledUntil = m.stall("its disk", attemptTimeout+simElection)
		}
		for _, m := range f.locals {
			f.write(m)
		}
		g.mustReach("all writes are acknowledged", func() bool { return f.writes == size })
		if proposals != size {
			g.Failf("%d writes took %d proposals", size, proposals)
		}
	})
}
