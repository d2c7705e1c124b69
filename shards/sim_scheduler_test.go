package shards

import (
	"cmp"
	"slices"
	"sync"
	"testing/synctest"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/simulate"
)

// The files sim_*_test.go simulate a cluster: see docs/design/simulation.md.
//
// This package is written with blocking calls. In the simulation a goroutine stops at each call of
// the network or the log, and only an event resumes it. So the seed decides the order of all steps,
// and the outcome of each message and proposal. Only events use the simulate.Run.

// simCluster is the shards, their network, and their clients.
type simCluster struct {
	*simulate.Run
	shards         []*simShard
	nodes          []*simNode
	latency        time.Duration
	lossOneIn      int // of messages; 0 is never
	failureOneIn   int // of proposals and read indexes
	delayOneIn     int // of both
	jobsStopped    bool
	lastConnection int
	clients        simClients

	mu         sync.Mutex
	newCalls   []simCall
	hasNewCall chan struct{}
}

// simCall is a step that a goroutine has asked for.
type simCall struct {
	node, name string // they order the calls that arrive at the same moment
	start      func()
}

// await stops the goroutine, and makes the next event call start. It returns when an event has
// called resume, or false if the process was killed.
func (p *simProcess) await(name string, start func(resume func())) bool {
	return !p.isDead() && p.waitFor(p.addCall(name, start))
}

// startWorker lets a new goroutine begin only when its parent has stopped.
func (p *simProcess) startWorker(work func()) {
	resumed := p.addCall("go", func(resume func()) { resume() })
	p.cluster.workers.Go(func() {
		if p.waitFor(resumed) {
			work()
		}
	})
}

func (p *simProcess) addCall(name string, start func(resume func())) <-chan struct{} {
	resumed := make(chan struct{})
	p.mu.Lock()
	p.newCalls = append(p.newCalls, simCall{p.address, name, func() {
		// Goroutines that resumed at the same time would set timers that fire in no fixed order.
		start(sync.OnceFunc(func() { p.After(p.Around(100*time.Microsecond), func() { close(resumed) }) }))
	}})
	p.mu.Unlock()
	select {
	case p.hasNewCall <- struct{}{}:
	default:
	}
	return resumed
}

func (p *simProcess) waitFor(resumed <-chan struct{}) bool {
	select {
	case <-resumed:
		return true
	case <-p.cluster.ctx.Done():
		return false
	}
}

// pause is await for about a time.
func (p *simProcess) pause(name string, d time.Duration) bool {
	return p.await(name, func(resume func()) { p.After(p.Around(d), resume) })
}

// spawn runs work on a goroutine of the process, and then done as an event.
func (p *simProcess) spawn(name string, work, done func()) {
	p.cluster.Go(func() {
		work()
		p.await(name, func(resume func()) {
			done()
			resume()
		})
	})
}

func (s *simCluster) run(d time.Duration) { s.runUntil(d, func() bool { return false }) }

// runUntil reports whether a condition came true within a time.
func (s *simCluster) runUntil(d time.Duration, condition func() bool) bool {
	timer := time.NewTimer(d)
	for end := s.Now() + d; ; {
		synctest.Wait()
		calls := s.newCalls
		s.newCalls = nil
		slices.SortStableFunc(calls, func(a, b simCall) int { return cmp.Or(cmp.Compare(a.node, b.node), cmp.Compare(a.name, b.name)) })
		for _, call := range calls {
			call.start()
		}
		switch {
		case s.Failed() || s.Now() >= end:
			return false
		case condition():
			return true
		case s.RunDueEvent():
			continue
		}
		timer.Reset(min(s.NextEventAt(), end) - s.Now())
		select {
		case <-timer.C:
		case <-s.hasNewCall: // after one of the package's own timers
		}
	}
}

// delay returns how long a message or a commit takes.
func (s *simCluster) delay() time.Duration {
	if s.OneIn(s.delayOneIn) {
		return s.faultDuration()
	}
	return s.Around(s.latency)
}

// faultDuration returns a time of up to twelve seconds, which is longer than callTimeout.
func (s *simCluster) faultDuration() time.Duration {
	return s.Around(16 * time.Millisecond << s.Rand.IntN(10))
}
