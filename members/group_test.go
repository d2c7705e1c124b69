package members

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/sm"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

// votes reports whether a node sees count voters, all of which answer.
func (n *node) votes(count int) bool {
	there, voters := n.VotersWithout(0)
	return there == count && voters == count
}

// TestGroup forms a group, replaces a member whose disk was lost, and removes another one.
func TestGroup(t *testing.T) {
	first, second, third := newNodeSite(t), newNodeSite(t), newNodeSite(t)
	a := first.open(t)
	if !a.FormedNewGroup() || a.JoinPlan.GroupID != 0 {
		t.Errorf("a node that is told of no other one forms no group: %+v", a.JoinPlan)
	}
	b := second.open(t, "--join", first.addr())
	c := third.open(t, "--join", second.addr())
	for _, n := range []*node{a, b, c} {
		process.Await(t, "three voters", func() bool { return n.votes(3) })
		if n.FormedNewGroup() || n.replica.Cluster() != a.replica.Cluster() {
			t.Errorf("a node is of cluster %x, want %x", n.replica.Cluster(), a.replica.Cluster())
		}
	}
	process.Await(t, "addresses in the log", func() bool { return len(a.machine.Members()) == 3 })
	if node, ok := a.Lookup(third.addr()); !ok || node != c.replica.ID() {
		t.Errorf("at %s is %x, want %x", third.addr(), node, c.replica.ID())
	}

	lost := c.replica.ID()
	c.close()
	third.dir = t.TempDir()
	c = third.open(t, "--join", first.addr())
	process.Await(t, "a new member in place of the lost one", func() bool {
		return a.votes(3) && slices.Contains(a.replica.Membership().Removed, lost)
	})
	if node, _ := a.Lookup(third.addr()); node != c.replica.ID() {
		t.Errorf("at %s is %x, want the new member %x", third.addr(), node, c.replica.ID())
	}

	if err := a.Remove(t.Context(), b.replica.ID()); err != nil {
		t.Fatal(err)
	}
	select {
	case <-b.replica.Removed():
	case <-time.After(testTimeout):
		t.Error("a member does not learn that it was removed")
	}
	process.Await(t, "two voters", func() bool { return a.votes(2) && c.votes(2) })
}

// The last known address of a name may lead to a stranger, and only a new connection looks it up.
func TestNameThatLeadsToAStrangerIsDialedAgain(t *testing.T) {
	first, second, other := newNodeSite(t), newNodeSite(t), newNodeSite(t)
	a := first.open(t)
	b := second.open(t, "--join", first.addr())
	other.open(t)
	process.Await(t, "two voters", func() bool { return a.votes(2) && b.votes(2) })
	byName := func(s nodeSite) string { return "localhost:" + strconv.Itoa(s.port) }
	for address, staysOpen := range map[string]bool{byName(second): true, byName(other): false, other.addr(): true} {
		c := a.sendHello(address, nil)
		if expect(t, "the connection to "+address+" stays open", c != nil, staysOpen); c != nil {
			c.Close()
		}
	}
}

func TestRaftLearnsAddresses(t *testing.T) {
	const other, third = 7, 8 // no members, so that nothing is sent to them
	n := newNodeSite(t).open(t)
	n.Stop()
	logged := []sm.Member{{NodeID: other, RaftAddress: "logged:1"}, {NodeID: n.replica.ID(), RaftAddress: "old:1"}}
	n.SetAddresses(logged)
	expect(t, "from the log", n.replica.Address(other), "logged:1")
	n.recordHello(helloRequest{nodeID: other, raftAddress: "hello:1", clientAddress: "hello:2"})
	expect(t, "from the member's request", n.replica.Address(other), "hello:1")
	n.SetAddresses(logged)
	expect(t, "after the log's older one", n.replica.Address(other), "hello:1")
	for _, address := range []string{"first:1", "second:1"} {
		n.recordStatus(&HelloReply{NodeID: other, Members: []Member{
			{Member: sm.Member{NodeID: other, RaftAddress: address}}, {Member: sm.Member{NodeID: third, RaftAddress: address}},
		}}, 0, 0)
		expect(t, "from the member's answer", n.replica.Address(other), address)
		expect(t, "from another member's answer", n.replica.Address(third), "first:1")
	}
	expect(t, "its own", n.replica.Address(n.replica.ID()), n.OwnAddresses.RaftAddress)
}
