// Package acks finds out how many other members have all committed writes, for WAIT and WAITAOF.
//
// Raft's own acknowledgments would be cheaper, but only the leader gets them, and they do not say
// what is on disk. So the members are asked. Each has one call in flight, which the requests that
// arrived before it share.
//
// # Goroutines
//
// Counter.Await starts one per member, which exits when it has no requests and the member's last
// call has not timed out.
package acks

import (
	"maps"
	"sync"
	"time"
)

// Outcome is the result of asking a member.
type Outcome uint8

const (
	Confirmed Outcome = iota + 1 // it has all writes that were committed before the call
	Failed                       // it is down, starting, or no longer a member
	TimedOut                     // it hangs or lags; nobody waits for it until a call has another outcome
)

// Counter counts confirmations. It is ready for use once Ask is set. Any goroutine may use it.
type Counter struct {
	Ask func(member uint64) Outcome // blocks for a limited time

	mu     sync.Mutex
	queues map[uint64]*queue // has an entry while the member's goroutine runs
}

type queue struct {
	requests    map[*request]struct{} // for the next call
	hasTimedOut bool
}

type request struct {
	wanted, confirmed, unanswered int
	timer                         *time.Timer
	done                          func(confirmed int) // nil once it has been called
}

// Await calls done once: when wanted members have confirmed, when no further one can, or after the
// timeout unless that is 0. done must not block.
func (c *Counter) Await(members []uint64, wanted int, timeout time.Duration, done func(confirmed int)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.queues == nil {
		c.queues = map[uint64]*queue{}
	}
	r := &request{wanted: wanted, done: done}
	for _, member := range members {
		q := c.queues[member]
		if q == nil {
			q = &queue{requests: map[*request]struct{}{}}
			c.queues[member] = q
			go c.serve(member, q)
		}
		if !q.hasTimedOut {
			q.requests[r] = struct{}{}
			r.unanswered++
		}
	}
	if r.unanswered == 0 {
		c.finish(r)
	} else if timeout > 0 {
		r.timer = time.AfterFunc(timeout, func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.finish(r)
		})
	}
}

func (c *Counter) serve(member uint64, q *queue) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(q.requests) > 0 || q.hasTimedOut {
		batch := q.requests
		q.requests = map[*request]struct{}{}
		c.mu.Unlock()
		outcome := c.Ask(member)
		c.mu.Lock()
		if q.hasTimedOut = outcome == TimedOut; q.hasTimedOut {
			maps.Copy(batch, q.requests)
			clear(q.requests)
		}
		for r := range batch {
			if outcome == Confirmed {
				r.confirmed++
			}
			if r.unanswered--; r.unanswered == 0 || r.confirmed >= r.wanted {
				c.finish(r)
			}
		}
	}
	delete(c.queues, member)
}

// finish answers a request, unless that has been done. The caller holds the lock.
func (c *Counter) finish(r *request) {
	if r.done == nil {
		return
	}
	if r.timer != nil {
		r.timer.Stop()
	}
	for _, q := range c.queues {
		delete(q.requests, r)
	}
	r.done(r.confirmed)
	r.done = nil
}
