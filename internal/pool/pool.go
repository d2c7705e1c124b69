// Package pool runs work that is too slow for an event loop. Each piece of work has a goroutine of its own, which ends with it.
package pool

import (
	"sync"
	"time"
)

// poolSize bounds the goroutines that read the disk or walk many keys for sessions.
const poolSize = 16

// longTime is far more than a read of the disk takes.
const longTime = 10 * time.Millisecond

// Pool runs work that is too slow for an event loop. If all slots are taken, the goroutine of the work waits for one, and not the loop.
type Pool struct {
	slots chan struct{}
	Heavy func(begins bool) // is called at the beginning and the end of work that takes a processor for long
	Long  func(begins bool) // is called in addition for work that has taken longTime, and at its end; may be nil
}

// New returns an empty pool. heavy may be nil.
func New(heavy func(begins bool)) *Pool {
	if heavy == nil {
		heavy = func(bool) {}
	}
	return &Pool{slots: make(chan struct{}, poolSize), Heavy: heavy}
}

// Run returns at once, and runs fn on a goroutine of its own when a slot is free.
func (p *Pool) Run(fn func()) {
	go func() {
		p.slots <- struct{}{}
		p.Heavy(true)
		defer func() {
			p.Heavy(false)
			<-p.slots
		}()
		if p.Long != nil {
			defer p.watch()()
		}
		fn()
	}()
}

// watch tells Long if work takes long. It returns the function for the end of that work.
func (p *Pool) watch() (end func()) {
	told := make(chan struct{})
	timer := time.AfterFunc(longTime, func() {
		p.Long(true)
		close(told)
	})
	return func() {
		if !timer.Stop() {
			<-told
			p.Long(false)
		}
	}
}

// Aside calls wait, and leaves the caller's slot to other work meanwhile. Only a function that was given to Run may call it.
func (p *Pool) Aside(wait func()) {
	p.Heavy(false)
	<-p.slots
	wait()
	p.slots <- struct{}{}
	p.Heavy(true)
}

// SideBySide runs job(0) to job(n-1), each on a goroutine of its own, and returns when all are done.
func SideBySide(n int, job func(i int)) {
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() { job(i) })
	}
	all.Wait()
}
