// Package lease holds deadlines in order, and the shared leases of LEASE GRANT. It has no clock:
// callers pass the time, which is log time.
package lease

// Queue holds deadlines in order. The zero Queue is not ready; use NewQueue. Not safe for
// concurrent use.
//
// Deadlines with the same upper half are an epoch, of 50 days. Each epoch has its own tree, in
// which a deadline and its id take eight bytes.
type Queue[ID ~uint32] struct {
	epochs  deadlineNode                   // a tree with the keys of byEpoch
	byEpoch map[deadlinePair]*deadlineNode // none is empty
	spare   *deadlineNode                  // an emptied tree, so that moving the only deadline allocates nothing; may be nil
	len     int
	// The sum of all deadlines, in two parts so that it cannot overflow: of their upper and their
	// lower 32 bits.
	upperSum, lowerSum int64
}

// NewQueue returns an empty queue.
func NewQueue[ID ~uint32]() *Queue[ID] { return &Queue[ID]{byEpoch: map[deadlinePair]*deadlineNode{}} }

// signBit is flipped in an epoch, so that negative deadlines come first.
const signBit = 1 << 31

func splitDeadline(deadline int64, id uint32) (epoch, pair deadlinePair) {
	return deadlinePair(deadline)>>32 ^ signBit, deadlinePair(deadline)<<32 | deadlinePair(id)
}

func joinDeadline(epoch, pair deadlinePair) int64 { return int64((epoch^signBit)<<32 | pair>>32) }

// Add adds id with a deadline. An id may have several deadlines. Adding the same pair again changes
// nothing.
func (q *Queue[ID]) Add(deadline int64, id ID) {
	epoch, pair := splitDeadline(deadline, uint32(id))
	tree := q.byEpoch[epoch]
	if tree == nil {
		tree = q.emptyTree()
		q.byEpoch[epoch] = tree
		q.epochs.addToRoot(epoch)
	}
	if tree.addToRoot(pair) {
		q.count(deadline, 1)
	}
}

func (q *Queue[ID]) emptyTree() *deadlineNode {
	tree := q.spare
	if tree == nil {
		return &deadlineNode{}
	}
	q.spare = nil
	return tree
}

// Remove removes a pair. It does nothing if the pair is not there.
func (q *Queue[ID]) Remove(deadline int64, id ID) {
	epoch, pair := splitDeadline(deadline, uint32(id))
	tree := q.byEpoch[epoch]
	if tree == nil || !tree.removeFromRoot(pair) {
		return
	}
	q.count(deadline, -1)
	if len(tree.pairs) == 0 {
		q.spare = tree
		delete(q.byEpoch, epoch)
		q.epochs.removeFromRoot(epoch)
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
	q.epochs.ascend(func(epoch deadlinePair) bool {
		return q.byEpoch[epoch].ascend(func(pair deadlinePair) bool {
			deadline := joinDeadline(epoch, pair)
			return deadline <= now && fn(deadline, ID(pair))
		})
	})
}

// Next returns the earliest deadline.
func (q *Queue[ID]) Next() (deadline int64, ok bool) {
	if q.len == 0 {
		return 0, false
	}
	epoch := q.epochs.first()
	return joinDeadline(epoch, q.byEpoch[epoch].first()), true
}

// Len returns the number of pairs.
func (q *Queue[ID]) Len() int { return q.len }
