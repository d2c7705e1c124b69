package members

import (
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/sm"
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

// A leader has not watched the members while another one led. It would remove them at once for a
// silence that began in its earlier term.
func TestNewTermForgetsSilence(t *testing.T) {
	t.Parallel()
	n, silent := newNodeSite(t).open(t), newNodeSite(t)
	if err := n.Add(sm.Member{NodeID: 7, RaftAddress: newNodeSite(t).addr(), ClientAddress: silent.addr()}); err != nil {
		t.Fatal(err)
	}
	m := voterManager{Lifecycle: &Lifecycle{g: n.Group}}
	silence := func() (d time.Duration) {
		for _, p := range m.observe() {
			d = max(d, p.SilentFor)
		}
		return d
	}
	silence()
	if m.progress[7] = (ackProgress{since: -time.Hour}); silence() < time.Hour {
		t.Fatalf("the member is silent for only %v", silence())
	}
	if m.term--; silence() >= time.Hour {
		t.Errorf("in the next term, the member is silent for %v", silence())
	}
}
