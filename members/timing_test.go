package members

import (
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/conf"
)

func TestTiming(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		options             string
		last                RaftTiming
		heartbeat, election uint64 // in ticks
	}{
		{"", RaftTiming{}, 5, 50},
		{"", RaftTiming{100 * ms, 1000 * ms}, 10, 100},
		{"--heartbeat-interval 200 --election-timeout 2000", RaftTiming{100 * ms, 1000 * ms}, 20, 200},
		{"--election-timeout 3000", RaftTiming{100 * ms, 1000 * ms}, 10, 300},
		{"--election-timeout 4000", RaftTiming{100 * ms, 1000 * ms}, 10, 100}, // the line is unchanged
		{"--heartbeat-interval 400", RaftTiming{}, 40, 200},                   // not less than five heartbeats
	} {
		set, _, err := conf.Load(strings.Fields(c.options), nil)
		if err != nil {
			t.Fatal(err)
		}
		isEdited := func(name string) bool { return set.Given(name) && set.Int(name) != 4000 }
		heartbeat, election := startTiming(set.View(), c.last, isEdited).Ticks()
		if heartbeat != c.heartbeat || election != c.election {
			t.Errorf("%q behind %v: %d and %d ticks, want %d and %d", c.options, c.last, heartbeat, election, c.heartbeat, c.election)
		}
	}
}

// TestSlowLink: a round trip that is too long for the election time-out raises an alarm, which
// names values that would fit. A single late answer raises none.
func TestSlowLink(t *testing.T) {
	standard := timingOf(conf.Default().View())
	far, near := roundTripStats{}, roundTripStats{}
	for i := range 50 {
		if typical := far.RoundTrip(); i < tripSamplesMin && typical != 0 {
			t.Errorf("after %d round trips %s is typical", i, typical)
		}
		far = far.withSample(120 * time.Millisecond)
		took := time.Millisecond
		if i%10 == 9 {
			took = time.Second
		}
		near = near.withSample(took)
	}
	if got := standard.slowLinkAlarms(near.RoundTrip()); got != nil {
		t.Errorf("a near member: %v", got)
	}
	got := standard.slowLinkAlarms(far.RoundTrip())
	if len(got) != 1 || !strings.Contains(got[0].Reason, "takes 120ms") ||
		!strings.Contains(got[0].Reason, "heartbeat-interval 120 election-timeout 1200") {
		t.Errorf("a member 120 ms away: %v", got)
	}
	if got := (RaftTiming{120 * time.Millisecond, 1200 * time.Millisecond}).slowLinkAlarms(far.RoundTrip()); got != nil {
		t.Errorf("with the settings that were advised: %v", got)
	}
}
