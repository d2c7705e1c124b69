package replica

import (
	"testing"
	"time"
)

// TestBusy: the batcher is busy while too many batches wait, or too many entries are not applied.
func TestBusy(t *testing.T) {
	x := newBench(t, BatcherOptions[*local]{WaitingBatchesMax: 3, UnappliedEntriesMax: 10, BatchRequestsMax: 2, OverlapRequestsMin: -1})
	x.elect(1, true)
	x.treat = func() treatment { return hold }
	expect := func(when string, want bool) {
		t.Helper()
		x.pass(time.Millisecond)
		if got := x.b.Busy(); got != want {
			t.Errorf("%s: Busy() = %t", when, got)
		}
	}
	x.request(2) // in flight
	for range 3 {
		x.request(2)
		expect("with few that wait", false)
	}
	x.request(2) // the batch before it is full now, and the third that waits
	expect("with three that wait", true)
	for len(x.pending) > 0 {
		x.release(0, true)
	}
	expect("when all are applied", false)
	for lag, want := range map[uint64]bool{9: false, 10: true, 11: true, 0: false} {
		x.lag = lag
		if expect("behind", want); t.Failed() {
			t.Fatalf("by %d entries", lag)
		}
	}
	x.check()
}

// TestBatchesFillTheWindow: whatever wakes the batcher, exactly BatchesInFlightMax batches are in
// flight while others wait.
func TestBatchesFillTheWindow(t *testing.T) {
	for window := 1; window <= 3; window++ {
		x := newBench(t, BatcherOptions[*local]{BatchesInFlightMax: window, BatchRequestsMax: 2, OverlapRequestsMin: -1})
		x.elect(1, true)
		x.treat = func() treatment { return hold }
		for range 10 {
			x.request(2)
		}
		dropRetries := func() {
			x.treat = func() treatment { return drop }
			x.release(0, false)
		}
		for i, event := range []func(){func() { x.release(0, true) }, dropRetries, func() { x.elect(2, true) }} {
			event()
			if x.pass(100 * time.Millisecond); len(x.b.inFlightBatches) != window {
				t.Errorf("after event %d, %d batches are in flight, want %d", i, len(x.b.inFlightBatches), window)
			}
		}
	}
}
