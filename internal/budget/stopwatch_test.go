package budget

import (
	"math/rand/v2"
	"testing"
	"time"
)

func TestStopwatchCountsOverlappingPeriodsOnce(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	var w Stopwatch
	var want time.Duration
	for now, running := int64(0), 0; now < 1000; now++ {
		if got := w.Elapsed(now); got != want {
			t.Fatalf("Elapsed(%d) = %v, want %v", now, got, want)
		}
		if step := random.IntN(4); step == 0 {
			w.Start(now)
			running++
		} else if step > 1 && running > 0 {
			w.Stop(now)
			running--
		}
		if running > 0 {
			want++
		}
	}
}
