package procs

import (
	"runtime"
	"sync"
	"testing"
	"time"
)

func TestChooseSlice(t *testing.T) {
	for _, c := range []struct {
		current, want time.Duration
		usage, wait   float64
		isInGroup     bool
	}{
		{longSlice, longSlice, 0.01, 0, false},
		{longSlice, shortSlice, 0.2, 0, true},
		{longSlice, longSlice, 0.21, 0, true},
		{shortSlice, shortSlice, 0.29, 0, true},
		{shortSlice, longSlice, 0.3, 0, true},
		{shortSlice, longSlice, 0.08, 0.1, true},
		{shortSlice, shortSlice, 0.08, 0.09, true},
		{longSlice, longSlice, 0.08, 0.06, true},
		{longSlice, shortSlice, 0.08, 0.05, true},
	} {
		if got := chooseSlice(c.current, c.usage, c.wait, c.isInGroup); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

// The thresholds depend on how many waits the runtime samples.
func TestQueueOfGoroutinesCountsAsSaturation(t *testing.T) {
	began, before := time.Now(), sampledWaitSeconds()
	var workers sync.WaitGroup
	for range 16 * runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			for i := 0; i < 1000 || time.Since(began) < 200*time.Millisecond; i++ {
				runtime.Gosched()
			}
		})
	}
	workers.Wait()
	wait := (sampledWaitSeconds() - before) / time.Since(began).Seconds()
	if chooseSlice(shortSlice, 0, wait, true) != longSlice {
		t.Errorf("waits of %.3f seconds per second keep the short slices", wait)
	}
}
