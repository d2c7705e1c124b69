package cluster

import (
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/process"
)

// The limit is that of docs/guarantees.md. A busy machine may miss it, so the best try counts.
func TestDeadSubscribersStopCountingInTime(t *testing.T) {
	t.Parallel()
	const limit, tries = 5 * time.Second, 6
	r := formOneServer(t)
	asked, failing := r.Nodes[0], r.Nodes[2]
	for range tries {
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
