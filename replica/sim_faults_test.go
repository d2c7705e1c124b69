package replica

import (
	"cmp"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/internal/nodeid"
	"github.com/redoubt-db/redoubt/replica/internal/core"
	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
	"github.com/redoubt-db/redoubt/test/lib/simulate"
)

// simFault happens to a member, or starts there. d is how long it lasts.
type simFault func(m *simMember, d time.Duration)

// simFaults are all faults, and what operators do. Each seed chooses its own mix.
var simFaults = []simFault{
	(*simMember).kill,
	(*simMember).losePower,
	func(m *simMember, d time.Duration) { m.pausedUntil = m.stall("its process", d) },
	func(m *simMember, d time.Duration) { m.diskStalledUntil = m.stall("its disk", d) },
	func(m *simMember, d time.Duration) { m.syncStalledUntil = m.stall("its deferred syncs", d) },
	func(m *simMember, d time.Duration) { m.applyStalledUntil = m.stall("apply", d) },
	func(m *simMember, d time.Duration) { m.partition(d, m) },
	func(m *simMember, d time.Duration) { m.partition(d, m, m.anyMember()) },
	func(m *simMember, d time.Duration) {
		to := m.anyMember()
		m.notef("cannot reach member %d for %v", to.id, 2*d)
		m.cut(m, to, 2*d)
	},
	func(m *simMember, _ time.Duration) {
		n := &m.network
		for _, rate := range []*int{&n.lossOneIn, &n.duplicateOneIn, &n.delayOneIn} {
			*rate = simulate.Pick(m.Run, 0, 0, 5, 30)
		}
		n.jitter = m.latency * simulate.Pick[time.Duration](m.Run, 0, 1, 10)
		m.Notef("the network loses 1/%d, duplicates 1/%d, holds back 1/%d; jitter %v",
			n.lossOneIn, n.duplicateOneIn, n.delayOneIn, n.jitter)
	},
	func(m *simMember, _ time.Duration) { m.stallConns(simulate.Pick(m.Run, 1, 4, 16)) },
	func(m *simMember, d time.Duration) { m.misroute(m.anyMember(), d) },
	func(m *simMember, _ time.Duration) { m.limitLinks(simulate.Pick(m.Run, 0, 0, 20_000, 200_000)) },
	func(m *simMember, d time.Duration) { m.slowDisk(simulate.Pick(m.Run, 0, 0, d/4)) },
	func(m *simMember, d time.Duration) { // between two operations of the disk, perhaps of a startup
		m.opsBeforeFault = m.Rand.IntN(1 << m.Rand.IntN(6))
		m.diskFault = simulate.Pick(m.Run, (*simProcess).failDisk,
			func(*simProcess) error { m.kill(d); return nil },
			func(*simProcess) error { m.losePower(d); return nil })
	},
	func(m *simMember, d time.Duration) { // a whole site
		for _, other := range m.currentMembers() {
			m.After(m.Around(m.latency), func() { other.losePower(m.Around(d)) })
		}
	},
	func(m *simMember, d time.Duration) { m.do(func(p *simProcess) { p.shutDown(d) }) },
	func(m *simMember, _ time.Duration) { m.do(func(p *simProcess) { p.transferTo(m.anyMember().id) }) },
	func(m *simMember, d time.Duration) { // the leader chooses, while a member is about to stop
		end := m.Now() + d
		m.do(func(p *simProcess) { p.replica.opts.IsStopping = func() bool { return m.Now() < end } })
		m.After(d/2, func() { m.anyMember().do(func(p *simProcess) { p.transferTo(core.AnyVoter) }) })
	},
	func(m *simMember, _ time.Duration) { m.do((*simProcess).compact) },
	func(m *simMember, _ time.Duration) {
		m.notef("flushes its store")
		m.do(func(p *simProcess) { p.Must(p.machine.Sync()) })
	},
	func(m *simMember, d time.Duration) {
		m.notef("turns leases off for %v", d)
		m.do(func(p *simProcess) {
			p.replica.SetLeases(false)
			p.later(d, func() { p.replica.SetLeases(p.leases) })
		})
	},
	(*simMember).changeMembers,

	// Sequences that single faults would rarely form.
	func(m *simMember, d time.Duration) { // some members lose power right after a write
		end := m.Now() + simElection
		m.do(func(p *simProcess) {
			p.appendToken("a", func() {
				for _, other := range m.currentMembers() {
					if m.Now() < end && !m.OneIn(3) {
						m.After(0, func() { other.losePower(m.Around(d)) })
					}
				}
			})
		})
	},
	func(m *simMember, _ time.Duration) { // a member is replaced, or the group is rearranged
		for i := range time.Duration(4) {
			m.After(i*simElection/4, func() { m.changeMembers(0) })
		}
	},
	func(m *simMember, d time.Duration) { // a member needs a snapshot
		m.partition(d, m)
		m.After(d*9/10, func() { m.leaderOrAny().do((*simProcess).compact) })
	},
	func(m *simMember, d time.Duration) { // a member misses a transfer
		m.partition(d, m)
		m.leaderOrAny().do(func(p *simProcess) { p.transferTo(m.anyMember().id) })
	},
	func(m *simMember, d time.Duration) { // a voter restarts while a candidate is waiting
		leader := m.leaderOrAny()
		leader.notef("cannot reach member %d for %v", m.id, 2*d)
		m.cut(leader, m, 2*d)
		m.After(d, func() {
			m.partition(d, leader)
			m.anyMember().kill(0)
		})
	},
}

// faultDuration returns a time between a millisecond and three seconds, often near the timeouts.
func (g *simGroup) faultDuration() time.Duration {
	if g.OneIn(3) {
		return g.Around(2 * simElection)
	}
	return g.Around(2 * time.Millisecond << g.Rand.IntN(11))
}

// anyMember prefers the leader, since most rules are about it.
func (g *simGroup) anyMember() *simMember {
	if leader := g.leader(); leader != nil && g.OneIn(4) {
		return leader
	}
	for {
		if m := simulate.Pick(g.Run, g.members...); !m.hasLeft {
			return m
		}
	}
}

func (g *simGroup) leaderOrAny() *simMember { return cmp.Or(g.leader(), g.anyMember()) }

func (m *simMember) stall(what string, d time.Duration) (until time.Duration) {
	m.notef("stalls %s for %v", what, d)
	return m.Now() + d
}

func (m *simMember) slowDisk(delay time.Duration) {
	m.notef("takes %v longer for each save", delay)
	m.saveDelay = delay
}

func (m *simMember) losePower(d time.Duration) { m.cutPower(d, simulate.Pick(m.Run, 0, 2)) }

// shutDown closes a follower. Close would make a leader wait for a transfer, and any member for
// its disk and its machine.
func (p *simProcess) shutDown(downtime time.Duration) {
	if p.replica.Leader().IsSelf || p.isApplying || p.isSaving {
		return
	}
	p.notef("shuts down")
	p.batcher.Close()
	p.replica.signOff()
	p.later(0, func() { // the goodbye leaves between two events
		if !p.isApplying && !p.isSaving {
			if err := p.replica.Close(); !p.hadDiskError {
				p.Must(err)
			}
		}
		p.kill(downtime)
	})
}

// changeMembers takes one step of adding, promoting or removing a member. Together these steps
// replace members, also those that are down.
func (m *simMember) changeMembers(time.Duration) {
	if m.process == nil {
		return
	}
	known, node, kind := m.process.replica.members.Load(), m.anyMember(), raftmsg.AddLearner
	switch {
	case nodeid.IsLocal(node.id):
		return
	case slices.Contains(known.Removed, node.id): // it learns that from RAFT HELLO
		node.do((*simProcess).leave)
		return
	case !known.IsMember(node.id):
	case !known.IsVoter(node.id) && len(known.Voters) < 5 && !m.OneIn(4):
		kind = raftmsg.AddVoter
	case len(known.Voters)+len(known.Learners)+m.Rand.IntN(3) > m.voters+1:
		kind = raftmsg.Remove
	case len(m.members)-len(known.Removed) < m.voters+2:
		node = m.addMember()
	}
	m.do(func(p *simProcess) { p.proposeChange(kind, node.id) })
}

// endFaults repairs everything, and starts all members.
func (g *simGroup) endFaults() {
	g.Notef("the faults end")
	g.network = newSimNetwork()
	for _, m := range g.members {
		m.diskFault = nil
		m.downUntil, m.diskStalledUntil, m.applyStalledUntil, m.saveDelay = 0, 0, 0, 0
		m.start()
	}
}
