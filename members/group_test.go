package members

import (
	"slices"
	"testing"
	"time"
)

// holds polls, as nothing tells when members have learned something of each other.
func holds(t *testing.T, what string, is func() bool) {
	t.Helper()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(patience); !is(); <-tick.C {
		if time.Now().After(end) {
			t.Fatal(what + ": never")
		}
	}
}

// votes tells whether a node sees so many voters, all of which answer.
func (n *node) votes(count int) bool {
	there, voters := n.VotersWithout(0)
	return there == count && voters == count
}

// TestGroup has a group form, replaces a member whose disk was lost, and removes another one.
func TestGroup(t *testing.T) {
	first, second, third := newPlace(t), newPlace(t), newPlace(t)
	a := first.open(t)
	if !a.Founds() || a.Origin.Cluster != 0 {
		t.Errorf("a node that is told of no other one forms no group: %+v", a.Origin)
	}
	b := second.open(t, "--join", first.addr())
	c := third.open(t, "--join", second.addr())
	for _, n := range []*node{a, b, c} {
		holds(t, "three voters", func() bool { return n.votes(3) })
		if n.Founds() || n.replica.Cluster() != a.replica.Cluster() {
			t.Errorf("a node is of cluster %x, want %x", n.replica.Cluster(), a.replica.Cluster())
		}
	}
	holds(t, "addresses in the log", func() bool { return len(a.machine.Members()) == 3 })
	if node, ok := a.Lookup(third.addr()); !ok || node != c.replica.ID() {
		t.Errorf("at %s is %x, want %x", third.addr(), node, c.replica.ID())
	}

	lost := c.replica.ID()
	c.close()
	third.dir = t.TempDir()
	c = third.open(t, "--join", first.addr())
	holds(t, "a new member in place of the lost one", func() bool { return a.votes(3) && slices.Contains(a.replica.Membership().Removed, lost) })
	if node, _ := a.Lookup(third.addr()); node != c.replica.ID() {
		t.Errorf("at %s is %x, want the new member %x", third.addr(), node, c.replica.ID())
	}

	if err := a.Remove(t.Context(), b.replica.ID()); err != nil {
		t.Fatal(err)
	}
	select {
	case <-b.replica.Removed():
	case <-time.After(patience):
		t.Error("a member does not learn that it was removed")
	}
	holds(t, "two voters", func() bool { return a.votes(2) && c.votes(2) })
}
