package replica

import (
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/internal/nodeid"
	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
	"github.com/redoubt-db/redoubt/sm"
)

// With simOptions.hasLocals, local members come and go, and get all faults and clients that other
// members get. Package members is not part of the simulation, so this file takes its steps. A clone
// or a member that returns after its removal is a new node here, while the old process may run on.

// simNumber returns the position of a node in the order of their first starts.
func simNumber(id uint64) uint64 {
	if nodeid.IsLocal(id) {
		return (id - nodeid.Local(0)) / 2
	}
	return id
}

// addLocal starts a local member, and asks once to add it.
func (g *simGroup) addLocal() *simMember {
	m := g.addNode(nodeid.Local(uint64(len(g.members) + 1)))
	g.leaderOrAny().do(func(p *simProcess) {
		p.submit(simRequest(sm.MemberCommand, formatUint(m.id), "raft", "client", ""), func(_ []byte, _ uint64, err error) {
			if err == nil {
				p.later(0, func() { p.proposeChange(raftmsg.AddLearner, m.id) })
			}
		})
	})
	return m
}

func (g *simGroup) mustAddLocal() *simMember {
	m := g.addLocal()
	g.mustServe(m)
	return m
}

// changeLocals is called before each phase.
func (g *simGroup) changeLocals() {
	count := 0
	for _, m := range g.members {
		if !nodeid.IsLocal(m.id) || m.hasLeft {
			continue
		}
		switch isMember := g.history.members.IsMember(m.id); {
		case isMember && g.OneIn(4):
			if g.OneIn(2) {
				m.losePower(forever)
			}
			g.After(g.Around(simPhaseTime/2), func() { g.leaderOrAny().do(func(p *simProcess) { p.proposeChange(raftmsg.Remove, m.id) }) })
		case isMember:
			if count++; m.process != nil && m.process.replica.HasLease() {
				g.Reach("a local member holds a lease")
			}
		case m.process != nil && m.process.replica.machineIndex > 0:
			g.Reach("a local member runs on after its removal")
			g.leaderOrAny().do(func(p *simProcess) { p.submitInternal(sm.MemberCommand, formatUint(m.id)) })
			g.After(simPhaseTime/2, func() { m.do((*simProcess).leave) })
		}
	}
	if count < 3 && g.leader() != nil {
		g.After(g.Around(simPhaseTime/2), func() { g.addLocal() })
	}
}

// timeOfWrite returns how long a member takes to acknowledge a write.
func (g *simGroup) timeOfWrite(m *simMember) time.Duration {
	began, isDone := g.Now(), false
	m.do(func(p *simProcess) { p.appendToken("a", func() { isDone = true }) })
	g.mustReach("the write is acknowledged", func() bool { return isDone })
	return g.Now() - began
}

// TestScenarioStallingMemberLosesItsLease: a machine stands still for 0.4 s in every 3 s.
func TestScenarioStallingMemberLosesItsLease(t *testing.T) {
	playScenario(t, simOptions{leases: true}, func(g *simGroup, a, _, c *simMember) {
		for _, m := range []*simMember{c, g.mustAddLocal()} {
			delaysWrite := func() bool {
				m.pausedUntil = m.stall("its process", 400*time.Millisecond)
				defer g.run(2600 * time.Millisecond)
				return g.timeOfWrite(a) > 100*time.Millisecond
			}
			for range 2 { // the leader forgets the first series
				g.mustReach("the member has a lease", m.process.replica.HasLease)
				if !delaysWrite() || !m.process.replica.HasLease() {
					g.Failf("member %d has lost its lease for a single stall", m.id)
				}
				delayed := 0
				for range 10 {
					if delaysWrite() {
						delayed++
					}
				}
				if g.mustServe(m); delayed > 3 {
					g.Failf("%d of 10 further stalls of member %d have delayed a write", delayed, m.id)
				}
				g.run(time.Minute)
			}
		}
	})
}

// TestScenarioLocalMemberDefersItsSyncs: writes wait for a holder of a lease, but not for its disk.
func TestScenarioLocalMemberDefersItsSyncs(t *testing.T) {
	playScenario(t, simOptions{leases: true, deferSyncs: true}, func(g *simGroup, a, _, _ *simMember) {
		m := g.mustAddLocal()
		g.mustReach("the member has a lease", m.process.replica.HasLease)
		m.syncStalledUntil = m.stall("its deferred syncs", simElection/10)
		if g.timeOfWrite(a); m.process.unsyncedSince == 0 {
			g.Failf("the write has waited for a sync of the local member")
		}
		m.cutPower(0, 0)
		if g.mustServe(m); !a.leads() {
			g.Failf("the power loss of a local member has deposed the leader")
		}
	})
}
