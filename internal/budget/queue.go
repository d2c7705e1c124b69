package budget

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Queue holds the clients that wait for a resource, in order of arrival. The zero value is empty.
// Any goroutine may use it.
//
// Under overload, the wait in such a queue grows until it equals the clients' timeout, and then
// every reply comes too late. So Next says when a client is overdue: others have just given up at
// about the age at which it would get its reply. The caller may set it aside. It then either gives
// up too, or outlasts that age and is served next:
//
//	age   0 ............... 0.6 s ............... 1.1 s     clients give up after 1 s
//	      served in order   set aside             served in order
//
// Serving the newest client first would be simpler. But clients that were just served would
// overtake the others, whose timeouts would keep that order in force after the overload.
type Queue[T comparable] struct {
	mu             sync.Mutex // no other lock is taken while it is held
	inOrder, aside list[T]
	// byKey has the waiters that were set aside with keys, until they are removed.
	byKey    map[uint64][]*Waiter[T]
	forecast forecast

	length, keyCount atomic.Int64
}

// Waiter is the entry of one client. It is in at most one queue at a time.
type Waiter[T comparable] struct {
	Client T

	list        *list[T] // nil while it is in no queue
	arrivedAt   int64
	keys        []uint64
	isDivisible bool // see SetAside
	overwritten map[uint64]bool
	isNeeded    bool // it is not overdue again, since a later waiter depends on it
	prev, next  *Waiter[T]
}

// Len returns the number of waiters, including those that are set aside.
func (q *Queue[T]) Len() int { return int(q.length.Load()) }

// Add adds a waiter that is in no queue. Work that has begun keeps its first time of arrival.
func (q *Queue[T]) Add(w *Waiter[T], arrivedAt, now int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.length.Add(1) == 1 {
		q.forecast.beginBacklog(now)
	}
	w.arrivedAt, w.isNeeded, w.overwritten = arrivedAt, false, nil
	q.inOrder.insert(w)
}

// Remove removes a waiter, and reports whether it was in the queue.
func (q *Queue[T]) Remove(w *Waiter[T]) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if w.list == nil {
		return false
	}
	w.list.remove(w)
	q.setKeys(w, nil)
	q.length.Add(-1)
	return true
}

// Next returns the next client, or the zero value. It stays in the queue. isIdle means that the
// caller would serve it at once, which is better than nothing even if it is overdue.
func (q *Queue[T]) Next(now int64, isIdle bool) (client T, isOverdue bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	next := q.inOrder.oldest
	if w := q.aside.oldest; w != nil && (next == nil || w.arrivedAt < next.arrivedAt) {
		if !q.isOverdue(w, now) {
			next = w
		} else if next == nil && isIdle { // its reply is the most likely to be in time
			next = q.aside.newest
		}
		if next != nil && next.list == &q.aside {
			q.recall(next)
			next.isNeeded = true
		}
	}
	if next == nil {
		return client, false
	}
	return next.Client, !next.isNeeded && q.isOverdue(next, now)
}

func (q *Queue[T]) isOverdue(w *Waiter[T], now int64) bool {
	first := cmp.Or(q.inOrder.oldest, q.aside.newest)
	return q.forecast.isOverdue(time.Duration(now-w.arrivedAt), time.Duration(now-first.arrivedAt), q.Len(), now)
}

// SetAside lets later waiters pass an overdue one, and reports whether it did. The queue keeps
// keys, whose writes stay in order: see BeforeWrite. isDivisible means that the waiter can leave
// out the keys that are overwritten meanwhile.
func (q *Queue[T]) SetAside(w *Waiter[T], keys []uint64, isDivisible bool) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if w.list != &q.inOrder || w.isNeeded || w.overwritten != nil {
		return false
	}
	q.inOrder.remove(w)
	q.aside.insert(w)
	q.setKeys(w, keys)
	w.isDivisible = isDivisible
	return true
}

// Recall gives a waiter that is set aside its position back. It may be overdue again.
func (q *Queue[T]) Recall(w *Waiter[T]) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.recall(w)
}

func (q *Queue[T]) recall(w *Waiter[T]) {
	if w.list == &q.aside {
		q.aside.remove(w)
		q.inOrder.insert(w)
	}
}

// HasKeys reports whether BeforeWrite may find a waiter.
func (q *Queue[T]) HasKeys() bool { return q.keyCount.Load() > 0 }

// BeforeWrite is called before a client writes keys; nil means any key. It finds the waiters that
// have arrived earlier, were set aside, and write one of them. If the client overwrites the keys,
// it may pass those that are divisible: their writes count as having happened just before. The
// others are recalled, and the client must wait for them.
func (q *Queue[T]) BeforeWrite(keys []uint64, overwrites bool, arrivedAt int64) (mustWait bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if keys == nil {
		keys, overwrites = slices.Collect(maps.Keys(q.byKey)), false
	}
	for _, key := range keys {
		for _, w := range q.byKey[key] {
			if w.arrivedAt < arrivedAt && !w.overwritten[key] && (!overwrites || !w.isDivisible || w.list != &q.aside) {
				q.recall(w)
				w.isNeeded, mustWait = true, true
			}
		}
	}
	for _, key := range keys {
		for _, w := range q.byKey[key] {
			if mustWait || w.arrivedAt >= arrivedAt || w.list != &q.aside {
				continue
			}
			if w.overwritten == nil {
				w.overwritten = map[uint64]bool{}
			}
			w.overwritten[key] = true
		}
	}
	return mustWait
}

// Overwritten returns the keys that later clients have overwritten while the next waiter was set
// aside. The result does not change any more.
func (q *Queue[T]) Overwritten(w *Waiter[T]) map[uint64]bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return w.overwritten
}

func (q *Queue[T]) setKeys(w *Waiter[T], keys []uint64) {
	for _, key := range w.keys {
		if q.byKey[key] = slices.DeleteFunc(q.byKey[key], func(o *Waiter[T]) bool { return o == w }); len(q.byKey[key]) == 0 {
			delete(q.byKey, key)
		}
	}
	if q.keyCount.Add(int64(len(keys)-len(w.keys))) == 0 {
		q.byKey = nil // a map does not shrink
	} else if q.byKey == nil {
		q.byKey = map[uint64][]*Waiter[T]{}
	}
	for _, key := range keys {
		q.byKey[key] = append(q.byKey[key], w)
	}
	w.keys = keys
}

// Served records that the work of a client has begun, and how long such work currently takes.
func (q *Queue[T]) Served(serviceTime time.Duration, now int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.forecast.served(serviceTime, now)
}

// GaveUp records that a client has left without its reply, at some age.
func (q *Queue[T]) GaveUp(age time.Duration, now int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.forecast.gaveUp(age, now)
}

// Timeout returns the typical age at which clients have just given up, or 0 if none has.
func (q *Queue[T]) Timeout(now int64) time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.forecast.typicalTimeout(now)
}

// list is ordered by the time of arrival.
type list[T comparable] struct{ oldest, newest *Waiter[T] }

// insert searches from the nearer end. A waiter is nearly always new, or among the oldest.
func (l *list[T]) insert(w *Waiter[T]) {
	w.list, w.prev, w.next = l, l.newest, nil
	if l.newest != nil && w.arrivedAt-l.oldest.arrivedAt < l.newest.arrivedAt-w.arrivedAt {
		w.prev, w.next = nil, l.oldest
	}
	for w.prev != nil && w.prev.arrivedAt > w.arrivedAt {
		w.prev, w.next = w.prev.prev, w.prev
	}
	for w.next != nil && w.next.arrivedAt <= w.arrivedAt {
		w.prev, w.next = w.next, w.next.next
	}
	if w.prev != nil {
		w.prev.next = w
	} else {
		l.oldest = w
	}
	if w.next != nil {
		w.next.prev = w
	} else {
		l.newest = w
	}
}

func (l *list[T]) remove(w *Waiter[T]) {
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
	w.list, w.prev, w.next = nil, nil, nil
}
