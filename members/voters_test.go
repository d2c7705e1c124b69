package members

import (
	"testing"
	"time"
)

// TestAckProgress follows members under constant writes: one entry is committed each second.
func TestAckProgress(t *testing.T) {
	for name, c := range map[string]struct {
		match                 func(commit uint64) uint64
		lagsFor, confirmedAgo time.Duration
	}{
		"current":         {func(commit uint64) uint64 { return commit }, 0, 0},
		"always a little": {func(commit uint64) uint64 { return commit - 1 }, 0, time.Second},
		"stuck":           {func(commit uint64) uint64 { return min(commit, 4) }, 4 * time.Second, 5 * time.Second},
	} {
		var p ackProgress
		var now time.Duration
		for commit := uint64(1); commit < 10; commit++ {
			now += time.Second
			p = p.advance(c.match(commit), commit, now)
		}
		if now-p.targetAt != c.lagsFor || now-p.currentAt != c.confirmedAgo {
			t.Errorf("%s: lags for %s, confirmed %s ago", name, now-p.targetAt, now-p.currentAt)
		}
	}
}
