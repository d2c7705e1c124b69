// Package pause has the state of CLIENT PAUSE. It starts no goroutine, and any may use a State.
package pause

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
)

// State is the pause of a node. A session whose next command is stopped by the pause is parked
// until the pause ends. S is the type of a session, which this package does not look into.
type State[S comparable] struct {
	isActive          atomic.Bool
	mu                sync.Mutex
	untilNanos        int64       // monotonic nanoseconds
	pausesAllCommands bool        // the pause stops all commands, not only writes
	pausedSessions    map[S]int64 // with the time at which each was parked
}

// Active reports whether a pause has begun, and End has not ended it.
func (p *State[S]) Active() bool { return p.isActive.Load() }

// Stops reports whether a command must wait for the end of the pause, and parks its session if so.
// In mode ALL every command must wait, and otherwise each one that may write.
func (p *State[S]) Stops(s S, now int64, mayWrite bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now >= p.untilNanos || !p.pausesAllCommands && !mayWrite {
		return false
	}
	if p.pausedSessions == nil {
		p.pausedSessions = map[S]int64{}
	}
	p.pausedSessions[s] = now
	return true
}

// ParkedCount returns how many sessions are parked.
func (p *State[S]) ParkedCount() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.pausedSessions)
}

// Forget removes a session that has ended.
func (p *State[S]) Forget(s S) {
	if !p.isActive.Load() {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.pausedSessions, s)
}

// Set begins a pause that lasts until a monotonic time, or prolongs the present one. A pause of all
// commands does not become one of writes. The caller must ensure that End is called at that time.
func (p *State[S]) Set(until int64, all bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.isActive.Load() {
		until, all = max(until, p.untilNanos), all || p.pausesAllCommands
	}
	p.untilNanos, p.pausesAllCommands = until, all
	p.isActive.Store(true)
}

// End ends the pause if its time has come, or at once if force is set. It returns the sessions to
// wake, in order of arrival.
func (p *State[S]) End(now int64, force bool) (wake []S) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.isActive.Load() || now < p.untilNanos && !force {
		return nil
	}
	wake = slices.SortedFunc(maps.Keys(p.pausedSessions), func(a, b S) int {
		return cmp.Compare(p.pausedSessions[a], p.pausedSessions[b])
	})
	p.pausedSessions = nil
	p.pausesAllCommands = false
	p.untilNanos = 0
	p.isActive.Store(false)
	return wake
}
