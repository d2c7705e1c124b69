package replica

import (
	"slices"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/race"
	"github.com/redoubt-db/redoubt/test/lib/simulate"
)

var simCampaign = simulate.Campaign{
	Package: "replica", Flags: simulate.NewFlags(), Simulate: simulateGroup,
	Seeds:       []uint64{1, 2, 3, 4, 12, 27, 44, 62, 77, 5, 10, 15, 20},
	FailedSeeds: []uint64{3072, 28148, 700589, 701356},
	RareStates: []string{
		"a batch is in the log twice",
		"a disk error ends a process",
		"a group resumes without its last writes",
		"a key is evicted",
		"a script exceeds its footprint",
		"a kill during the installation of a snapshot",
		"a leader replaces a follower's entries",
		"a local member holds a lease",
		"a local member runs on after its removal",
		"a power loss tears a write",
		"a process dies during its startup",
		"a read passes writes of other keys",
		"a script or transaction passes writes of other keys",
		"a write is refused for lack of a quorum",
		"an installation is finished at startup",
		"one of two voters is removed",
		"power losses stop the group",
		"replies are lost in a snapshot",
		"the transfer of a snapshot breaks off",
	},
}

func TestSimulation(t *testing.T) { simCampaign.Test(t) }
func TestSimulationRepeats(t *testing.T) {
	race.SkipSlow(t)
	simCampaign.TestRepeats(t)
}

const (
	simPhases    = 14
	simPhaseTime = 2 * time.Second
	simQuietTime = 4 * time.Second // after which no pause or late message is left
)

func simulateGroup(r *simulate.Run) {
	g := newSimGroup(r, simOptions{
		voters: simulate.Pick(r, 1, 2, 3, 3, 3, 3, 4, 5), leases: r.OneIn(2), deferSyncs: r.OneIn(2), resume: r.OneIn(2),
		latency: time.Millisecond << r.Rand.IntN(6) / 4, diskTime: time.Millisecond << r.Rand.IntN(7) / 4,
		writeTimeout: simulate.Pick(r, simElection, 4*simElection, defaultWriteTimeout), durableOneIn: simulate.Pick(r, 0, 0, 10, 100),
		hasLocals: r.Seed%5 == 0,
	})
	defer g.close()
	g.runFaults()
}

// runFaults runs a random mix of faults, and checks the group afterwards.
func (g *simGroup) runFaults() {
	r := g.Run
	mix := []simFault{simulate.Pick(r, simFaults...)}
	for _, f := range simFaults {
		mix = append(mix, slices.Repeat([]simFault{f}, simulate.Pick(r, 0, 0, 0, 1, 4))...)
	}
	for range simPhases {
		if g.hasLocals {
			g.changeLocals()
		}
		g.runPhase(mix)
	}
	g.onMoment = func(*simMember) {}
	g.run(simQuietTime) // for the faults that are scheduled
	g.endFaults()
	g.run(simQuietTime)
	if !g.servesAgain() {
		return
	}
	if g.OneIn(3) {
		g.loseOneVoter()
	} else {
		g.outlast(simulate.Pick(r, simLastingFaults...))
	}
	g.endFaults()
	if g.servesAgain() {
		g.compareMembers()
	}
}

// runPhase runs clients and faults at rates of its own. Some phases have no writes or no faults.
func (g *simGroup) runPhase(mix []simFault) {
	writeOneIn, faultOneIn := simulate.Pick(g.Run, 0, 2, 2, 8), simulate.Pick(g.Run, 0, 12, 40, 80)
	aimOneIn, aimedLeft := simulate.Pick(g.Run, 0, 2, 6), 3
	strike := func(m *simMember) { simulate.Pick(g.Run, mix...)(m, g.faultDuration()) }
	g.onMoment = func(m *simMember) {
		if aimedLeft > 0 && g.OneIn(aimOneIn) {
			aimedLeft--
			victim := simulate.Pick(g.Run, m, m, g.anyMember())
			g.After(g.Around(simulate.Pick(g.Run, 0, g.latency, g.diskTime, 2*(g.latency+g.diskTime))), func() { strike(victim) })
		}
	}
	for end := g.Now() + simPhaseTime; g.Now() < end && !g.Failed(); {
		switch m := g.anyMember(); {
		case g.OneIn(faultOneIn):
			for strike(m); g.OneIn(4); {
				strike(g.anyMember())
			}
		case g.OneIn(writeOneIn):
			m.do((*simProcess).randomWrite)
		default:
			m.do((*simProcess).randomRead)
		}
		g.run(g.Around(simulate.Pick[time.Duration](g.Run, 1, 10, 70) * time.Millisecond))
	}
}

// servesAgain follows the advice of an alarm, and reports whether the group serves.
func (g *simGroup) servesAgain() bool {
	if g.requireServiceOrAlarm(nil) {
		return true
	}
	g.Reach("power losses stop the group")
	g.Notef("the operator sets resume-after-power-loss")
	g.resume = true
	if g.requireServiceOrAlarm(nil) {
		return true
	}
	// With a learner or a lost voter, only redoubt recover helps.
	for _, m := range g.currentMembers() {
		if p := m.process; p != nil && (len(p.replica.members.Load().Learners) > 0 || p.knownChange != g.history.members.ChangeIndex) {
			return false
		}
	}
	g.failWithStates("the group does not resume after term %d", g.history.term)
	return false
}

// loseOneVoter checks that the group outlasts a fault that does not end.
func (g *simGroup) loseOneVoter() {
	g.run(simElection)
	if len(g.history.members.Voters) < 3 {
		return
	}
	m := g.anyMember()
	if g.OneIn(3) {
		g.anyMember().losePower(g.faultDuration())
		g.run(g.faultDuration())
	}
	switch g.Rand.IntN(3) {
	case 0:
		m.kill(forever)
	case 1:
		m.diskStalledUntil = m.stall("its disk", forever)
	default:
		g.partition(forever, m)
	}
	// Followers can serve under a leader whose disk hangs, but nobody would expire keys.
	if g.requireServiceOrAlarm(m) && !g.runUntil(simServiceBound, func() bool { return g.leader() != m }) {
		g.failWithStates("member %d is broken, and stays the leader", m.id)
	}
}

func (g *simGroup) compareMembers() {
	g.run(simElection)
	var want uint64
	caughtUp := func() bool {
		return !slices.ContainsFunc(g.currentMembers(), func(m *simMember) bool {
			return m.process == nil || m.process.replica.machineIndex < g.history.lastIndex()
		})
	}
	if !g.runUntil(simServiceBound, caughtUp) {
		g.failWithStates("not all members apply entry %d", g.history.lastIndex())
	}
	for _, m := range g.currentMembers() {
		m.do(func(p *simProcess) {
			for _, key := range simKeys {
				g.clients.ledger.BeginRead(key).Read(p.get(key))
			}
			hash := g.ContentHash(p.machine)
			p.notef("has hash %016x after entry %d", hash, p.replica.machineIndex)
			if orElse(&want, hash); hash != want {
				g.Failf("member %d has other data", m.id)
			}
		})
	}
}
