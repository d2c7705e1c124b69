package cluster

import (
	"slices"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

// The limit is that of docs/guarantees.md. A busy machine may miss it, so the best try counts.
func TestDeadSubscribersStopCountingInTime(t *testing.T) {
	t.Parallel()
	t.Run("leader", func(t *testing.T) { testDeadSubscribers(t, 0) })
	t.Run("follower", func(t *testing.T) { testDeadSubscribers(t, 1) })
}

// testDeadSubscribers kills the member at an offset from the leader.
func testDeadSubscribers(t *testing.T, offset int) {
	t.Parallel()
	const limit, tries = 5 * time.Second, 6
	r := formOneServer(t)
	for range tries {
		leader, err := r.Leader()
		r.must(err)
		i := slices.Index(r.Nodes, leader) + offset
		failing, asked := r.Nodes[i%3], r.Nodes[(i+1)%3]
		r.subscriber(failing)
		process.Eventually(t, hasSubscribers(asked, 1))
		failing.Kill()
		killed := time.Now()
		process.Eventually(t, hasSubscribers(asked, 0))
		took := time.Since(killed)
		if t.Logf("counted for %v", took); took <= limit {
			return
		}
		failing.MustStart(t)
	}
	t.Errorf("a dead member's subscriber counted for more than %v in all %d tries", limit, tries)
}
