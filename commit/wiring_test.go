package commit

import (
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/simulate"
)

// These tests check what a Writer passes on to the log, the batcher, the clock and its node.

func TestCacheLimitsItsLog(t *testing.T) {
	for _, atStart := range []string{"0", "8mb"} {
		t.Run(atStart, func(t *testing.T) {
			t.Parallel()
			w := startWriter(t, "--maxmemory-policy allkeys-lru --maxmemory "+atStart)
			first, value := w.replica.Info().FirstLogIndex, strings.Repeat("x", 1<<20)
			for range 40 {
				w.ask("SET", "absent", value, "XX")
			}
			if atStart == "0" {
				if w.replica.Info().FirstLogIndex != first {
					t.Fatal("the log of a store is trimmed as early as that of a cache")
				}
				w.change("maxmemory", "8mb")
			}
			process.Await(t, "the log is trimmed", func() bool { return w.replica.Info().FirstLogIndex > first })
		})
	}
}

func TestChangedWriteTimeoutHolds(t *testing.T) {
	w := startWriter(t, "", func(_ *Writer, o *sm.Options) {
		o.FindLocalBatch = func(_, _, _ uint64) *sm.LocalBatch { <-t.Context().Done(); return nil }
		o.OnBatchApplied = func(_, _, _ uint64) {}
	})
	w.change("write-timeout", "100")
	began := time.Now()
	if _, err := w.Ask(simulate.Args("INCR", "n")); !errors.Is(err, ErrUndecided) || time.Since(began) > 30*time.Second {
		t.Errorf("after %s: %v", time.Since(began), err)
	}
}

func TestWriteInSnapshotLosesItsReply(t *testing.T) {
	w := startWriter(t, "", func(w *Writer, o *sm.Options) {
		w.Recovered() // startup may load a snapshot too
		o.OnBatchApplied = func(_, _, _ uint64) { w.Recovered() }
	})
	if got := ErrorReply(w.Tick()).Text(); string(got) != string(ReplyLost.Text()) {
		t.Errorf("the reply is %q", got)
	}
}

func TestBatchIsAccountedFor(t *testing.T) {
	var reserved atomic.Int64
	var times atomic.Pointer[sm.BatchTimes]
	w := startWriter(t, "", func(w *Writer, _ *sm.Options) {
		w.reserveLogSpace = func(bytes int) { reserved.Add(int64(bytes)) }
		w.DeliverReplies = func(local *sm.LocalBatch, _ resp.Value) { times.Store(&local.Times) }
	})
	w.set("k", 5000)
	process.Await(t, "the batch is delivered", func() bool { return times.Load() != nil })
	if got := times.Load(); got.ProposedNanos == 0 || got.ApplyStartedNanos >= got.DecidedNanos ||
		!slices.IsSorted([]int64{got.ProposedNanos, got.ApplyStartedNanos, got.DecidedNanos, w.clock.Mono()}) {
		t.Errorf("the times are %+v", got)
	}
	if got := reserved.Load(); got < 5000 || got > 5200 {
		t.Errorf("%d bytes of the log are reserved for a value of 5000", got)
	}
}

func TestClockFollowsBatchesOfOtherMembers(t *testing.T) {
	started, other := startWriter(t, ""), simulate.NewStandalone(t)
	other.NowMillis += 10_000
	other.Do("INCR", "n")
	w := &Writer{machine: other.Machine, replica: started.replica, clock: members.NewClock(nil)}
	w.startedBatcher.Store(started.Batcher)
	if w.Applied(w.replica.ID()+1, 1, 1); w.clock.Estimate() < other.NowMillis {
		t.Errorf("the clock shows %d after a batch of %d", w.clock.Estimate(), other.NowMillis)
	}
}

func TestStoreWaitsForDeferredSyncs(t *testing.T) {
	w := startWriter(t, "--durability replicated", func(w *Writer, _ *sm.Options) { w.AwaitSync() })
	process.Await(t, "syncs are deferred", func() bool { return w.Tick() == nil && w.replica.DefersSyncs() })
	var syncs atomic.Int64
	w.replica.OnSync(func(time.Duration) { syncs.Add(1) })
	if err := w.Tick(); err != nil {
		t.Fatal(err)
	}
	if w.AwaitSync(); syncs.Load() == 0 {
		t.Error("the log was not synced")
	}
}

func TestCommandOfLaterSemanticsIsNotProposed(t *testing.T) {
	w := startWriter(t, "")
	var reply string
	w.Submit(0, simulate.Args("DELPREFIX", "k"), func(b []byte, _ bool) { reply = string(b) })
	if !strings.HasPrefix(reply, "-") || !strings.Contains(reply, "delprefix") {
		t.Errorf("the reply is %q", reply)
	}
}
