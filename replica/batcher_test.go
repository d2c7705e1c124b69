package replica

import (
	"encoding/json"
	"slices"
	"testing"
	"time"
)

func TestBatcherGathersWhileInFlight(t *testing.T) {
	x := newBench(t, BatcherOptions[*local]{})
	x.elect(1, true)
	x.treat = func() treatment { return hold }
	x.request(1)
	x.request(2)
	x.request(3)
	if len(x.pending) != 1 {
		t.Fatalf("%d proposals in flight, want 1", len(x.pending))
	}
	x.release(0, true)
	if len(x.pending) != 1 {
		t.Fatalf("%d proposals after the first was applied, want 1", len(x.pending))
	}
	x.release(0, true)
	if want := []int{0, 1, 2, 3, 4, 5}; !slices.Equal(x.applied, want) || len(x.pending) != 0 {
		t.Errorf("applied %v in two batches, want %v", x.applied, want)
	}
	x.check()
}

// TestBatcherProposesOnlyInlineOps checks that a read after the only write does not wait for
// another write.
func TestBatcherProposesOnlyInlineOps(t *testing.T) {
	decided := 0
	x := newBench(t, BatcherOptions[*local]{})
	x.b.o.OnDecided = func(b *Batch[*local], err error) {
		decided += b.InlineOpCount
		x.onDecided(b, err)
	}
	x.elect(1, true)
	x.treat = func() treatment { return hold }
	x.request(1)
	x.b.Open().InlineOpCount++
	x.b.Done()
	x.release(0, true)
	if len(x.pending) != 1 {
		t.Fatalf("%d proposals after the write was applied, want 1 for who rides behind it", len(x.pending))
	}
	x.release(0, true)
	if decided != 1 || !slices.Equal(x.applied, []int{0}) || !x.b.empty() {
		t.Errorf("%d riders are decided, %v applied; want 1 and [0]", decided, x.applied)
	}
	x.b.Open()
	x.b.Done()
	if len(x.pending) != 0 {
		t.Error("a batch that nobody waits for was proposed")
	}
	x.check()
}

func TestBatcherBoundsBatches(t *testing.T) {
	x := newBench(t, BatcherOptions[*local]{BatchBytesMax: 10, BatchRequestsMax: 4})
	x.elect(1, true)
	var counts []int
	x.treat = func() treatment { return hold }
	for range 9 {
		x.request(1)
	}
	x.request(20) // larger than a batch may be, so it is alone in one
	x.request(1)
	for len(x.pending) > 0 {
		var m message
		if err := json.Unmarshal(x.pending[0].data, &m); err != nil {
			t.Fatal(err)
		}
		if m.Header.Count != len(m.Requests) {
			t.Errorf("a batch of %d requests counts %d", len(m.Requests), m.Header.Count)
		}
		counts = append(counts, len(m.Requests))
		x.release(0, true)
	}
	if want := []int{1, 4, 4, 20, 1}; !slices.Equal(counts, want) {
		t.Errorf("batches of %v requests, want %v", counts, want)
	}
	x.check()
}

// TestLargeBatchHasLonger: otherwise a large batch would be proposed again while it is still on its
// way.
func TestLargeBatchHasLonger(t *testing.T) {
	for size, want := range map[int]time.Duration{100: 2 * time.Second, 4 << 20: 6 * time.Second} {
		x := newBench(t, BatcherOptions[*local]{})
		x.elect(1, true)
		x.treat = func() treatment { return hold }
		x.b.o.EncodeHeader = func(dst []byte, _ BatchHeader) []byte { return append(append(dst, "{}"...), make([]byte, size)...) }
		x.request(1)
		if got := x.timeout.Truncate(time.Second); got != want {
			t.Errorf("%d bytes count as lost after %v, want %v", size, got, want)
		}
	}
}

func TestBatcherClose(t *testing.T) {
	x := newBench(t, BatcherOptions[*local]{})
	x.elect(1, true)
	x.treat = func() treatment { return hold }
	x.request(1)
	x.request(1)
	x.b.Close()
	x.request(1)
	if x.decided[0] != ErrUnknown || x.decided[1] != ErrNotApplied || x.decided[2] != ErrNotApplied {
		t.Errorf("decided %v, want unknown, not applied, not applied", x.decided)
	}
	x.release(0, true)
	x.check()
}

func TestFewRequestsOverlapWhileSyncsAreDeferred(t *testing.T) {
	for _, c := range []struct {
		defers            bool
		first, wantFlying int
	}{{false, 1, 1}, {true, 1, 2}, {true, gatherRequestsMin, 1}} {
		x := newBench(t, BatcherOptions[*local]{})
		x.defers, x.treat = c.defers, func() treatment { return commit }
		x.elect(1, true)
		x.treat = func() treatment { return hold }
		x.request(c.first)
		x.request(1)
		x.request(1)
		if len(x.pending) != c.wantFlying {
			t.Errorf("%+v: %d batches are in flight", c, len(x.pending))
		}
	}
}
