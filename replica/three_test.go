package replica

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

// group is members of one cluster that know each other's addresses.
type group struct {
	t        *testing.T
	replicas []*Replica
	options  []Options
}

func newGroup(t *testing.T) *group {
	g := &group{t: t}
	g.open(testOptions(t, newCounting()))
	return g
}

// openVoters returns three voters, of which the first leads. A busy machine causes no elections.
func openVoters(t *testing.T, change func(*Options)) *group {
	g := &group{t: t}
	for i := range 3 {
		o := testOptions(t, newCounting())
		o.TickInterval, o.HeartbeatTicks, o.ElectionTicks = 5*time.Millisecond, 20, 4000
		change(&o)
		if r := g.open(o); i > 0 {
			addVoter(t, g.replicas[0], r.ID())
		}
	}
	return g
}

// open adds a node. The first one founds the group, and the others are not yet members.
func (g *group) open(o Options) (r *Replica) {
	g.t.Helper()
	if len(g.replicas) == 0 {
		r = mustOpen(g.t, o)
	} else {
		r = openJoiner(g.t, g.replicas[0], o)
	}
	g.replicas, g.options = append(g.replicas, r), append(g.options, o)
	g.introduce()
	return r
}

func (g *group) machine(i int) *counting { return g.options[i].Machine.(*counting) }

func (g *group) introduce() {
	for _, a := range g.replicas {
		for _, b := range g.replicas {
			a.SetAddress(b.ID(), b.opts.AdvertisedAddress)
		}
	}
}

// join adds a learner through the member called by.
func (g *group) join(by int) *Replica {
	g.t.Helper()
	r := g.open(testOptions(g.t, newCounting()))
	if err := g.replicas[by].AddLearner(soon(g.t), r.ID()); err != nil {
		g.t.Fatalf("AddLearner: %v", err)
	}
	return r
}

// reopen opens a member that is closed, at the same address.
func (g *group) reopen(i int) *Replica {
	g.t.Helper()
	r, err := Open(g.options[i])
	if err != nil {
		g.t.Fatalf("open %d again: %v", i, err)
	}
	g.t.Cleanup(func() { _ = r.Close() })
	g.replicas[i] = r
	g.introduce()
	return r
}

// restart closes and opens a member, and waits until it has a leader.
func (g *group) restart(i int) {
	g.t.Helper()
	mustClose(g.t, g.replicas[i])
	if err := g.reopen(i).AwaitLeader(soon(g.t)); err != nil {
		g.t.Fatal(err)
	}
}

func (g *group) role(r *Replica, want Role) {
	g.t.Helper()
	process.Eventually(g.t, func() error {
		for _, x := range g.replicas {
			m := x.Membership()
			if role, ok := m.Role(r.ID()); !ok || role != want {
				return fmt.Errorf("node %d has role %v (%v) for node %d, want %v", r.ID(), role, ok, x.ID(), want)
			}
		}
		return nil
	})
}

func soon(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	t.Cleanup(cancel)
	return ctx
}

// TestMembershipDoesNotWaitForApply: INFO and others ask for the membership on an event loop, while
// applying a command may take seconds.
func TestMembershipDoesNotWaitForApply(t *testing.T) {
	m := newCounting()
	r := mustOpen(t, testOptions(t, m))
	proposeAll(t, r, []string{"a"})
	before := r.Membership()
	reached, ends := make(chan struct{}), make(chan struct{})
	m.onApply = func(Entry) { close(reached); <-ends }
	result := make(chan error, 1)
	r.propose([]byte("b"), false, testTimeout, func(err error) { result <- err })
	await(t, reached)
	during := make(chan Membership, 1)
	go func() { during <- r.Membership() }()
	select {
	case got := <-during:
		if !reflect.DeepEqual(got, before) {
			t.Errorf("%v while an entry is applied, %v before", got, before)
		}
	case <-time.After(testTimeout):
		t.Error("Membership waits for what is being applied")
	}
	close(ends)
	if err := await(t, result); err != nil {
		t.Error(err)
	}
}

// TestMembers lets nodes join as learners through any member, promotes them, restarts them in every
// role, and removes them.
func TestMembers(t *testing.T) {
	g := newGroup(t)
	first := g.replicas[0]
	proposeAll(t, first, []string{"a"})
	second := g.join(0)
	g.role(second, Learner)
	awaitLog(t, second, g.machine(1), []string{"a"})

	g.restart(1)
	second = g.replicas[1]
	g.role(second, Learner)
	proposeAll(t, second, []string{"b"}) // a learner passes it on to the leader
	awaitLog(t, first, g.machine(0), []string{"a", "b"})
	if err := second.Promote(soon(t), second.ID()); err != nil {
		t.Fatalf("Promote: %v", err)
	}
	g.role(second, Voter)

	third := g.join(1) // by a follower
	g.role(third, Learner)
	if err := third.Promote(soon(t), third.ID()); err != nil {
		t.Fatalf("Promote: %v", err)
	}
	g.role(third, Voter)
	for i := range g.replicas {
		g.restart(i)
		g.role(g.replicas[i], Voter)
	}
	first, second, third = g.replicas[0], g.replicas[1], g.replicas[2]
	if err := third.Transfer(soon(t), second.ID()); err != nil {
		t.Fatalf("Transfer: %v", err)
	}
	if err := first.Remove(soon(t), second.ID()); err != nil {
		t.Fatalf("Remove the leader: %v", err)
	}
	// The other two can commit the removal without it, and then send it nothing more. A node
	// learns of that from RAFT HELLO.
	second.MarkRemoved()
	if err := second.Remove(soon(t), third.ID()); !errors.Is(err, ErrRemoved) && !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("a removed node removes another: %v", err)
	}
	if err := first.AddLearner(soon(t), second.ID()); !errors.Is(err, ErrRemoved) {
		t.Errorf("a removed node is added: %v", err)
	}
	mustClose(t, second)
	if _, err := Open(g.options[1]); !errors.Is(err, ErrRemoved) {
		t.Errorf("a removed node opens: %v", err)
	}
	proposeAll(t, third, []string{"c"})
	if err := third.Remove(soon(t), first.ID()); err != nil {
		t.Fatalf("Remove: %v", err)
	}
	await(t, first.Removed()) // one of two voters takes part in the commit
	if err := third.Remove(soon(t), third.ID()); !errors.Is(err, ErrLastVoter) {
		t.Errorf("the last voter is removed: %v", err)
	}
	if got := third.Membership(); !slices.Equal(got.Voters, []uint64{third.ID()}) || len(got.Removed) != 2 {
		t.Errorf("membership = %+v, want the third alone and two removed", got)
	}
}

// TestAwayWhilePromoted promotes a learner that is down. It learns that from the log.
func TestAwayWhilePromoted(t *testing.T) {
	g := newGroup(t)
	first := g.replicas[0]
	second := g.join(0)
	awaitLog(t, second, g.machine(1), nil)
	mustClose(t, second)
	if err := first.Promote(soon(t), second.ID()); err != nil {
		t.Fatalf("Promote: %v", err)
	}
	r := g.reopen(1)
	g.role(r, Voter)
	proposeAll(t, r, []string{"x"})
	awaitLog(t, first, g.machine(0), []string{"x"})
}
