package replica

import (
	"cmp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/simulate"
)

// This file checks the rule of docs/guarantees.md: if a quorum can reach each other and write,
// their clients are served again within ten seconds, while the fault lasts.

const (
	forever = time.Hour

	// A hundredth of 15 MB and of 100 Mbit/s, so that the write takes as long.
	simLargeWrite = 150_000
	simSlowLink   = 125_000
)

// simLastingFault happens to a healthy group of at least three voters, and does not end.
type simLastingFault struct {
	name string
	// inject returns the member whose clients need not be served and which must not lead, or nil.
	inject      func(leader, follower *simMember) (broken *simMember)
	pauseMax    time.Duration // simServiceBound by default
	keepsLeader bool
	fillsLinks  bool
}

var simLastingFaults = []simLastingFault{
	{name: "killed leader", inject: func(m, _ *simMember) *simMember { m.kill(forever); return m }},
	{name: "wrong addresses", inject: func(m, _ *simMember) *simMember {
		all := m.currentMembers()
		for i, m := range all {
			m.misroute(all[(i+1)%len(all)], 2*time.Second)
		}
		m.run(2 * time.Second)
		return nil
	}},
	{name: "addresses that lead nowhere", inject: func(m, _ *simMember) *simMember {
		for _, m := range m.currentMembers() {
			m.network.dialsHangUntil[m.id] = m.Now() + 2*time.Second
			m.kill(0)
		}
		m.run(2 * time.Second)
		return nil
	}},
	{name: "dead connections", inject: func(m, _ *simMember) *simMember {
		for _, m := range m.currentMembers() {
			m.stallConns(1)
		}
		return nil
	}},
	{name: "leader loses large packets", inject: func(m, _ *simMember) *simMember {
		m.network.smallPacketsFrom = m.id
		m.writeLarge(4 * simSegmentBytes)
		return m
	}},
	{name: "slow disks", keepsLeader: true, inject: func(m, _ *simMember) *simMember { m.slowDisks(time.Second); return nil }},
	{name: "slow disk at the leader", inject: func(m, _ *simMember) *simMember { m.slowDisk(300 * time.Millisecond); return m }},
	{name: "slow disks and killed leader", inject: func(m, _ *simMember) *simMember {
		m.slowDisks(400 * time.Millisecond)
		m.kill(forever)
		return m
	}},
	{name: "large write on slow links", keepsLeader: true, inject: func(leader, follower *simMember) *simMember {
		for _, m := range leader.currentMembers() {
			m.limitLinks(simSlowLink)
		}
		simulate.Pick(leader.Run, leader, follower).writeLarge(simLargeWrite)
		return nil
	}},
	{name: "too many writes for the leader's link", fillsLinks: true, inject: func(m, _ *simMember) *simMember {
		m.limitLinks(simSlowLink / 4)
		m.writeLargeSeries(simLargeWrite / 8)
		return m
	}},
	{name: "too many writes for all links", fillsLinks: true, keepsLeader: true, inject: func(leader, _ *simMember) *simMember {
		for _, m := range leader.currentMembers() {
			m.limitLinks(simSlowLink)
		}
		leader.writeLargeSeries(simLargeWrite / 4)
		return nil
	}},
	{name: "slow follower", pauseMax: 3 * simElection, keepsLeader: true, inject: func(_, m *simMember) *simMember {
		m.limitLinks(simSlowLink / 50)
		m.slowDisk(time.Second)
		return m
	}},
	{name: "transfer to a stalled member", pauseMax: simElection * 3 / 4, inject: func(_, m *simMember) *simMember {
		m.partition(forever, m)
		m.run(8 * simElection)
		for i := range time.Duration(16) { // as Replica.Transfer does
			m.After(i*transferWait, func() { m.leaderOrAny().do(func(p *simProcess) { p.transferTo(m.id) }) })
		}
		return m
	}},
	{name: "hung log at the leader", inject: func(m, _ *simMember) *simMember {
		m.diskStalledUntil = m.stall("its disk", forever)
		return m
	}},
	{name: "hung store at the leader", inject: func(m, _ *simMember) *simMember {
		m.applyStalledUntil = m.stall("apply", forever)
		return m
	}},
}

func TestScenarioLastingFaults(t *testing.T) {
	for _, f := range simLastingFaults {
		t.Run(f.name, func(t *testing.T) {
			for _, isCache := range []bool{false, true} {
				playScenario(t, simOptions{leases: isCache, deferSyncs: isCache}, func(g *simGroup, _, _, _ *simMember) { g.outlast(f) })
				if testing.Short() {
					break
				}
			}
		})
	}
}

func (g *simGroup) slowDisks(delay time.Duration) {
	for _, m := range g.currentMembers() {
		m.slowDisk(delay)
	}
}

func (m *simMember) writeLarge(bytes int) {
	m.do(func(p *simProcess) { p.submitInternal("SET", "large", strings.Repeat("x", bytes)) })
}

// writeLargeSeries writes four times a second, for five seconds.
func (m *simMember) writeLargeSeries(bytes int) {
	for i := range time.Duration(20) {
		m.After(i*time.Second/4, func() { m.writeLarge(bytes) })
	}
}

// outlast injects a fault, and checks how long clients wait.
func (g *simGroup) outlast(f simLastingFault) {
	if f.fillsLinks {
		// With memory for less than one write, followers would need each of them several times.
		g.unappliedBytesMax = defaultUnapplied / 100
		for _, m := range g.currentMembers() {
			m.kill(0)
		}
		g.run(simQuietTime)
	}
	// An idle connection that has stalled earlier is replaced only at its next use.
	for _, m := range g.currentMembers() {
		m.eachConn(func(c *simConn) {
			if c.isStalled && !c.isClosed {
				c.update(func() { c.isReset = true })
			}
		})
	}
	g.run(2 * simElection)
	leader, term, voters := g.leader(), g.history.term, g.history.members.Voters
	if leader == nil || len(voters) < 3 || !slices.Contains(voters, leader.id) {
		return
	}
	g.writeTimeout = defaultWriteTimeout
	for _, m := range g.currentMembers() {
		m.do(func(p *simProcess) { p.batcher.o.WriteTimeout = g.writeTimeout })
	}
	g.Notef("from now on: %s", f.name)
	broken := f.inject(leader, g.member(voters[(slices.Index(voters, leader.id)+1)%len(voters)]))
	start := g.Now()
	g.Measure(f.name, g.longestPause(broken, cmp.Or(f.pauseMax, simServiceBound)))
	hasResigned := func() bool { return broken == nil || broken.process == nil || !broken.process.knownLeader.IsSelf }
	if !g.runUntil(max(0, start+simServiceBound-g.Now()), hasResigned) {
		g.failWithStates("member %d is broken, and stays the leader", broken.id)
	}
	// A term of deferred syncs ends when a voter falls behind.
	if f.keepsLeader && (g.leader() != leader || !g.deferSyncs && g.history.term != term) {
		g.failWithStates("member %d is healthy, and was deposed", leader.id)
	}
}

// longestPause lets clients at all other members write and then read. It returns the longest time
// until a request, or a later one at the same member, was served.
func (g *simGroup) longestPause(broken *simMember, limit time.Duration) (longest time.Duration) {
	const duration, interval = 7 * time.Second, 200 * time.Millisecond
	members := slices.DeleteFunc(g.currentMembers(), func(m *simMember) bool { return m == broken })
	waitingSince := make([]time.Duration, len(members)) // since the start, like the next times
	for start := g.Now(); slices.Min(waitingSince) < duration && !g.Failed(); g.run(interval) {
		for i, m := range members {
			sentAt := g.Now() - start
			served := func() {
				longest = max(longest, g.Now()-start-waitingSince[i])
				waitingSince[i] = max(waitingSince[i], sentAt+interval)
			}
			m.do(func(p *simProcess) { p.appendToken("a", func() { p.later(0, func() { p.readTokens("a", served) }) }) })
			if max(longest, sentAt-waitingSince[i]) > limit {
				g.failWithStates("clients wait longer than %d ms", uint64(limit.Milliseconds()))
			}
		}
	}
	return longest
}
