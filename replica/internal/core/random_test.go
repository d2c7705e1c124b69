package core

import (
	"flag"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

var (
	firstSeed = flag.Uint64("seed", 1, "the first seed of TestRandomFaults")
	seedCount = flag.Uint64("seeds", 60, "how many seeds TestRandomFaults runs")
)

const faultTime = 30 * time.Second // of one seed

// faults are what can happen to a member. Each seed chooses its own mix.
var faults = []func(g *group, m *member){
	func(g *group, m *member) { m.kill(); g.after(g.duration(), m.start) },
	func(g *group, m *member) { m.cutPower(); g.after(g.duration(), m.start) },
	func(g *group, m *member) { m.pausedUntil = g.now + g.duration() },
	func(g *group, m *member) { m.diskStalledUntil = g.now + g.duration() },
	func(g *group, m *member) { m.applyStalledUntil = g.now + g.duration() },
	func(g *group, m *member) { g.isolate(m.id); g.after(g.duration(), func() { clear(g.cut) }) },
	func(g *group, m *member) {
		g.cut[[2]uint64{m.id, g.anyMember().id}] = true
		g.after(g.duration(), func() { clear(g.cut) })
	},
	func(g *group, _ *member) {
		g.lossRate, g.jitter = 0.2*float64(g.rand.IntN(2)), 20*float64(g.rand.IntN(2))
	},
	func(g *group, m *member) { m.do(func(now time.Duration) { m.core.Transfer(now, g.anyMember().id) }) },
	func(_ *group, m *member) { m.do(func(time.Duration) { m.syncMachine(false) }) },
	func(_ *group, m *member) { m.do(func(time.Duration) { m.syncMachine(true) }) },
	func(g *group, m *member) { m.do(func(time.Duration) { g.changeMembers(m) }) },
}

// duration returns a time between a millisecond and four seconds.
func (g *group) duration() time.Duration {
	return ms << g.rand.IntN(12) * time.Duration(10+g.rand.IntN(10)) / 10
}

// anyMember prefers the leader, since most rules are about it.
func (g *group) anyMember() *member {
	if leader := g.leader(); leader != nil && g.rand.IntN(4) == 0 {
		return leader
	}
	for {
		if m := g.members[g.rand.IntN(len(g.members))]; !m.hasLeft {
			return m
		}
	}
}

func (g *group) changeMembers(at *member) {
	switch m, known := g.anyMember(), &at.core.members; {
	case known.IsMember(m.id) && g.rand.IntN(len(known.Voters)+2) > 2:
		g.after(0, func() { at.change(raftmsg.Remove, m.id) })
	case known.IsMember(m.id) && !known.IsVoter(m.id):
		g.after(0, func() { at.change(raftmsg.AddVoter, m.id) })
	case !known.IsMember(m.id):
		g.after(0, func() { at.change(raftmsg.AddLearner, m.id) })
	case len(g.members) < 9:
		m = g.addMember()
		g.after(0, func() { at.change(raftmsg.AddLearner, m.id) })
	}
}

// runRandomFaults runs one seed, with quiet phases, and then requires the group to serve.
func runRandomFaults(t *testing.T, seed uint64) *group {
	choice := rand.New(rand.NewPCG(seed, 1))
	g := newGroup(t, seed, []int{1, 2, 3, 3, 3, 5}[choice.IntN(6)], groupOptions{
		leases: choice.IntN(2) == 0, deferSyncs: choice.IntN(2) == 0, latency: ms << choice.IntN(6) / 4, diskTime: ms << choice.IntN(7) / 4,
	})
	var mix []func(*group, *member)
	for _, f := range faults {
		mix = append(mix, slices.Repeat([]func(*group, *member){f}, []int{0, 1, 1, 4}[choice.IntN(4)])...)
	}
	for end := g.now + faultTime; g.now < end; {
		writes, faultEvery := g.rand.IntN(3) > 0, 5<<g.rand.IntN(6)
		for range 200 {
			switch m := g.anyMember(); {
			case g.rand.IntN(faultEvery) == 0 && len(mix) > 0:
				mix[g.rand.IntN(len(mix))](g, m)
			case writes && g.rand.IntN(2) == 0:
				m.write(byte('a'+g.rand.IntN(4)), func(error) {})
			default:
				m.read(func(error) {})
			}
			g.run(time.Duration(g.rand.ExpFloat64() * float64(8*ms)))
		}
	}
	g.lossRate, g.jitter = 0, 0
	g.run(10 * time.Second) // every fault ends
	g.requireService()
	return g
}

// requireService fails unless all members write and read, or one says that lost entries prevent it.
func (g *group) requireService() {
	leader := g.leader()
	if leader == nil {
		for _, m := range g.members {
			if m.core == nil {
				continue
			}
			if _, stopped := m.core.Recovery(m.clock()); stopped {
				g.reached["power losses stop the group"]++
				return
			}
		}
		g.fail("there is no leader, and no member says why")
	}
	members := leader.core.members
	if len(members.Removed) > 0 {
		g.reached["a member is removed"]++
	}
	for _, id := range slices.Concat(members.Voters, members.Learners) {
		m := g.member(id)
		g.mustWrite(m)
		if g.mustRead(m); m.core.guard.lostEntriesTerm != 0 {
			g.reached["a member recovers from a power loss"]++
		}
	}
}

// TestRandomFaults runs in a bubble of package synctest, so that the log's own clock stands still.
func TestRandomFaults(t *testing.T) {
	count, reached := *seedCount, map[string]int{}
	if testing.Short() {
		count = 5
	}
	for seed := *firstSeed; seed < *firstSeed+count && !t.Failed(); seed++ {
		synctest.Test(t, func(t *testing.T) {
			for state, n := range runRandomFaults(t, seed).reached {
				reached[state] += n
			}
		})
	}
	t.Log(reached)
	for _, state := range []string{
		"a snapshot is installed", "an installation is finished at startup", "a member is removed", "a member recovers from a power loss",
		"power losses stop the group", "a read passes entries of other keys",
	} {
		if count >= 60 && !t.Failed() && reached[state] == 0 {
			t.Errorf("never reached: %s", state)
		}
	}
}

func TestSeedRepeatsItsRun(t *testing.T) {
	for seed := range uint64(3) {
		synctest.Test(t, func(t *testing.T) {
			if a, b := runRandomFaults(t, seed), runRandomFaults(t, seed); a.traceHash != b.traceHash || a.count != b.count {
				t.Errorf("seed %d: two runs differ, with %d and %d events", seed, a.count, b.count)
			}
		})
	}
}
