package timing

import (
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/simnode"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// slack covers some round trips of the simulated network.
const slack = 5 * time.Millisecond

// run runs a test concurrently with the others.
func run(t *testing.T, test func(*simnode.World)) {
	t.Parallel()
	simnode.Run(t, test)
}

func dial(w *simnode.World, n *simnode.Node) *talk.Client {
	c := &talk.Client{T: w.T, Conn: n.Connect()}
	c.Deadline(time.Now().Add(talk.ConnTimeout))
	return c
}

// startGroup returns three voters that have become quiet. The first is the leader.
func startGroup(w *simnode.World, args ...string) []*simnode.Node {
	nodes := w.StartGroup(3, args...)
	w.Advance(3 * time.Second)
	for i, n := range nodes {
		if info := n.Must("RAFT", "INFO").Fields(); info["leader"] == info["node"] {
			nodes[0], nodes[i] = n, nodes[0]
			return nodes
		}
	}
	w.T.Fatal("the group has no leader")
	return nil
}

// startOneServer starts a group whose reads and writes wait as little as those of a Redis server.
func startOneServer(w *simnode.World) []*simnode.Node {
	return startGroup(w, "--read-consistency", "lease", "--durability", "replicated")
}

// send sends a command over a new connection, and returns when the node has had time to read it.
func send(w *simnode.World, n *simnode.Node, line string) *talk.Client {
	c := dial(w, n)
	c.Send(strings.Fields(line)...)
	w.Advance(slack)
	return c
}

// wantDuration fails unless f takes from min to max.
func wantDuration(w *simnode.World, what string, min, max time.Duration, f func()) {
	w.T.Helper()
	began := time.Now()
	f()
	if took := time.Since(began); took < min || took > max {
		w.T.Errorf("%s took %v, want %v to %v", what, took, min, max)
	}
}
