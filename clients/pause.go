package clients

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/command"
)

// pauseState is the state of CLIENT PAUSE. A session whose next command is stopped by the pause is
// parked until the pause ends.
type pauseState struct {
	on     atomic.Bool
	mu     sync.Mutex
	until  int64 // monotonic nanoseconds
	all    bool  // the pause stops all commands, not only writes
	parked map[*Session]struct{}
}

func (p *pauseState) active() bool { return p.on.Load() }

// stops reports whether a command must wait for the end of the pause, and parks its session if so.
// In mode ALL every command must wait, and otherwise each command that may write.
func (p *pauseState) stops(s *Session, e *entry) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case s.svc.mono() >= p.until:
		return false
	case p.all, mayWrite(e), e.name == "exec" && s.multi != nil && slices.ContainsFunc(s.multi.ops, func(q queuedCommand) bool {
		return mayWrite(q.entry)
	}):
		if p.parked == nil {
			p.parked = map[*Session]struct{}{}
		}
		p.parked[s] = struct{}{}
		return true
	}
	return false
}

// mayWrite reports whether a pause of writes stops a command. Scripts may still be loaded, and
// scripts that declare that they write nothing may run.
func mayWrite(e *entry) bool {
	if e.Flags&(command.WriteFlag|command.MayReplicate) != 0 {
		return true
	}
	return e.Write != nil && !e.declaresNoWrites && (e.ACL&acl.Scripting == 0 || e.RunsScript())
}

func (p *pauseState) isParked(s *Session) bool {
	if !p.on.Load() {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	_, parked := p.parked[s]
	return parked
}

// parkedCount returns how many sessions are parked.
func (p *pauseState) parkedCount() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.parked)
}

func (p *pauseState) forget(s *Session) {
	if !p.on.Load() {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.parked, s)
}

// set begins a pause that lasts until a monotonic time, or prolongs the present one. A pause of all
// commands does not become one of writes. The caller must ensure that end is called at that time.
func (p *pauseState) set(until int64, all bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.on.Load() {
		until, all = max(until, p.until), all || p.all
	}
	p.until, p.all = until, all
	p.on.Store(true)
}

// end ends the pause if its time has come, or at once if force is set. It returns the sessions to
// wake.
func (p *pauseState) end(now int64, force bool) (wake []*Session) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.on.Load() || now < p.until && !force {
		return nil
	}
	for s := range p.parked {
		wake = append(wake, s)
	}
	p.parked, p.all, p.until = nil, false, 0
	p.on.Store(false)
	return wake
}

// unpause ends the pause if its time has come, or at once if force is set. It resumes the parked
// sessions, each on its loop.
func (svc *Service) unpause(force bool) {
	for _, s := range svc.pause.end(svc.mono(), force) {
		s.loop.post(func() {
			s.loop.markDirty(s)
			s.resume()
		})
	}
}
