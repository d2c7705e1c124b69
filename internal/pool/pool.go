// Package pool runs work that is too slow for an event loop. Each task has its own goroutine, which
// exits with it.
package pool

import (
	"sync"
	"time"
)

// poolSize limits the goroutines that read the disk or scan many keys for sessions.
const poolSize = 16

// longWorkThreshold is far longer than a disk read takes.
const longWorkThreshold = 10 * time.Millisecond

// Pool runs work that is too slow for an event loop. If all slots are taken, the task's goroutine
// waits for one, so the loop does not.
type Pool struct {
	workerSemaphore chan struct{}
	OnHeavyWork     func(begins bool) // called at the start and the end of work that may occupy a CPU for long
	OnLongWork      func(begins bool) // also called when work reaches longWorkThreshold, and at its end; may be nil
}

// New returns an empty pool. heavy may be nil.
func New(heavy func(begins bool)) *Pool {
	if heavy == nil {
		heavy = func(bool) {}
	}
	return &Pool{workerSemaphore: make(chan struct{}, poolSize), OnHeavyWork: heavy}
}

// Run returns at once, and runs fn on a goroutine of its own when a slot is free.
func (p *Pool) Run(fn func()) {
	go func() {
		p.workerSemaphore <- struct{}{}
		p.OnHeavyWork(true)
		defer func() {
			p.OnHeavyWork(false)
			<-p.workerSemaphore
		}()
		if p.OnLongWork != nil {
			defer p.watchDuration()()
		}
		growStack()
		fn()
	}()
}

// growStack gives the goroutine the stack that a read from disk needs. Go would double the stack
// several times during the read, and copy all frames each time, which takes a quarter as long as
// the read.
//
//go:noinline
func growStack() {
	var frame [stackBytes]byte
	touch(frame[:])
}

const stackBytes = 24 << 10

//go:noinline
func touch(b []byte) { b[0] = 1 }

// watchDuration calls OnLongWork if a task takes long. The caller must call end when the task is
// done.
func (p *Pool) watchDuration() (end func()) {
	notified := make(chan struct{})
	timer := time.AfterFunc(longWorkThreshold, func() {
		p.OnLongWork(true)
		close(notified)
	})
	return func() {
		if !timer.Stop() {
			<-notified
			p.OnLongWork(false)
		}
	}
}

// WaitWithoutSlot calls wait, and releases the caller's slot to other work in the meantime. Only a
// function that was passed to Run may call it.
func (p *Pool) WaitWithoutSlot(wait func()) {
	p.OnHeavyWork(false)
	<-p.workerSemaphore
	wait()
	p.workerSemaphore <- struct{}{}
	p.OnHeavyWork(true)
}

// Parallel runs job(0) to job(n-1), each on a goroutine of its own, and returns when all are done.
func Parallel(n int, job func(i int)) {
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() { job(i) })
	}
	all.Wait()
}
