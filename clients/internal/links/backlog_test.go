package links

import (
	"testing"
	"time"
)

// A full link's pings take the round trip, and the time in which the member reads the backlog.
func TestBacklogFollowsTheSpeed(t *testing.T) {
	for _, roundTrip := range []time.Duration{100 * time.Microsecond, 150 * time.Millisecond} {
		var b backlogLimit
		b.adapt(0, roundTrip)
		for _, bytesPerSecond := range []float64{100e6, 700e3, 10e3, 1e6, 100e6} {
			for range 20 {
				reading := time.Duration(float64(b.bytes()) / bytesPerSecond * float64(time.Second))
				b.adapt(b.bytes(), roundTrip+reading)
			}
			want := max(backlogMin, min(backlogMax, bytesPerSecond*queueTime.Seconds()))
			if got := float64(b.bytes()); got < 0.9*want || got > 1.1*want {
				t.Errorf("at %v and %.0f bytes/s, the limit is %.0f, want %.0f", roundTrip, bytesPerSecond, got, want)
			}
		}
	}
}

func TestPauseOfAnIdleLinkKeepsTheLimit(t *testing.T) {
	var b backlogLimit
	b.adapt(0, time.Millisecond)
	b.adapt(100, time.Second)
	if b.bytes() != backlogMax {
		t.Errorf("the limit is %d", b.bytes())
	}
}
