package server

import (
	"testing"
	"time"
)

func TestPinsOutlastTheirReaders(t *testing.T) {
	var pins recentPins
	for _, step := range []struct {
		at        time.Duration
		hasLeader bool
		rev, want uint64
	}{
		{0, false, 0, 0}, // a restart
		{10 * pinGrace, false, 50, 0},
		{11 * pinGrace, true, 60, 0},
		{12*pinGrace - 1, true, 70, 0},
		{12 * pinGrace, true, 80, 60},
		{12*pinGrace + 1, true, 30, 30}, // a reader that lags
		{13 * pinGrace, true, 90, 30},
		{14 * pinGrace, true, 95, 90},
	} {
		if got := pins.add(step.rev, int64(step.at), step.hasLeader); got != step.want {
			t.Fatalf("at %v, revision %d is pinned, want %d", step.at, got, step.want)
		}
	}
}
