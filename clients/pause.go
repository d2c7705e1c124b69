package clients

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/clients/internal/waits"
	"github.com/redoubt-db/redoubt/command"
)

// clientPauseState is the state of CLIENT PAUSE. A session whose next command is stopped by the
// pause is parked until the pause ends.
type clientPauseState struct {
	isActive          atomic.Bool
	mu                sync.Mutex
	untilNanos        int64              // monotonic nanoseconds
	pausesAllCommands bool               // the pause stops all commands, not only writes
	pausedSessions    map[*Session]int64 // with the time at which each was parked
}

func (p *clientPauseState) active() bool { return p.isActive.Load() }

// stops reports whether a command must wait for the end of the pause, and parks its session if so.
// In mode ALL almost every command must wait, and otherwise each one that may write.
func (p *clientPauseState) stops(s *Session, e *commandEntry) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case s.svc.mono() >= p.untilNanos, reportsHealth(e):
		return false
	case p.pausesAllCommands, mayWrite(e),
		e.name == "exec" && s.transaction.hasQueued(func(q queuedCommand) bool { return mayWrite(q.cmd) }):
		if p.pausedSessions == nil {
			p.pausedSessions = map[*Session]int64{}
		}
		p.pausedSessions[s] = s.svc.mono()
		return true
	}
	return false
}

// reportsHealth reports whether members or redoubt status need a command during a pause.
func reportsHealth(e *commandEntry) bool {
	return slices.Contains([]string{"auth", "raft|hello", "raft|info", "raft|members", "raft|alarm", "raft|member-call"}, e.name)
}

// mayWrite reports whether a pause of writes stops a command. Scripts may still be loaded, and
// scripts that declare that they write nothing may run.
func mayWrite(e *commandEntry) bool {
	if e.Flags&(command.WriteFlag|command.MayReplicate) != 0 {
		return true
	}
	return e.Write != nil && (e.ACLCategories&acl.Scripting == 0 || e.RunsScript())
}

// parkedCount returns how many sessions are parked.
func (p *clientPauseState) parkedCount() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.pausedSessions)
}

func (p *clientPauseState) forget(s *Session) {
	if !p.isActive.Load() {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.pausedSessions, s)
}

// set begins a pause that lasts until a monotonic time, or prolongs the present one. A pause of all
// commands does not become one of writes. The caller must ensure that end is called at that time.
func (p *clientPauseState) set(until int64, all bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.isActive.Load() {
		until, all = max(until, p.untilNanos), all || p.pausesAllCommands
	}
	p.untilNanos, p.pausesAllCommands = until, all
	p.isActive.Store(true)
}

// end ends the pause if its time has come, or at once if force is set. It returns the sessions to
// wake, in order of arrival.
func (p *clientPauseState) end(now int64, force bool) (wake []*Session) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.isActive.Load() || now < p.untilNanos && !force {
		return nil
	}
	wake = slices.SortedFunc(maps.Keys(p.pausedSessions), func(a, b *Session) int {
		return cmp.Compare(p.pausedSessions[a], p.pausedSessions[b])
	})
	p.pausedSessions = nil
	p.pausesAllCommands = false
	p.untilNanos = 0
	p.isActive.Store(false)
	return wake
}

// unpause ends the pause if its time has come, or at once if force is set. It resumes the parked
// sessions, each on its loop.
func (svc *Service) unpause(force bool) {
	for _, s := range svc.pause.end(svc.mono(), force) {
		s.loop.post(func() {
			s.waits.Remove(waits.Pause)
			s.loop.markDirty(s)
		})
	}
}
