package timing

import (
	"fmt"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/simnode"
)

// faults has the ways in which the others lose a member.
var faults = map[string]func(*simnode.World, *simnode.Node){
	"is killed":   func(_ *simnode.World, n *simnode.Node) { n.Kill() },
	"loses power": func(_ *simnode.World, n *simnode.Node) { n.PowerLoss() },
	"is cut off":  func(w *simnode.World, n *simnode.Node) { w.Cut(n) },
}

// forEachFault runs a test for each fault of the leader, which is member 0, and of a follower.
func forEachFault(t *testing.T, test func(w *simnode.World, victim int, fail func(*simnode.World, *simnode.Node))) {
	t.Parallel()
	for name, fail := range faults {
		for victim, role := range []string{"the leader", "a follower"} {
			t.Run(fmt.Sprint(role, " ", name), func(t *testing.T) {
				run(t, func(w *simnode.World) { test(w, victim, fail) })
			})
		}
	}
}

func TestDeadSubscribersStopCountingInTime(t *testing.T) {
	const limit = 5 * time.Second // see docs/guarantees.md
	forEachFault(t, func(w *simnode.World, victim int, fail func(*simnode.World, *simnode.Node)) {
		nodes := startOneServer(w)
		dial(w, nodes[victim]).Match("SUBSCRIBE news", "<subscribe news 1>")
		c := dial(w, nodes[2])
		c.Match("PUBSUB NUMSUB news", "<news 1>")
		fail(w, nodes[victim])
		w.Advance(limit)
		wantDuration(w, "counting", 0, slack, func() { c.Match("PUBSUB NUMSUB news", "<news 0>", "PUBLISH news x", "0") })
	})
}
