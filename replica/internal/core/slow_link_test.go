package core

import (
	"testing"
	"time"
)

func TestLinksAreCompared(t *testing.T) {
	type delays = map[uint64]time.Duration
	for _, c := range []struct {
		name   string
		voters int
		delay  delays
		lasts  time.Duration
		stays  bool
	}{
		{"the leader is far away", 3, delays{1: 60 * ms}, 5 * time.Second, false},
		{"only for a moment", 3, delays{1: 60 * ms}, 2 * time.Second, true},
		{"not very far", 3, delays{1: 45 * ms}, time.Minute, true},
		{"a follower is", 3, delays{2: 60 * ms}, time.Minute, true},
		{"the others are not much closer", 3, delays{1: 60 * ms, 2: 10 * ms}, time.Minute, true},
		{"two voters", 2, delays{1: 60 * ms}, time.Minute, true},
		{"three of five are close", 5, delays{1: 60 * ms, 2: 60 * ms}, 5 * time.Second, false},
		{"two of five are close", 5, delays{1: 60 * ms, 2: 60 * ms, 3: 60 * ms}, time.Minute, true},
	} {
		for _, leases := range []bool{false, true} {
			g := newGroup(t, 1, c.voters, groupOptions{leases: leases})
			term := g.leader().core.state.Term
			g.delay = c.delay
			g.run(c.lasts)
			g.delay = nil
			g.run(4 * election)
			leader := g.leader()
			if leader == nil || leader.core.state.Term == term != c.stays || !c.stays && c.delay[leader.id] > 0 {
				g.fail("%s: the wrong member leads", c.name)
			}
		}
	}
}

func TestLoadThatFollowsTheLeader(t *testing.T) {
	g := newGroup(t, 1, 3, groupOptions{})
	before := len(g.leaderByTerm)
	for range 60 {
		if leader := g.leader(); leader != nil {
			g.delay = map[uint64]time.Duration{leader.id: 60 * ms}
		}
		g.run(time.Second)
	}
	if changes := len(g.leaderByTerm) - before; changes != 2 {
		g.fail("the leader has changed %d times, want one try for each other voter", changes)
	}
}

// The leader runs only now and then, so all answers seem late.
func TestLeaderWithoutCPUTimeStays(t *testing.T) {
	g := newGroup(t, 1, 3, groupOptions{})
	leader := g.leader()
	term := leader.core.state.Term
	for range 200 {
		leader.pausedUntil = g.now + 130*ms
		g.run(130*ms + time.Microsecond)
	}
	if now := g.leader(); now != leader || now.core.state.Term != term {
		g.fail("the leader has handed over")
	}
}
