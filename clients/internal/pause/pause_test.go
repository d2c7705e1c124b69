package pause

import (
	"math"
	"runtime"
	"sync/atomic"
	"testing"
)

// TestPauseWakesParkedSessions: a command that comes at the end of a pause either runs, or its
// session is woken.
func TestPauseWakesParkedSessions(t *testing.T) {
	var p State[int]
	for round := range 50_000 {
		p.Set(math.MaxInt64, true)
		var ready, now atomic.Bool
		woken := make(chan int)
		go func() {
			for ready.Store(true); !now.Load(); runtime.Gosched() {
			}
			woken <- len(p.End(0, true))
		}()
		for !ready.Load() {
			runtime.Gosched()
		}
		now.Store(true)
		if stopped := p.Stops(1, 0, false); stopped != (<-woken == 1) {
			t.Fatalf("round %d: stopped is %v, and woken not", round, stopped)
		}
	}
}
