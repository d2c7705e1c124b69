package replica

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftlog"
)

// TestSoleVoterLeadsAtOnce: it does not wait for an election timeout, also after a restart.
func TestSoleVoterLeadsAtOnce(t *testing.T) {
	o := testOptions(t, newCounting())
	o.TickInterval = time.Hour
	for range 2 {
		r := mustOpen(t, o)
		proposeAll(t, r, []string{"a"})
		mustClose(t, r)
	}
}

// TestOneOfThreeDoesNotLead starts the first node of a group of three without the others, from
// every commit index that a start may find. That of the newest change of the membership may be
// missing.
func TestOneOfThreeDoesNotLead(t *testing.T) {
	g := newGroup(t)
	proposeAll(t, g.replicas[0], []string{"a"})
	for range 2 {
		r := g.join(len(g.replicas) - 1)
		if err := r.Promote(soon(t), r.ID()); err != nil {
			t.Fatal(err)
		}
		g.role(r, Voter)
	}
	proposeAll(t, g.replicas[0], []string{"b"})
	for _, r := range g.replicas {
		mustClose(t, r)
	}
	o := g.options[0]
	for _, put := range []struct {
		what  string
		index func(newest uint64) uint64
	}{
		{"as it is", nil},
		{"as of the newest change of the membership", func(newest uint64) uint64 { return newest }},
		{"from before the newest change", func(newest uint64) uint64 { return newest - 1 }},
	} {
		if put.index != nil {
			setCommit(t, o.RaftDir, g.replicas[0].ID(), put.index)
		}
		o.Machine = newCounting() // its index would raise the commit index
		r, err := Open(o)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Duration(o.ElectionTicks)*o.TickInterval)
		if err := r.AwaitLeader(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the commit index %s: one of three leads: %v, %+v", put.what, err, r.Leader())
		}
		cancel()
		mustClose(t, r)
	}
}

// setCommit changes the commit index that is stored in a directory.
func setCommit(t *testing.T, dir string, node uint64, index func(newest uint64) uint64) {
	t.Helper()
	log, err := raftlog.Open(raftlog.Options{Dir: logDir(t, dir), NodeID: node})
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	s := log.Summary()
	s.State.Commit = index(s.ChangeIndexes[len(s.ChangeIndexes)-1])
	if err := log.Save(raftlog.Update{State: s.State}); err != nil {
		t.Fatal(err)
	}
}
