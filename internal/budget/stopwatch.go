package budget

import (
	"sync"
	"time"
)

// Stopwatch adds up the time during which at least one Start has had no Stop yet. Any goroutine may
// use it. The times are monotonic nanoseconds.
type Stopwatch struct {
	mu        sync.Mutex // no other lock is taken while it is held
	running   int
	startedAt int64
	earlier   time.Duration // of the periods that have ended
}

// Start begins a period, unless one is running.
func (w *Stopwatch) Start(now int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.running++; w.running == 1 {
		w.startedAt = now
	}
}

// Stop undoes one Start.
func (w *Stopwatch) Stop(now int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.running--; w.running == 0 {
		w.earlier += time.Duration(max(0, now-w.startedAt))
	}
}

// Elapsed returns the sum of all periods.
func (w *Stopwatch) Elapsed(now int64) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.running == 0 {
		return w.earlier
	}
	return w.earlier + time.Duration(max(0, now-w.startedAt))
}
