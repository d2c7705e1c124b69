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

// innerNode has leaves or other nodes below it, at least one.
type innerNode struct {
	// nil if the children are leaves. The only pointer comes first, so that the garbage collector
	// scans nothing else
	children        *[fan]*innerNode
	refCount        int32  // from nodes and from roots, atomic
	childCount      int32  // number of children
	totalEntries    uint32 // entries below: the sum of entriesPerChild
	leafHandles     [fan]uint32
	entriesPerChild [fan]uint32 // entries below each child
	firstOrderKeys  [fan]uint64 // of the first entry below each child; noMajor where there is none, which upTo relies on
}

const noMajor = math.MaxUint64

// childInfo describes one child of a node.
type childInfo struct {
	node          *innerNode
	leafHandle    uint32
	entryCount    uint32
	firstOrderKey uint64
}

func (f *Forest) leafChild(ref uint32, l EntryLayout) childInfo {
	b := f.leaf(ref)
	return childInfo{leafHandle: ref, entryCount: uint32(b.count()), firstOrderKey: b.first(l)}
}

func nodeChild(n *innerNode) childInfo {
	return childInfo{node: n, entryCount: n.totalEntries, firstOrderKey: n.firstOrderKeys[0]}
}

func nodeSize(bottom bool) int64 {
	if bottom {
		return int64(unsafe.Sizeof(innerNode{}))
	}
	return int64(unsafe.Sizeof(innerNode{}) + unsafe.Sizeof([fan]*innerNode{}))
}

func (f *Forest) newNode(bottom bool) *innerNode {
	n := &innerNode{refCount: 1}
	for i := range n.firstOrderKeys {
		n.firstOrderKeys[i] = noMajor
	}
	if !bottom {
		n.children = new([fan]*innerNode)
	}
	f.nodeBytes += nodeSize(bottom)
	f.grownBytes += nodeSize(bottom)
	return n
}

// freeNode frees a node whose children have moved to others.
func (f *Forest) freeNode(n *innerNode) {
	f.nodeBytes -= nodeSize(n.children == nil)
	f.grownBytes -= nodeSize(n.children == nil)
}

func (n *innerNode) set(i int, k childInfo) {
	n.totalEntries += k.entryCount - n.entriesPerChild[i]
	n.leafHandles[i] = k.leafHandle
	n.entriesPerChild[i] = k.entryCount
	n.firstOrderKeys[i] = k.firstOrderKey
	if n.children != nil {
		n.children[i] = k.node
	}
}

func (n *innerNode) insert(i int, k childInfo) {
	last := int(n.childCount)
	copy(n.leafHandles[i+1:last+1], n.leafHandles[i:last])
	copy(n.entriesPerChild[i+1:last+1], n.entriesPerChild[i:last])
	copy(n.firstOrderKeys[i+1:last+1], n.firstOrderKeys[i:last])
	if n.children != nil {
		copy(n.children[i+1:last+1], n.children[i:last])
	}
	n.childCount++
	n.entriesPerChild[i] = 0
	n.set(i, k)
}

func (n *innerNode) remove(i int) {
	n.set(i, childInfo{})
	last := int(n.childCount)
	copy(n.leafHandles[i:], n.leafHandles[i+1:last])
	copy(n.entriesPerChild[i:], n.entriesPerChild[i+1:last])
	copy(n.firstOrderKeys[i:], n.firstOrderKeys[i+1:last])
	n.firstOrderKeys[last-1] = noMajor
	if n.children != nil {
		copy(n.children[i:], n.children[i+1:last])
		n.children[last-1] = nil
	}
	n.childCount--
}

// move appends the children of another node, starting at index i.
func (n *innerNode) move(from *innerNode, i int) {
	at := int(n.childCount)
	end := int(from.childCount)
	moved := uint32(0)
	copy(n.leafHandles[at:], from.leafHandles[i:end])
	copy(n.entriesPerChild[at:], from.entriesPerChild[i:end])
	copy(n.firstOrderKeys[at:], from.firstOrderKeys[i:end])
	if n.children != nil {
		copy(n.children[at:], from.children[i:end])
		clear(from.children[i:end])
	}
	for j := i; j < end; j++ {
		moved += from.entriesPerChild[j]
		from.leafHandles[j] = 0
		from.entriesPerChild[j] = 0
		from.firstOrderKeys[j] = noMajor
	}
	n.childCount, n.totalEntries = n.childCount+int32(end-i), n.totalEntries+moved
	from.childCount, from.totalEntries = int32(i), from.totalEntries-moved
}

// slotOf returns the child that contains a position: the last one whose first entry is not after
// the position, or the first child.
func (f *Forest) slotOf(n *innerNode, l EntryLayout, major uint64, name []byte) int {
	lo := n.upTo(major)
	if lo == 0 || n.firstOrderKeys[lo-1] != major {
		return max(lo-1, 0)
	}
	// Several children may begin with an entry of the same major. The names decide among these.
	lo, hi := 0, lo
	for lo < hi {
		mid := int(uint(lo+hi) / 2)
		if n.firstOrderKeys[mid] < major || f.compare(f.leaf(n.leftmost(mid)), l, l.head(), major, name) <= 0 {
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
func (n *innerNode) upTo(x uint64) int {
	m := &n.firstOrderKeys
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
	return min(end, int(n.childCount)) // x may be noMajor itself
}

// leftmost returns the first leaf below a child.
func (n *innerNode) leftmost(i int) uint32 {
	for n.children != nil {
		n, i = n.children[i], 0
	}
	return n.leafHandles[i]
}

// reach returns the leaf that contains a position.
func (f *Forest) reach(n *innerNode, l EntryLayout, major uint64, name []byte) uint32 {
	for n.children != nil {
		n = n.children[f.slotOf(n, l, major, name)]
	}
	return n.leafHandles[f.slotOf(n, l, major, name)]
}

// slotAt returns the child with the entry of a rank, and the rank below that child.
func (n *innerNode) slotAt(rank int) (int, int) {
	for i := 0; ; i++ {
		c := int(n.entriesPerChild[i])
		if rank < c {
			return i, rank
		}
		rank -= c
	}
}

// reachRank returns the leaf with the entry of a rank, and the rank in that leaf.
func (f *Forest) reachRank(n *innerNode, rank int) (uint32, int) {
	slot, rank := n.slotAt(rank)
	for n.children != nil {
		n = n.children[slot]
		slot, rank = n.slotAt(rank)
	}
	return n.leafHandles[slot], rank
}

// own returns a node that may be changed: the given one, or a copy if others refer to it.
func (f *Forest) own(n *innerNode) *innerNode {
	if atomic.LoadInt32(&n.refCount) == 1 {
		return n
	}
	bottom := n.children == nil
	c := f.newNode(bottom)
	children := c.children
	*c = *n
	c.refCount, c.children = 1, children
	if bottom {
		for _, ref := range c.leafHandles[:c.childCount] {
			atomic.AddUint32(f.leaf(ref).refs(), 1)
		}
	} else {
		*children = *n.children
		for _, k := range children[:c.childCount] {
			atomic.AddInt32(&k.refCount, 1)
		}
	}
	atomic.AddInt32(&n.refCount, -1)
	f.grownBytes -= nodeSize(bottom)
	return c
}
