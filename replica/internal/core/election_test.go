package core

import (
	"slices"
	"testing"
	"time"
)

// TestFailoverNeedsOneElection kills the leader under writes. An election that takes a second
// timeout has had a split vote.
func TestFailoverNeedsOneElection(t *testing.T) {
	const seeds = 100
	for _, voters := range []int{3, 5} {
		for _, latency := range []time.Duration{ms, 10 * ms, 25 * ms} {
			var times []time.Duration
			slow := 0
			for seed := range uint64(seeds) {
				g := newGroup(t, seed, voters, groupOptions{latency: latency, diskTime: 5 * ms, hasExactClocks: true})
				g.delay = map[uint64]time.Duration{}
				for _, m := range g.members {
					g.delay[m.id] = time.Duration(g.rand.Int64N(int64(latency / 2)))
				}
				old := g.leader()
				old.write('a', func(error) {})
				if seed%2 == 0 { // one follower lacks the last entry, so it may not win
					g.run(ms / 10)
					g.cut[[2]uint64{old.id, 2 + g.rand.Uint64N(uint64(voters-1))}] = true
					old.write('a', func(error) {})
				}
				g.run(time.Duration(g.rand.Int64N(int64(heartbeat))))
				old.kill()
				start := g.now
				if !g.runUntil(20*election, func() bool { return g.leader() != nil }) {
					g.fail("no leader is elected")
				}
				if times = append(times, g.now-start); g.now-start > 2*election {
					slow++
				}
			}
			slices.Sort(times)
			t.Logf("%d voters, latency %v: median %v, %d of %d are slow", voters, latency, times[seeds/2].Round(ms), slow, seeds)
			if slow > 0 {
				t.Errorf("%d voters, latency %v: %d of %d elections were repeated", voters, latency, slow, seeds)
			}
		}
	}
}
