package replica

import (
	"testing"
	"time"
)

func TestBatcherGivesUp(t *testing.T) {
	for _, c := range []struct {
		name  string
		treat treatment
		known bool // there is a leader
		want  error
	}{
		{"no leader", commit, false, ErrNotApplied},
		{"always dropped", drop, true, ErrNotApplied},
		{"lost", lose, true, ErrUnknown},
		{"held", hold, true, ErrUnknown},
	} {
		t.Run(c.name, func(t *testing.T) {
			x := newBench(t, BatcherOptions[*local]{WriteTimeout: time.Second})
			x.elect(1, true)
			x.elect(1, c.known)
			x.treat = func() treatment { return c.treat }
			x.request(2)
			for range 99 {
				x.pass(10 * time.Millisecond)
			}
			if len(x.decided) != 0 {
				t.Fatalf("decided before its time: %v", x.decided)
			}
			x.pass(20 * time.Millisecond)
			if x.decided[0] != c.want || x.decided[1] != c.want {
				t.Errorf("decided with %v, want %v", x.decided, c.want)
			}
			x.treat = func() treatment { return commit }
			x.elect(2, true)
			x.pass(20 * time.Millisecond)
			x.request(1)
			if err, answered := x.decided[2]; err != nil || !answered {
				t.Errorf("the next request was decided %t with %v", answered, err)
			}
			for len(x.pending) > 0 { // old proposals are committed at last
				x.release(0, true)
			}
			x.check()
		})
	}
}

// TestBatcherGivesUpWhatIsApplied: a batch is given up because it is late, and is committed before
// its client gets the reply. The reply must not say that it was not applied.
func TestBatcherGivesUpWhatIsApplied(t *testing.T) {
	x := newBench(t, BatcherOptions[*local]{WriteTimeout: time.Second})
	x.elect(1, true)
	x.treat = func() treatment { return hold }
	x.request(1)
	x.treat = func() treatment { // of the incarnation that the gap in the numbers needs
		if len(x.pending) > 0 {
			x.release(0, true)
		}
		return commit
	}
	x.pass(2 * time.Second)
	if err := x.decided[0]; err != ErrUnknown {
		t.Errorf("request 0 was decided with %v, want %v", err, ErrUnknown)
	}
	x.check()
}

func TestBatcherRetriesAfterLeaderChange(t *testing.T) {
	x := newBench(t, BatcherOptions[*local]{})
	x.elect(1, true)
	x.treat = func() treatment { return hold }
	x.request(1)
	x.elect(1, true)
	if len(x.pending) != 1 {
		t.Errorf("%d proposals though the leader is the same, want 1", len(x.pending))
	}
	x.elect(2, false)
	x.elect(2, true)
	if len(x.pending) != 2 {
		t.Fatalf("%d proposals after a change of leader, want 2", len(x.pending))
	}
	x.release(0, true)
	x.release(0, true)
	x.check()
}

func TestBatcherDecidesReceiptsOfASnapshot(t *testing.T) {
	x := newBench(t, BatcherOptions[*local]{BatchesInFlightMax: 2})
	x.elect(1, true)
	x.treat = func() treatment { return hold }
	x.request(1)
	x.request(1)
	x.b.Recovered(x.receipt.incarnation, 1)
	if err := x.decided[0]; err != ErrReplyLost || len(x.decided) != 1 {
		t.Errorf("decided %v, want request 0 with %v", x.decided, ErrReplyLost)
	}
}

// halfExpired returns a bench with two requests in flight. The batcher gives the first one up half
// a second later.
func halfExpired(t *testing.T, treat treatment) *bench {
	x := newBench(t, BatcherOptions[*local]{BatchesInFlightMax: 2, WriteTimeout: time.Second})
	x.elect(1, true)
	x.treat = func() treatment { return treat }
	x.request(1)
	x.pass(500 * time.Millisecond)
	x.request(1)
	return x
}

// TestBatcherGivesUpWhatWasRefused: batch 2 overtakes batch 1, so the machine refuses it. A
// duplicate of its proposal may still follow batch 1.
func TestBatcherGivesUpWhatWasRefused(t *testing.T) {
	x := halfExpired(t, hold)
	x.release(1, true)
	x.treat = func() treatment { return drop }
	x.pass(2 * time.Second)
	if err := x.decided[1]; err != ErrUnknown {
		t.Errorf("request 1 was decided with %v, want %v", err, ErrUnknown)
	}
}

// TestBatcherDoesNotRepeatWhatASnapshotHides: batches 1 and 2 are proposed. 1 is given up, and with
// it the incarnation. This node is away while the log takes 1, 2 and the new incarnation, and then
// receives a snapshot. Its receipt does not mention batch 2. If that were proposed in another
// incarnation it would be applied twice.
func TestBatcherDoesNotRepeatWhatASnapshotHides(t *testing.T) {
	x := halfExpired(t, hold)
	x.pass(600 * time.Millisecond)
	if len(x.pending) != 3 {
		t.Fatalf("%d proposals, want batches 1 and 2 and an incarnation", len(x.pending))
	}
	x.skip(3)
	x.treat = func() treatment { return commit }
	for range 200 {
		x.pass(10 * time.Millisecond)
	}
	if err, answered := x.decided[1]; err != ErrUnknown || !answered {
		t.Errorf("request 1 was decided %t with %v, want %v", answered, err, ErrUnknown)
	}
	x.check()
}

// TestBatcherFollowsItsIncarnation: every incarnation of this node voids the earlier ones, whenever
// it was asked for.
func TestBatcherFollowsItsIncarnation(t *testing.T) {
	for _, away := range []bool{false, true} {
		x := newBench(t, BatcherOptions[*local]{WriteTimeout: time.Second})
		x.elect(1, true)
		x.request(1)
		x.away = away
		x.apply(toJSON(message{Claim: 99, Header: BatchHeader{Node: 7}})) // from before a restart
		if x.away = false; away {
			x.b.Recovered(x.receipt.incarnation, x.receipt.number)
		}
		x.request(1)
		if err, answered := x.decided[1]; err != nil || !answered {
			t.Errorf("away %t: request 1 was decided %t with %v, want applied at once", away, answered, err)
		}
		x.check()
	}
}

func TestBatcherIgnoresAppliedWithoutInFlight(t *testing.T) {
	x := newBench(t, BatcherOptions[*local]{})
	x.elect(1, true)
	x.treat = func() treatment { return hold }
	x.request(1)
	x.b.Applied(1) // batch 1 of an earlier incarnation, found in the log at start
	if len(x.decided) != 0 {
		t.Errorf("decided %v by another batch of that number", x.decided)
	}
	x.release(0, true)
	x.check()
}

func TestBatcherProposesInvalidatedBatchesAgain(t *testing.T) {
	x := halfExpired(t, lose)
	x.pass(600 * time.Millisecond) // request 0 is given up, and with it the incarnation
	if err := x.decided[0]; err != ErrUnknown || len(x.decided) != 1 {
		t.Fatalf("decided %v, want request 0 with %v", x.decided, ErrUnknown)
	}
	x.treat = func() treatment { return commit }
	x.pass(20 * time.Millisecond)
	if err, answered := x.decided[1]; err != nil || !answered {
		t.Errorf("request 1 was decided %t with %v, want applied in the new incarnation", answered, err)
	}
	x.check()
}

func TestBatcherKnowsThatVoidBatchesWereNotApplied(t *testing.T) {
	x := halfExpired(t, lose)
	x.treat = func() treatment { return hold }
	x.pass(600 * time.Millisecond)
	x.elect(1, false)
	x.release(0, true) // the new incarnation is granted while there is no leader to propose to
	x.pass(600 * time.Millisecond)
	if err := x.decided[1]; err != ErrNotApplied {
		t.Errorf("request 1 was decided with %v, want %v", err, ErrNotApplied)
	}
	x.check()
}
