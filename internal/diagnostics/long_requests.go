package diagnostics

import (
	"sync"
	"time"
)

// LongRequests lists the scripts and large commands that are running in the background. The zero
// value is ready, and any goroutine may use it.
type LongRequests struct {
	mu      sync.Mutex
	running map[*LongRequest]struct{}
}

// LongRequest is one of them.
type LongRequest struct {
	Command string
	Began   time.Time
}

// Begin adds a request, and returns the function that removes it.
func (l *LongRequests) Begin(command string) (end func()) {
	r := &LongRequest{command, time.Now()}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.running == nil {
		l.running = map[*LongRequest]struct{}{}
	}
	l.running[r] = struct{}{}
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.running, r)
	}
}

// Oldest returns false if none is running.
func (l *LongRequests) Oldest() (oldest LongRequest, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for r := range l.running {
		if !ok || r.Began.Before(oldest.Began) {
			oldest, ok = *r, true
		}
	}
	return oldest, ok
}
