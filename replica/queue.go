package replica

import "sync"

// queue passes items from many goroutines to one. It has no limit of its own, since the producers
// are bounded: by the requests in flight, and by the reads of an event loop.
type queue[T any] struct {
	mu     sync.Mutex
	items  []T
	closed bool
	wake   chan struct{} // holds a token whenever items may be waiting
}

func newQueue[T any]() *queue[T] {
	return &queue[T]{wake: make(chan struct{}, 1)}
}

// push adds an item. It returns false if the queue is closed.
func (q *queue[T]) push(item T) bool {
	q.mu.Lock()
	if q.closed {
		q.mu.Unlock()
		return false
	}
	first := len(q.items) == 0
	q.items = append(q.items, item)
	q.mu.Unlock()
	if first {
		select {
		case q.wake <- struct{}{}:
		default:
		}
	}
	return true
}

// take swaps the waiting items for an empty slice.
func (q *queue[T]) take(empty []T) []T {
	q.mu.Lock()
	items := q.items
	q.items = empty
	q.mu.Unlock()
	return items
}

// close makes every later push fail and returns what was waiting.
func (q *queue[T]) close() []T {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	items := q.items
	q.items = nil
	return items
}
