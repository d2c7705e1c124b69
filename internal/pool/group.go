package pool

import (
	"fmt"
	"runtime/debug"
	"sync"
	"sync/atomic"
)

// Group is a sync.WaitGroup for the goroutines of one request. If one of them panics, Wait panics
// instead, so that the request's own goroutine can recover. The zero value is ready to use.
type Group struct {
	running    sync.WaitGroup
	firstPanic atomic.Pointer[string]
}

// Go runs work on a new goroutine.
func (g *Group) Go(work func()) {
	g.running.Go(func() {
		defer func() {
			if reason := recover(); reason != nil {
				g.firstPanic.CompareAndSwap(nil, new(fmt.Sprintf("%v\n%s", reason, debug.Stack())))
			}
		}()
		work()
	})
}

// Wait returns when all goroutines have exited.
func (g *Group) Wait() {
	g.running.Wait()
	if text := g.firstPanic.Load(); text != nil {
		panic(*text)
	}
}
