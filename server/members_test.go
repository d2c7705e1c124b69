package server

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// TestRemoveKeepsQuorum: with one of three voters down, removing another one would leave two, of
// which only one is reachable.
func TestRemoveKeepsQuorum(t *testing.T) {
	t.Parallel()
	nodes, _ := formGroup(t, 0, 0, 0)
	asked, other, down := nodes[0], nodes[1], nodes[2]
	down.Close()
	id := other.replica.ID()
	process.Await(t, "the loss is known, and the other is there", func() bool {
		_, there := asked.group.RecentStatus(down.replica.ID())
		_, here := asked.group.RecentStatus(id)
		return !there && here
	})
	if got := asked.do(t, "RAFT REMOVE "+other.addr()).Text; !strings.Contains(got, "of the 2 voters that would be left only 1 answer") {
		t.Errorf("RAFT REMOVE of one that is needed = %s", got)
	}
	if m := asked.replica.Membership(); len(m.Voters) != 3 {
		t.Errorf("%d voters are left, want 3", len(m.Voters))
	}
	process.Await(t, "the one that is down is removed", func() bool { return asked.do(t, "RAFT REMOVE "+down.addr()).String() == "OK" })
}

// TestNewLeaderExtendsLeases: holders of a lease could not reach a leader while there was none, so
// the next one gives each lease its full time again.
func TestNewLeaderExtendsLeases(t *testing.T) {
	n := startNode(t)
	c := n.dial(t)
	c.Want("LEASE GRANT 60000 ID 7", "(integer) 7")
	n.clock.Observe(n.clock.Estimate() + 50_000) // an outage of 50 s
	left := func() int64 {
		defer n.machine.RUnlock()
		n.machine.RLock()
		view := n.machine.View(0, n.clock.Estimate(), false)
		ms, _, err := view.Lease(7)
		if err != nil {
			t.Fatal(err)
		}
		return ms
	}
	if got := left(); got > 10_000 {
		t.Fatalf("%d ms are left behind 50 s, want 10,000 at most", got)
	}
	if !n.group.TakeOver() {
		t.Fatal("the node does not take over")
	}
	if got := left(); got < int64(60*time.Second/time.Millisecond)*3/4 {
		t.Errorf("under the next leader %d ms are left, want nearly 60,000", got)
	}
}

// TestLaggingLeaderExtendsLeases: a member may win an election before it has applied the grant of a
// lease.
func TestLaggingLeaderExtendsLeases(t *testing.T) {
	t.Parallel()
	nodes := openThree(t)
	old := leaderOf(t, nodes)
	next := nodes[(slices.Index(nodes, old)+1)%3]
	deadline := func() int64 {
		old.do(t, "GET k") // waits for all acknowledged writes
		old.machine.RLock()
		defer old.machine.RUnlock()
		return old.machine.Space().Leases.Lookup(7).Deadline
	}
	// Raft lets no member campaign that has an unapplied change of the members.
	process.Await(t, "the last promotion is applied", func() bool {
		return next.do(t, "GET k").Err() == nil && len(next.replica.Membership().Voters) == 3
	})
	next.machine.RLock() // stalls apply
	resume := sync.OnceFunc(next.machine.RUnlock)
	defer resume()
	c := wire.MustDial(t, old.addr())
	for range 40 {
		_, _ = c.Do("EVAL", "for i = 1, 2e5 do end redis.call('INCR', 'n')", "0") // only a backlog
	}
	process.Await(t, "the lease is granted", func() bool {
		old.do(t, "LEASE GRANT 600000 ID 7")
		return old.do(t, "SET k v LEASE 7").Err() == nil
	})
	granted := deadline()
	process.Await(t, "the lagging member leads", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		_ = old.replica.Transfer(ctx, next.replica.ID()) // repeated if it fails
		return next.isLeader()
	})
	resume()
	process.Await(t, "the lease is extended", func() bool { return deadline() > granted })
}

// TestLongReadsNeedQuorum: a member that may have missed writes does not answer KEYS from its own
// data.
func TestLongReadsNeedQuorum(t *testing.T) {
	t.Parallel()
	nodes, _ := formGroup(t, 0, 0)
	asked := nodes[1]
	if got := asked.do(t, "KEYS *").String(); got != "[]" {
		t.Fatalf("KEYS in a group that works = %s", got)
	}
	c := wire.MustDial(t, asked.addr())
	defer c.Close()
	nodes[0].Close()
	c.Deadline(time.Now().Add(200 * time.Millisecond))
	if r, err := c.Do("KEYS", "*"); err == nil && r.Kind != '-' {
		t.Errorf("KEYS without a quorum = %s", r)
	}
}
