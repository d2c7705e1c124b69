package budget

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// overloadHold is for how long a queue counts as overloaded after a client has given up in it.
	overloadHold = 2 * time.Second
	// newestShare is how many times as much work an overloaded queue gives to its newest waiters as
	// to the oldest.
	newestShare = 9
	// oldestWaitMin is how long the oldest waiter has to wait for that. Before, it is likely to
	// give up.
	oldestWaitMin = 1500 * time.Millisecond
)

// Priority says when a waiter is served.
type Priority uint8

// The priorities.
const (
	Normal  Priority = iota + 1
	Urgent           // before all others: its work has begun, or it is another member
	InOrder          // never before an older waiter: nobody waits for its reply with a timeout
)

// Queue holds the clients that wait for a resource. The zero value is empty. Any goroutine may use
// it.
//
// It serves the oldest first, which is fair, until clients give up while they wait. Then the oldest
// is the one that is about to give up too, and all work would be done too late. So an overloaded
// queue serves the newest first, and keeps a tenth of its work for the oldest, so that none waits
// for ever:
//
//	a b c d wait                 a is served, then b
//	c gives up; e f g arrive     g is served, then f and e, and d if it still waits
type Queue[T comparable] struct {
	mu             sync.Mutex // no other lock is taken while it is held
	urgent, others list[T]
	owedToOldest   int64 // work for the newest, minus newestShare times that for the oldest
	servesOldest   bool  // of the last choice

	length          atomic.Int64
	overloadedUntil atomic.Int64
}

// Waiter is the entry of one client. It is in at most one queue at a time.
type Waiter[T comparable] struct {
	Client T

	priority   Priority // 0 while it is in no queue
	addedAt    int64
	prev, next *Waiter[T]
}

type list[T comparable] struct{ oldest, newest *Waiter[T] }

// Len returns the number of waiters.
func (q *Queue[T]) Len() int { return int(q.length.Load()) }

// Add adds a waiter that is in no queue.
func (q *Queue[T]) Add(w *Waiter[T], p Priority, now int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	w.addedAt = now
	l := q.listOf(p)
	if w.priority, w.prev = p, l.newest; l.newest != nil {
		l.newest.next = w
	} else {
		l.oldest = w
	}
	l.newest = w
	q.length.Add(1)
}

// Demote makes a Normal waiter InOrder.
func (q *Queue[T]) Demote(w *Waiter[T]) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if w.priority == Normal {
		w.priority = InOrder
	}
}

// Remove removes a waiter, if it is in the queue.
func (q *Queue[T]) Remove(w *Waiter[T]) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.remove(w)
}

// Next returns the client to serve, or the zero value. The waiter becomes Urgent, so it stays the
// next one until it is removed.
func (q *Queue[T]) Next(now int64) (client T) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.urgent.oldest != nil {
		return q.urgent.oldest.Client
	}
	next := q.others.oldest
	if next == nil {
		return client
	}
	if !q.IsOverloaded(now) {
		q.owedToOldest = 0
	} else if q.owedToOldest <= 0 || next.priority == Normal && time.Duration(now-next.addedAt) < oldestWaitMin {
		q.owedToOldest = min(q.owedToOldest, 0)
		for w := q.others.newest; w != nil; w = w.prev {
			if w.priority == Normal {
				next = w
				break
			}
		}
	}
	q.servesOldest = next == q.others.oldest
	q.remove(next)
	next.priority, q.urgent = Urgent, list[T]{next, next}
	q.length.Add(1)
	return next.Client
}

// Charge records how much work the client from Next has had, in any unit.
func (q *Queue[T]) Charge(work int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case !q.servesOldest:
		q.owedToOldest += work
	case q.others.oldest != nil: // otherwise it has taken nothing from others
		q.owedToOldest -= newestShare * work
	}
}

// GaveUp records that a client has left because it waited too long.
func (q *Queue[T]) GaveUp(now int64) { q.overloadedUntil.Store(now + int64(overloadHold)) }

// IsOverloaded reports whether a client has just given up.
func (q *Queue[T]) IsOverloaded(now int64) bool { return now < q.overloadedUntil.Load() }

func (q *Queue[T]) listOf(p Priority) *list[T] {
	if p == Urgent {
		return &q.urgent
	}
	return &q.others
}

func (q *Queue[T]) remove(w *Waiter[T]) {
	if w.priority == 0 {
		return
	}
	l := q.listOf(w.priority)
	if w.prev != nil {
		w.prev.next = w.next
	} else {
		l.oldest = w.next
	}
	if w.next != nil {
		w.next.prev = w.prev
	} else {
		l.newest = w.prev
	}
	w.priority, w.prev, w.next = 0, nil, nil
	q.length.Add(-1)
}
