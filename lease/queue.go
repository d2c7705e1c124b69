// Package lease holds deadlines in order, and the shared leases of LEASE GRANT. It has no clock:
// callers pass the time, which is log time.
package lease

import "cmp"

// Queue holds deadlines in order. The zero Queue is not ready; use NewQueue. Not safe for
// concurrent use.
type Queue[ID cmp.Ordered] struct {
	root *deadlineNode[ID]
	len  int
	// The sum of all deadlines, in two parts so that it cannot overflow: of their upper and their
	// lower 32 bits.
	upperSum, lowerSum int64
}

// NewQueue returns an empty queue.
func NewQueue[ID cmp.Ordered]() *Queue[ID] { return &Queue[ID]{root: &deadlineNode[ID]{}} }

// Add adds id with a deadline. An id may have several deadlines. Adding the same pair again changes
// nothing.
func (q *Queue[ID]) Add(deadline int64, id ID) {
	if !q.root.add(pairOf(deadline, id)) {
		return
	}
	q.count(deadline, 1)
	if r := q.root; len(r.pairs) > nodeMax {
		q.root = &deadlineNode[ID]{pairs: []deadlinePair[ID]{r.pairs[0]}, children: []*deadlineNode[ID]{r}}
		q.root.split(0)
	}
}

// Remove removes a pair. It does nothing if the pair is not there.
func (q *Queue[ID]) Remove(deadline int64, id ID) {
	if !q.root.remove(pairOf(deadline, id)) {
		return
	}
	q.count(deadline, -1)
	for len(q.root.children) == 1 {
		q.root = q.root.children[0]
	}
}

func (q *Queue[ID]) count(deadline, sign int64) {
	q.len += int(sign)
	q.upperSum += sign * (deadline >> 32)
	q.lowerSum += sign * int64(uint32(deadline))
}

// Mean returns the average deadline, or 0 if the queue is empty.
func (q *Queue[ID]) Mean() int64 {
	n := int64(max(1, q.len))
	return (q.upperSum/n)<<32 + ((q.upperSum%n)<<32+q.lowerSum)/n
}

// Due calls fn for each id whose deadline is at or before now, earliest first, until fn returns
// false. fn must not change the queue.
func (q *Queue[ID]) Due(now int64, fn func(deadline int64, id ID) bool) {
	q.root.ascend(func(d deadlinePair[ID]) bool { return d.deadline() <= now && fn(d.deadline(), d.id) })
}

// Next returns the earliest deadline.
func (q *Queue[ID]) Next() (deadline int64, ok bool) {
	n := q.root
	for n.children != nil {
		n = n.children[0]
	}
	if len(n.pairs) == 0 {
		return 0, false
	}
	return n.pairs[0].deadline(), true
}

// Len returns the number of pairs.
func (q *Queue[ID]) Len() int { return q.len }
