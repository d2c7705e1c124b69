// Package scriptlimit limits the read-only scripts that run at a time. Each script may use
// script-memory-max, and the pool runs many reads at once. So a node with little memory runs fewer
// of them, and the others wait. The package starts no goroutine.
package scriptlimit

import "sync"

const concurrentScriptsMin = 2 // so that one long script does not delay all others

// Limiter limits the scripts that run on the pool. Any goroutine may use it.
type Limiter struct {
	mu           sync.Mutex
	runningMax   int // 0 means no limit
	runningCount int
	waiters      []chan struct{} // oldest first

	OversizedScriptMu sync.Mutex // held by the one script that has more than the default memory
}

// SetLimit sets how many scripts run at once, from the memory for all of them, which may be
// unlimited, and that of one.
func (l *Limiter) SetLimit(memory, perScript int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.runningMax = 0
	if memory > 0 && perScript > 0 {
		l.runningMax = int(max(memory/perScript, concurrentScriptsMin))
	}
	l.admit()
}

// Acquire returns nil if a script may run now, or else a channel that is closed when it may.
// Release must follow.
func (l *Limiter) Acquire() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.hasCapacity() {
		l.runningCount++
		return nil
	}
	admitted := make(chan struct{})
	l.waiters = append(l.waiters, admitted)
	return admitted
}

func (l *Limiter) Release() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.runningCount--
	l.admit()
}

func (l *Limiter) hasCapacity() bool { return l.runningMax == 0 || l.runningCount < l.runningMax }

func (l *Limiter) admit() {
	for ; len(l.waiters) > 0 && l.hasCapacity(); l.waiters = l.waiters[1:] {
		l.runningCount++
		close(l.waiters[0])
	}
}
