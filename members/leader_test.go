package members

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/simulate"
)

// TestLeaseOutlivesOutage: every lease gets exactly its TTL again, however long its holder could
// not reach a leader.
func TestLeaseOutlivesOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const leases, ttlMillis = leasesPerEntry + 1, 8000
		state := simulate.NewStandalone(t)
		for i := range leases {
			state.Do("LEASE", "GRANT", strconv.Itoa(ttlMillis), "ID", strconv.Itoa(i+1))
		}
		g := leaderOn(state)
		time.Sleep(time.Hour)
		if !g.TakeOver() {
			t.Fatal("the takeover fails")
		}
		for id := uint64(1); id <= leases; id++ {
			if left := state.Space().Leases.Lookup(id).Deadline - g.Clock.Estimate(); left != ttlMillis {
				t.Fatalf("lease %d has %d ms left, want %d", id, left, ttlMillis)
			}
		}
		if state.LogTime() != g.Clock.Estimate() {
			t.Errorf("log time is %d, want %d", state.LogTime(), g.Clock.Estimate())
		}
	})
}

func TestTakeOverNeedsState(t *testing.T) {
	state := simulate.NewStandalone(t)
	g := leaderOn(state)
	g.SubmitAndWait = func(...[]byte) error { return nil }
	state.Close()
	if g.TakeOver() {
		t.Error("the takeover succeeds without having seen the leases")
	}
}

// leaderOn returns a member whose requests are applied to state at once.
func leaderOn(state *simulate.Standalone) *Group {
	clock := NewClock(nil)
	clock.Observe(state.NowMillis)
	clock.continuesGroupTime.Store(true)
	g := New(Options{Clock: clock, SubmitAndWait: func(request ...[]byte) error {
		var words []string
		for _, arg := range request {
			words = append(words, string(arg))
		}
		state.NowMillis = clock.Estimate()
		state.Do(words...)
		return nil
	}})
	g.machine = state.Machine
	return g
}
