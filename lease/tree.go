package lease

import "slices"

// The deadlines of one epoch are in a B-tree with all pairs in its leaves. google/btree calls a
// function for each comparison, and takes 50% longer to move a deadline. That matters because
// requests with EXPIRE spend a tenth of their time here.

// nodeMax is the maximum number of pairs in a node. With one more, which makes it split, a node
// fills one of Go's size classes.
const nodeMax = 127

// capacityStep is the number of pairs by which the capacity of a node changes. Leaves may be a
// third full, and with a fixed capacity a deadline would then take three times its size.
const capacityStep = 8

// deadlinePair has the lower half of a deadline, and below it an id. So pairs compare as numbers.
type deadlinePair uint64

// addToRoot adds a pair to the tree whose root is n. It returns false if the pair is there already.
func (n *deadlineNode) addToRoot(d deadlinePair) bool {
	if !n.add(d) {
		return false
	}
	if len(n.pairs) > nodeMax {
		child := *n
		*n = deadlineNode{pairs: []deadlinePair{child.pairs[0]}, children: []*deadlineNode{&child}}
		n.split(0)
	}
	return true
}

// removeFromRoot is the reverse of addToRoot.
func (n *deadlineNode) removeFromRoot(d deadlinePair) bool {
	if !n.remove(d) {
		return false
	}
	for len(n.children) == 1 {
		*n = *n.children[0]
	}
	return true
}

// first returns the first pair of a tree that is not empty.
func (n *deadlineNode) first() deadlinePair {
	for n.children != nil {
		n = n.children[0]
	}
	return n.pairs[0]
}

// deadlineNode is a leaf or an inner node. In an inner node, pairs[i] is a separator and need not
// be in the queue: all pairs in children[i] are at or after it, and all in children[i-1] are before
// it. Invariant: only the root may be empty.
type deadlineNode struct {
	pairs    []deadlinePair
	children []*deadlineNode
}

// fit adapts the capacity to a number of pairs, unless it is close to that.
func (n *deadlineNode) fit(pairs int) {
	if spare := cap(n.pairs) - pairs; spare < 0 || spare >= 2*capacityStep {
		n.pairs = append(make([]deadlinePair, 0, (pairs+capacityStep-1)/capacityStep*capacityStep), n.pairs...)
	}
}

// childFor returns the index of the child node that may have d, or -1 if d is before all of them.
func (n *deadlineNode) childFor(d deadlinePair) int {
	at, found := slices.BinarySearch(n.pairs, d)
	if !found {
		at--
	}
	return at
}

// add adds a pair, and returns false if it is there already. The caller splits a node that has
// become too large.
func (n *deadlineNode) add(d deadlinePair) bool {
	isLatest := len(n.pairs) > 0 && n.pairs[len(n.pairs)-1] < d // as most new deadlines are
	if n.children == nil {
		at, found := len(n.pairs), false
		if !isLatest {
			at, found = slices.BinarySearch(n.pairs, d)
		}
		if !found {
			if len(n.pairs) == cap(n.pairs) {
				n.fit(len(n.pairs) + 1)
			}
			n.pairs = slices.Insert(n.pairs, at, d)
		}
		return !found
	}
	i := len(n.pairs) - 1
	if !isLatest {
		i = n.childFor(d)
	}
	if i < 0 {
		i, n.pairs[0] = 0, d
	}
	if !n.children[i].add(d) {
		return false
	}
	if len(n.children[i].pairs) > nodeMax {
		n.split(i)
	}
	return true
}

// split moves the second half of a child to a new node. From the last child it moves only an
// eighth: most new deadlines are later than all others, so the old node stays nearly full.
func (n *deadlineNode) split(i int) {
	left := n.children[i]
	half, capacity := len(left.pairs)/2, len(left.pairs)/2+capacityStep
	if i == len(n.children)-1 {
		half, capacity = len(left.pairs)*7/8, nodeMax+1
	}
	right := &deadlineNode{pairs: append(make([]deadlinePair, 0, capacity), left.pairs[half:]...)}
	if left.children != nil {
		right.children = append(make([]*deadlineNode, 0, nodeMax+1), left.children[half:]...)
		left.children = slices.Delete(left.children, half, len(left.children))
	}
	left.pairs = slices.Delete(left.pairs, half, len(left.pairs))
	left.fit(half)
	n.pairs = slices.Insert(n.pairs, i+1, right.pairs[0])
	n.children = slices.Insert(n.children, i+1, right)
}

// remove removes a pair, and returns false if it is not there.
func (n *deadlineNode) remove(d deadlinePair) bool {
	if n.children == nil {
		at, found := slices.BinarySearch(n.pairs, d)
		if found {
			n.pairs = slices.Delete(n.pairs, at, at+1)
			n.fit(len(n.pairs))
		}
		return found
	}
	i := n.childFor(d)
	if i < 0 || !n.children[i].remove(d) {
		return false
	}
	if len(n.children[i].pairs) < nodeMax/3 {
		n.join(i)
	}
	return true
}

// join merges a small child with a neighbour if both fit into one node. An empty child is always
// removed.
func (n *deadlineNode) join(i int) {
	for at := max(i-1, 0); at <= i && at+1 < len(n.children); at++ {
		left, right := n.children[at], n.children[at+1]
		if len(left.pairs)+len(right.pairs) <= nodeMax {
			left.fit(len(left.pairs) + len(right.pairs))
			left.pairs, left.children = append(left.pairs, right.pairs...), append(left.children, right.children...)
			n.pairs, n.children = slices.Delete(n.pairs, at+1, at+2), slices.Delete(n.children, at+1, at+2)
			return
		}
	}
	if len(n.children[i].pairs) == 0 { // it was the only child
		n.pairs, n.children = n.pairs[:0], n.children[:0]
	}
}

// ascend calls fn with each pair in order, until fn returns false.
func (n *deadlineNode) ascend(fn func(deadlinePair) bool) bool {
	for _, b := range n.children {
		if !b.ascend(fn) {
			return false
		}
	}
	if n.children == nil {
		for _, d := range n.pairs {
			if !fn(d) {
				return false
			}
		}
	}
	return true
}
