package replica

import (
	"fmt"
	"testing"
)

// TestMixedTransports makes a group of members with dragonboat's own transport and with ours.
// Snapshots go from each kind to the other, either kind leads, and writes and reads go through all
// members. Then the old member is replaced in place, as in an upgrade.
func TestMixedTransports(t *testing.T) {
	g := newGroup(t)
	all := numbers(50)
	proposeAll(t, g.replicas[0], all)
	compactAll(t, g.replicas[0])

	old := g.joinAs(0, true) // it receives a snapshot from one of ours
	g.promote(old)
	g.exercise(&all)
	if err := g.replicas[0].Transfer(soon(t), old.ID()); err != nil {
		t.Fatalf("Transfer: %v", err)
	}
	compactAll(t, old)
	g.promote(g.joinAs(1, false)) // it receives one from the old member
	for _, r := range g.replicas {
		if err := g.replicas[0].Transfer(soon(t), r.ID()); err != nil {
			t.Fatalf("Transfer: %v", err)
		}
		g.exercise(&all)
	}

	g.options[1].useStockTransport = false
	g.restart(1)
	g.exercise(&all)
	g.options[1].useStockTransport = true // and back
	g.restart(1)
	g.exercise(&all)
	for i, m := range g.machines {
		awaitLog(t, g.replicas[i], m, all)
	}
}

// joinAs is joinWith, and returns when the member has installed a snapshot.
func (g *group) joinAs(by int, dragonboats bool) *Replica {
	g.t.Helper()
	r := g.joinWith(by, dragonboats)
	// dragonboat does not guard the members that it reads from a snapshot, so nobody may ask for
	// them before a read has been answered
	until(g.t, func() error {
		if err := readNow(g.t, r); err != nil {
			return err
		}
		if r.Info().FirstLogIndex < 10 {
			return fmt.Errorf("the log of the new member begins at %d: it had no snapshot", r.Info().FirstLogIndex)
		}
		return nil
	})
	g.role(r, Learner)
	return r
}

func (g *group) promote(r *Replica) {
	g.t.Helper()
	if err := r.Promote(soon(g.t), r.ID()); err != nil {
		g.t.Fatalf("Promote: %v", err)
	}
	g.role(r, Voter)
}

// exercise writes and reads through every member, and adds its writes to all.
func (g *group) exercise(all *[]string) {
	g.t.Helper()
	until(g.t, func() error {
		for _, r := range g.replicas {
			if a, b := r.Leader(), g.replicas[0].Leader(); !a.Known || a.ID != b.ID {
				return fmt.Errorf("one member says that %+v leads, another %+v", a, b)
			}
		}
		return nil
	})
	for _, r := range g.replicas {
		for range 5 {
			data := fmt.Sprint(len(*all))
			until(g.t, func() error { // a new leader may drop one
				err := proposeNow(g.t, r, data)
				if err == ErrUnknown {
					g.t.Fatalf("propose %s: %v", data, err)
				}
				return err
			})
			if err := readNow(g.t, r); err != nil {
				g.t.Fatalf("ReadIndex: %v", err)
			}
			*all = append(*all, data)
		}
	}
}

// compactAll removes the whole log, so that a member that joins needs a snapshot.
func compactAll(t *testing.T, r *Replica) {
	t.Helper()
	applied := r.Applied()
	r.compactor.mu.Lock()
	r.compactor.appliedBytes, r.compactor.sizeMarks = r.opts.RetainedLogBytesMax, []logSizeMark{{applied - 1, 0}}
	r.compactor.mu.Unlock()
	if err := r.Snapshot(); err != nil {
		t.Fatalf("Snapshot: %v", err)
	}
	awaitFirst(t, r, applied-1)
}
