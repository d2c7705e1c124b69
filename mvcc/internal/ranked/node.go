package ranked

import (
	"math"
	"math/bits"
	"sync/atomic"
	"unsafe"
)

const (
	fan      = 62      // children of a node, which takes 1 KiB with them
	fanMin   = fan / 4 // a node with fewer is merged with a neighbour if possible
	fanMerge = fan * 3 / 4
	depthMax = 12 // nodes above a leaf; full nodes need six levels for 2^32 leaves
)

// node has leaves or other nodes below it, at least one.
type node struct {
	children *[fan]*node // nil if the children are leaves. The only pointer comes first, so that the garbage collector scans nothing else
	refs     int32       // from nodes and from roots, atomic
	n        int32       // number of children
	total    uint32      // entries below: the sum of count
	leaf     [fan]uint32
	count    [fan]uint32 // entries below each child
	major    [fan]uint64 // of the first entry below each child; noMajor where there is none, which upTo relies on
}

const noMajor = math.MaxUint64

// child describes one child of a node.
type child struct {
	node  *node
	leaf  uint32
	count uint32
	major uint64
}

func (f *Forest) leafChild(ref uint32, l Layout) child {
	b := f.leaf(ref)
	return child{leaf: ref, count: uint32(b.count()), major: b.first(l)}
}

func nodeChild(n *node) child { return child{node: n, count: n.total, major: n.major[0]} }

func nodeSize(bottom bool) int64 {
	if bottom {
		return int64(unsafe.Sizeof(node{}))
	}
	return int64(unsafe.Sizeof(node{}) + unsafe.Sizeof([fan]*node{}))
}

func (f *Forest) newNode(bottom bool) *node {
	n := &node{refs: 1}
	for i := range n.major {
		n.major[i] = noMajor
	}
	if !bottom {
		n.children = new([fan]*node)
	}
	f.nodes += nodeSize(bottom)
	f.grown += nodeSize(bottom)
	return n
}

// freeNode frees a node whose children have moved to others.
func (f *Forest) freeNode(n *node) {
	f.nodes -= nodeSize(n.children == nil)
	f.grown -= nodeSize(n.children == nil)
}

func (n *node) set(i int, k child) {
	n.total += k.count - n.count[i]
	n.leaf[i], n.count[i], n.major[i] = k.leaf, k.count, k.major
	if n.children != nil {
		n.children[i] = k.node
	}
}

func (n *node) insert(i int, k child) {
	last := int(n.n)
	copy(n.leaf[i+1:last+1], n.leaf[i:last])
	copy(n.count[i+1:last+1], n.count[i:last])
	copy(n.major[i+1:last+1], n.major[i:last])
	if n.children != nil {
		copy(n.children[i+1:last+1], n.children[i:last])
	}
	n.n++
	n.count[i] = 0
	n.set(i, k)
}

func (n *node) remove(i int) {
	n.set(i, child{})
	last := int(n.n)
	copy(n.leaf[i:], n.leaf[i+1:last])
	copy(n.count[i:], n.count[i+1:last])
	copy(n.major[i:], n.major[i+1:last])
	n.major[last-1] = noMajor
	if n.children != nil {
		copy(n.children[i:], n.children[i+1:last])
		n.children[last-1] = nil
	}
	n.n--
}

// move appends the children of another node, starting at index i.
func (n *node) move(from *node, i int) {
	at, end, moved := int(n.n), int(from.n), uint32(0)
	copy(n.leaf[at:], from.leaf[i:end])
	copy(n.count[at:], from.count[i:end])
	copy(n.major[at:], from.major[i:end])
	if n.children != nil {
		copy(n.children[at:], from.children[i:end])
		clear(from.children[i:end])
	}
	for j := i; j < end; j++ {
		moved += from.count[j]
		from.leaf[j], from.count[j], from.major[j] = 0, 0, noMajor
	}
	n.n, n.total = n.n+int32(end-i), n.total+moved
	from.n, from.total = int32(i), from.total-moved
}

// slotOf returns the child that contains a position: the last one whose first entry is not after
// the position, or the first child.
func (f *Forest) slotOf(n *node, l Layout, major uint64, name []byte) int {
	lo := n.upTo(major)
	if lo == 0 || n.major[lo-1] != major {
		return max(lo-1, 0)
	}
	// Several children may begin with an entry of the same major. The names decide among these.
	lo, hi := 0, lo
	for lo < hi {
		mid := int(uint(lo+hi) / 2)
		if n.major[mid] < major || f.compare(f.leaf(n.leftmost(mid)), l, l.head(), major, name) <= 0 {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return max(lo-1, 0)
}

// upTo counts the children that begin with a major of at most x.
//
// A mispredicted branch is the most expensive instruction here, and a binary search has three on
// average. So this counts the borrows of subtractions instead. The last of every eight children
// determines which group x is in. Then the seven before it are counted. For children that begin
// with
//
//	3 5 5 6 7 8 8 9 | 9 11 12 14 14 17 18 20 | 22 ...
//
// 13 comes after the first eight, and after three of the next group: 11 in all.
func (n *node) upTo(x uint64) int {
	m := &n.major
	_, a := bits.Sub64(x, m[7], 0)
	_, b := bits.Sub64(x, m[15], 0)
	_, c := bits.Sub64(x, m[23], 0)
	_, d := bits.Sub64(x, m[31], 0)
	_, e := bits.Sub64(x, m[39], 0)
	_, g := bits.Sub64(x, m[47], 0)
	_, h := bits.Sub64(x, m[55], 0)
	from := fan/8*8 - int(a+b+c+d+e+g+h)*8
	end := min(from+7, fan)
	for _, v := range m[from:end] {
		_, above := bits.Sub64(x, v, 0)
		end -= int(above)
	}
	return min(end, int(n.n)) // x may be noMajor itself
}

// leftmost returns the first leaf below a child.
func (n *node) leftmost(i int) uint32 {
	for n.children != nil {
		n, i = n.children[i], 0
	}
	return n.leaf[i]
}

// reach returns the leaf that contains a position.
func (f *Forest) reach(n *node, l Layout, major uint64, name []byte) uint32 {
	for n.children != nil {
		n = n.children[f.slotOf(n, l, major, name)]
	}
	return n.leaf[f.slotOf(n, l, major, name)]
}

// slotAt returns the child with the entry of a rank, and the rank below that child.
func (n *node) slotAt(rank int) (int, int) {
	for i := 0; ; i++ {
		c := int(n.count[i])
		if rank < c {
			return i, rank
		}
		rank -= c
	}
}

// reachRank returns the leaf with the entry of a rank, and the rank in that leaf.
func (f *Forest) reachRank(n *node, rank int) (uint32, int) {
	slot, rank := n.slotAt(rank)
	for n.children != nil {
		n = n.children[slot]
		slot, rank = n.slotAt(rank)
	}
	return n.leaf[slot], rank
}

// own returns a node that may be changed: the given one, or a copy if others refer to it.
func (f *Forest) own(n *node) *node {
	if atomic.LoadInt32(&n.refs) == 1 {
		return n
	}
	bottom := n.children == nil
	c := f.newNode(bottom)
	children := c.children
	*c = *n
	c.refs, c.children = 1, children
	if bottom {
		for _, ref := range c.leaf[:c.n] {
			atomic.AddUint32(f.leaf(ref).refs(), 1)
		}
	} else {
		*children = *n.children
		for _, k := range children[:c.n] {
			atomic.AddInt32(&k.refs, 1)
		}
	}
	atomic.AddInt32(&n.refs, -1)
	f.grown -= nodeSize(bottom)
	return c
}
