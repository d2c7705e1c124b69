package server

import (
	"strconv"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

const (
	clockErrorMax = 5 * time.Second // TIME has whole seconds, and a machine may be busy
)

// TestClocksApart makes a node whose wall clock is an hour fast the leader, in a running group and
// after a restart of all members. No key expires early.
func TestClocksApart(t *testing.T) {
	t.Parallel()
	nodes, closeAll := formGroup(t, 0, time.Hour, 0)
	fast := nodes[1]
	nodes[0].do(t, "SET k v PX 60000")
	lead := func() {
		t.Helper()
		process.Await(t, "the fast one leads", func() bool {
			nodes[2].do(t, "RAFT TRANSFER "+fast.addr())
			return fast.isLeader() && fast.maintenance.completedTakeoverTerm.Load() == fast.replica.Leader().Term
		})
		for i, n := range nodes {
			if got := n.do(t, "GET k").String(); got != `"v"` {
				t.Errorf("node %d: GET k = %s", i, got)
			}
			now := n.do(t, "TIME").Elems[0].Text
			at, err := strconv.ParseInt(now, 10, 64)
			if off := time.Since(time.Unix(at, 0)); err != nil || off > clockErrorMax || off < -clockErrorMax {
				t.Errorf("node %d: TIME is %s off (%v)", i, off, err)
			}
		}
	}
	lead()
	closeAll()
	openAll(t, nodes)
	lead()
}

// TestEstimatesStayTogether: the log only moves a clock forward, so a member with a fast oscillator
// must track the leader's estimate. Otherwise log time would jump at its next proposal.
func TestEstimatesStayTogether(t *testing.T) {
	t.Parallel()
	nodes, _ := formGroup(t, 0, time.Hour, -time.Hour)
	var leader, follower *groupNode
	process.Await(t, "a leader that others hear", func() bool {
		for _, n := range nodes {
			switch {
			case n.isLeader():
				leader = n
			default:
				follower = n
			}
		}
		if leader == nil || leader == follower {
			return false
		}
		h, ok := follower.group.RecentStatus(leader.replica.ID())
		return ok && h.ContinuesGroupTime
	})
	const ahead, near = 100 * time.Millisecond, 30 * time.Millisecond
	follower.clock.Observe((leader.clock.Nanos() + int64(ahead)) / int64(time.Millisecond))
	for range 2 * ahead.Milliseconds() { // seconds
		follower.group.SlewClock(time.Second)
	}
	if off := time.Duration(follower.clock.Nanos() - leader.clock.Nanos()); off > near {
		t.Errorf("%s ahead of the leader, after so many seconds", off)
	}
}

// TestTakeoverEndsAtShutdown: the read that begins a takeover must not delay a shutdown until it
// times out, which takes ten seconds.
func TestTakeoverEndsAtShutdown(t *testing.T) {
	t.Parallel()
	nodes, _ := formGroup(t, 0, 0)
	nodes[1].Close()
	nodes[1].Server = nil
	ma := &maintenance{srv: nodes[0].Server, stopping: make(chan struct{})}
	ma.stop()
	began := time.Now()
	if ma.awaitEarlierTerms() {
		t.Error("the read succeeded without a quorum")
	}
	if took := time.Since(began); took > need.Latency(5*time.Second) {
		t.Errorf("the takeover waited for %s after the shutdown", took)
	}
}
