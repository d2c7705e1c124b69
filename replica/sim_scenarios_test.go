package replica

import (
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
	"github.com/redoubt-db/redoubt/test/lib/simulate"
)

// These scenarios need more coincidences than random faults bring. The simulation's checks judge
// them too, and each fails with its bug from test/lib/simulate/testdata/bugs.txt.

func playScenario(t *testing.T, o simOptions, play func(g *simGroup, a, b, c *simMember)) {
	o.voters = 3
	simCampaign.Play(t, 1, func(r *simulate.Run) {
		g := newSimGroup(r, o)
		defer g.close()
		play(g, g.member(1), g.member(2), g.member(3))
		g.endFaults()
		if g.servesAgain() {
			g.compareMembers()
		}
	})
}

// mustReach runs until the next step of a scenario is possible.
func (g *simGroup) mustReach(what string, condition func() bool) {
	if !g.runUntil(simServiceBound, condition) {
		g.Failf("the scenario does not get to the point where %s", what)
	}
}

func (m *simMember) takeOver()   { m.do(func(p *simProcess) { p.transferTo(m.id) }) }
func (m *simMember) leads() bool { return m.leader() == m }

// TestScenarioCandidateForgetsItsTerm: the votes of the others could elect a candidate that has not
// saved its term. After a restart it would win that term again.
func TestScenarioCandidateForgetsItsTerm(t *testing.T) {
	playScenario(t, simOptions{}, func(g *simGroup, a, b, c *simMember) {
		b.diskStalledUntil = b.stall("its disk", simElection/2)
		g.network.drops = func(m *raftmsg.Message) bool {
			return m.From == b.id && m.Type == raftmsg.Append || m.Type == raftmsg.PreVote && m.From != b.id
		}
		b.takeOver()
		g.run(simElection / 4)
		b.kill(0)
		g.run(6 * simElection)
	})
}

// TestScenarioRestartKeepsPromise: a voter restarts just before a candidate's request arrives.
func TestScenarioRestartKeepsPromise(t *testing.T) {
	playScenario(t, simOptions{leases: true}, func(g *simGroup, a, b, c *simMember) {
		campaigns := false
		g.network.drops = func(m *raftmsg.Message) bool {
			campaigns = campaigns || m.Type == raftmsg.PreVote
			return m.From == a.id && m.To == c.id
		}
		g.mustReach("c campaigns", func() bool { return campaigns })
		g.partition(time.Hour, a)
		b.kill(0)
		g.mustServe(c)
	})
}

// TestScenarioDeposedLeaderGetsNoPromise: a paused leader wakes up, and only the messages of leases
// get through.
func TestScenarioDeposedLeaderGetsNoPromise(t *testing.T) {
	playScenario(t, simOptions{leases: true}, func(g *simGroup, a, b, _ *simMember) {
		a.pausedUntil = a.stall("its process", 6*simElection)
		g.network.drops = func(m *raftmsg.Message) bool { return m.To == a.id && m.Type != raftmsg.Ping }
		for _, m := range g.members[1:] { // a renewal of the new leader would make them ignore those of a
			m.do(func(p *simProcess) { p.replica.SetLeases(false) })
		}
		g.mustServe(b)
		for _, m := range g.members[1:] {
			m.do(func(p *simProcess) { p.replica.SetLeases(!m.leads()) })
		}
		g.run(8 * simElection)
	})
}

// TestScenarioHolderWithSlowClock: a write waits for a lease that a slow clock measures.
func TestScenarioHolderWithSlowClock(t *testing.T) {
	playScenario(t, simOptions{leases: true, clockRates: map[uint64]float64{1: 1.14, 3: 0.86}}, func(g *simGroup, a, _, c *simMember) {
		g.mustReach("c has a lease", c.process.replica.HasLease)
		g.partition(time.Hour, c)
		a.do(func(p *simProcess) { p.replica.SetLeases(false) }) // further grants would make it wait longer
		for range 100 {
			a.do(func(p *simProcess) { p.appendToken("a", func() {}) })
			g.run(simElection / 100)
		}
	})
}

// TestScenarioRecoveryCostsNoElection: the leader hands over instead of stepping down.
func TestScenarioRecoveryCostsNoElection(t *testing.T) {
	playScenario(t, simOptions{deferSyncs: true}, func(g *simGroup, a, b, c *simMember) {
		g.mustServe(a)
		c.cutPower(0, 0)
		if g.run(simElection / 2); !a.leads() || c.process.replica.Recovery().Recovering {
			g.Failf("member 3 has not recovered under the same leader")
		}
	})
}

// TestScenarioMissingFollowerChangesNoLeader: only one that may have crashed needs a new term.
func TestScenarioMissingFollowerChangesNoLeader(t *testing.T) {
	playScenario(t, simOptions{deferSyncs: true, leases: true}, func(g *simGroup, a, _, c *simMember) {
		for _, crashes := range []bool{false, true} {
			g.mustServe(c)
			g.run(2 * simElection)
			term := g.history.term
			if crashes {
				c.cutPower(time.Hour, 0)
			} else {
				c.do(func(p *simProcess) { p.shutDown(time.Hour) })
			}
			if g.run(8 * simElection); c.process != nil || !a.leads() || g.history.term > term != crashes {
				g.Failf("crash: %v; member 1 leads: %v; term %d, then %d", crashes, a.leads(), term, g.history.term)
			}
			g.endFaults()
		}
	})
}

// TestScenarioResumeKeepsSyncedEntry: a and c sync an entry, which the first entry of a later term
// commits. Both then lose power, while b has a stray entry from a term in between.
func TestScenarioResumeKeepsSyncedEntry(t *testing.T) {
	playScenario(t, simOptions{deferSyncs: true, resume: true}, func(g *simGroup, a, b, c *simMember) {
		elect := func(m, isolated *simMember) {
			g.endFaults()
			g.partition(time.Hour, isolated)
			g.network.drops = func(x *raftmsg.Message) bool {
				return x.Type == raftmsg.Append || x.Type == raftmsg.PreVote && x.From != m.id
			}
			g.mustReach("the next member leads", m.leads)
		}
		g.partition(time.Hour, a)
		a.do(func(p *simProcess) { p.appendToken("a", func() {}) })
		entry := a.process.replica.status.LastIndex + 1
		elect(b, a)
		elect(a, b)

		// The leader saves its first entry only when all members may defer their syncs.
		g.endFaults()
		a.diskStalledUntil, a.syncStalledUntil, c.syncStalledUntil = g.Now()+simElection*3/5, time.Hour, time.Hour
		g.network.drops = func(m *raftmsg.Message) bool { return m.Type == raftmsg.Append }
		g.run(simElection * 2 / 5)
		a.do((*simProcess).compact) // its record says that the following ones may be deferred
		g.network.drops = func(m *raftmsg.Message) bool {
			if m.Index < entry && len(m.Entries) > 1 {
				m.Entries = m.Entries[:1] // so that c syncs it separately
			}
			return m.Type == raftmsg.Append && m.To == b.id
		}
		g.mustReach("the entry is applied", func() bool { return g.history.lastIndex() >= entry })
		a.cutPower(0, 0)
		c.cutPower(0, 0)
	})
}
