package replica

import "testing"

// loseAcknowledgedWrite lets the leader commit a write with one follower, which then loses power.
func (g *simGroup) loseAcknowledgedWrite(leader, follower, absent *simMember) {
	g.mustServe(leader)
	g.run(2 * simElection)
	follower.syncStalledUntil = follower.stall("its deferred syncs", simElection)
	g.partition(forever, absent)
	isAcknowledged := false
	leader.do(func(p *simProcess) { p.appendToken("a", func() { isAcknowledged = true }) })
	g.mustReach("the write is acknowledged", func() bool { return isAcknowledged })
	follower.cutPower(0, 0)
}

// TestScenarioLastLeaderIsElectedAgain: a quorum is left only with a voter that has lost entries.
func TestScenarioLastLeaderIsElectedAgain(t *testing.T) {
	playScenario(t, simOptions{deferSyncs: true}, func(g *simGroup, a, b, c *simMember) {
		g.loseAcknowledgedWrite(a, b, c)
		g.mustServe(b)
	})
}

// TestScenarioFormerLeaderIsNotElectedAgain: the voter has lost entries of a later term than the
// one that the candidate has led.
func TestScenarioFormerLeaderIsNotElectedAgain(t *testing.T) {
	playScenario(t, simOptions{deferSyncs: true}, func(g *simGroup, a, b, c *simMember) {
		c.takeOver()
		g.mustReach("c leads", c.leads)
		g.loseAcknowledgedWrite(c, b, a)
		g.endFaults()
		g.partition(forever, c)
		g.run(10 * simElection)
		if a.leads() || b.leads() {
			g.Failf("a member leads without the acknowledged write")
		}
	})
}
