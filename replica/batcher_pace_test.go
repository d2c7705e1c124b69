package replica

import (
	"errors"
	"testing"
	"time"
)

// holding returns a bench that has its incarnation, and commits nothing by itself.
func holding(t *testing.T, o BatcherOptions[*local]) *bench {
	x := newBench(t, o)
	x.elect(1, true)
	x.treat = func() treatment { return hold }
	return x
}

func (be *bench) want(when string, proposals, lastSize int, pace Pace) {
	be.t.Helper()
	if got := be.b.Pace(); len(be.pending) != proposals || be.size != lastSize || got != pace || be.b.Busy() {
		be.t.Fatalf("%s: %d proposals, the last of %d requests, pace %d, busy %v", when, len(be.pending), be.size, got, be.b.Busy())
	}
}

// The times are hours, so that the real timer of the wait never fires.
func TestBatcherWaitsForAnsweredClients(t *testing.T) {
	for _, inBackground := range []bool{false, true} {
		x := holding(t, BatcherOptions[*local]{WriteTimeout: 100 * time.Hour, BatchDelay: BatchDelay{DelayMax: 2 * time.Hour}})
		x.request(12)
		x.request(4)
		x.want("with a batch in flight", 1, 12, InFlight)
		x.now, x.syncing = x.now+8*time.Hour, inBackground // makes the average commit an hour
		x.release(0, true)
		expected := 14
		if inBackground {
			x.b.Synced()
			x.want("during the sync", 0, 12, Ready)
			x.syncing, expected = false, 8
		}
		x.b.Synced()
		x.pass(time.Hour - 1)
		x.request(expected - 5)
		x.want("while one client is missing", 0, 12, Gathering)
		if inBackground {
			x.request(1)
			x.want("when it has written", 1, expected, InFlight)
		} else {
			x.now++
			x.b.wakeUp()
			x.want("at the end of the wait", 1, expected-1, InFlight)
		}
		x.release(0, true)
		x.check()
	}
}

func TestLargeBatchesOverlap(t *testing.T) {
	x := holding(t, BatcherOptions[*local]{})
	x.request(1)
	x.request(defaultOverlap - 1)
	x.want("just too few", 1, 1, Ready)
	x.request(1)
	x.want("enough for a commit", 2, defaultOverlap, Ready)
}

func TestWritesContinueAfterAbandonPending(t *testing.T) {
	x := holding(t, BatcherOptions[*local]{})
	x.b.AbandonPending() // without anything in flight, the incarnation stays
	x.request(1)
	x.request(1)
	x.b.AbandonPending()
	x.treat = func() treatment { return commit }
	x.release(0, false)
	for len(x.pending) > 0 {
		x.release(0, true)
	}
	x.request(1)
	if x.check(); !errors.Is(x.decided[0], ErrUnknown) || !errors.Is(x.decided[1], ErrNotApplied) || x.decided[2] != nil {
		t.Errorf("the outcomes are %v", x.decided)
	}
}
