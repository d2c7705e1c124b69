package ranked

import (
	"fmt"
	"math"

	"github.com/redoubt-db/redoubt/mvcc/internal/slab"
)

// A queue is written and read only at its ends. These are reached without a search: the first and
// the last leaf are below the first and the last children. On the way only a count changes in each
// node.

// End returns the first entry, or the last. It is false if the tree is empty.
func (f *Forest) End(r Root, last bool) (e Entry, ok bool) {
	ref := f.edge(r, last)
	if ref == 0 {
		return e, false
	}
	if r.small() != 0 {
		b := f.smallLeaf(r)
		b.unpack(r.small(), b.endOffset(r.small(), last), &e)
		return e, true
	}
	b := f.leaf(ref)
	off := r.layout().head()
	if last {
		off = b.last()
	}
	f.unpack(b, r.layout(), off, &e)
	return e, true
}

// edge returns the first leaf of a tree, or the last; 0 when it is empty.
func (f *Forest) edge(r Root, last bool) uint32 {
	if !r.hasInnerNodes() {
		return r.index()
	}
	n := f.root(r)
	for n.children != nil {
		n = n.children[n.end(last)]
	}
	return n.leafHandles[n.end(last)]
}

// end returns the index of the first child, or the last.
func (n *innerNode) end(last bool) int {
	if last {
		return int(n.childCount) - 1
	}
	return 0
}

// edge descends to the first or the last leaf, and makes the nodes on the way writable.
func (p *treePath) edge(f *Forest, n *innerNode, last bool) {
	for n = f.own(n); ; {
		slot := n.end(last)
		p.push(n, slot)
		if n.children == nil {
			return
		}
		below := f.own(n.children[slot])
		n.children[slot] = below
		n = below
	}
}

// Push is Put for an entry that goes before all others, or after them if last is true.
func (f *Forest) Push(r *Root, last bool, e *Entry) {
	if r.small() != 0 {
		at := leafPosition{entryOffset: r.small().head()}
		if last {
			at.entryOffset = len(f.smallLeaf(*r))
		}
		f.putSmall(r, at, e)
		return
	}
	if !r.hasInnerNodes() {
		f.pushBare(r, last, e)
		return
	}
	f.grownBytes = 0
	top := f.root(*r)
	if top.totalEntries == math.MaxUint32 {
		panic(fmt.Sprintf("ranked: a tree of %d entries is full", top.totalEntries))
	}
	var p treePath
	p.edge(f, top, last)
	left, right := f.pushLeaf(f.ownLeaf(p.leaf(), r.layout()), r.layout(), last, e, leafMax)
	top = p.nodes[0]
	if right == 0 {
		p.nodes[p.depth-1].leafHandles[p.childIndexes[p.depth-1]] = left
		p.addCount(1)
		if !last {
			p.setFirstMajor(e.OrderKey)
		}
	} else {
		p.nodes[p.depth-1].set(p.childIndexes[p.depth-1], f.leafChild(left, r.layout()))
		top = f.attach(&p, f.leafChild(right, r.layout()))
	}
	f.setRoot(*r, top)
}

// addCount changes the number of entries below each node of the path.
func (p *treePath) addCount(more int) {
	for d := range p.depth {
		n := p.nodes[d]
		n.totalEntries += uint32(more)
		n.entriesPerChild[p.childIndexes[d]] += uint32(more)
	}
}

// setFirstMajor stores the major of the tree's first entry in the nodes of the path that leads to
// it.
func (p *treePath) setFirstMajor(major uint64) {
	for d := range p.depth {
		p.nodes[d].firstOrderKeys[0] = major
	}
}

// pushBare is Push into a tree without nodes.
func (f *Forest) pushBare(r *Root, last bool, e *Entry) {
	l := r.layout()
	if r.index() == 0 {
		f.putBare(r, &TreePosition{}, e)
		return
	}
	left, right := f.pushLeaf(f.ownLeaf(r.index(), l), l, last, e, 0)
	r.setIndex(left)
	if right != 0 {
		f.makeRootNode(r, left, right)
	}
}

// pushLeaf adds an entry at one end of an unshared leaf. If it does not fit, the entry gets its own
// leaf, and left and right are the two leaves in order. A leaf that moves gets a slot of at least
// capacity bytes: the leaf at the end of a large tree will fill up, and should not move for each
// entry.
func (f *Forest) pushLeaf(ref uint32, l EntryLayout, last bool, e *Entry, capacity int) (left, right uint32) {
	b := f.leaf(ref)
	out := f.addBlobs(e, entryBlobs{})
	entry := f.pack(l, b.base(l), e, out)
	used := b.used()
	if used+len(entry) > leafMax {
		from := baseOf(l, e)
		fresh := f.build(l, from, f.pack(l, from, e, out), out.flags(e))
		if ref = f.shrinkToFit(ref); last {
			return ref, fresh
		}
		return fresh, ref
	}
	if used+len(entry) > len(b) {
		ref = f.resize(ref, max(capacity, used+len(entry)))
		b = f.leaf(ref)
	}
	if last {
		copy(b[used:], entry)
		b.setLast(used)
	} else {
		copy(b[l.head()+len(entry):], b[l.head():used])
		copy(b[l.head():], entry)
		b.setLast(b.last() + len(entry))
	}
	f.mark(b, out.flags(e))
	b.setUsed(used + len(entry))
	b.setCount(b.count() + 1)
	return ref, 0
}

// resize moves an unshared leaf to a slot of another size.
func (f *Forest) resize(ref uint32, size int) uint32 {
	b := f.leaf(ref)
	to, other := f.slot(size)
	copy(other, b[:b.used()])
	f.storeSize(other)
	f.grownBytes -= int64(len(b))
	f.free(ref, b)
	return to
}

// shrinkToFit frees the spare capacity of a leaf that used to be at an end of the tree. A leaf that
// clones share stays as it is.
func (f *Forest) shrinkToFit(ref uint32) uint32 {
	if b := f.leaf(ref); slab.Size(b.used()) < len(b) && !b.shared() {
		return f.resize(ref, b.used())
	}
	return ref
}

// Pop removes the first entry, or the last; the tree must not be empty.
func (f *Forest) Pop(r *Root, last bool) {
	if r.small() != 0 {
		f.removeSmall(r, f.smallLeaf(*r).endOffset(r.small(), last), 1)
		return
	}
	l := r.layout()
	if !r.hasInnerNodes() {
		ref := f.ownLeaf(r.index(), l)
		r.setIndex(f.removeEntry(ref, l, f.leaf(ref).endSpot(l, last)))
		return
	}
	f.grownBytes = 0
	var p treePath
	p.edge(f, f.root(*r), last)
	ref := f.ownLeaf(p.leaf(), l)
	bottom := p.nodes[p.depth-1]
	if f.leaf(ref).count() == 1 || p.depth == 1 && bottom.childCount <= 2 {
		f.rebalance(r, &p, f.popLeaf(ref, l, last))
		if ref = f.edge(*r, last); ref != 0 {
			f.leaf(ref).prefetch() // the next pops will read this leaf
		}
		return
	}
	// A nearly empty leaf is not merged with its neighbour, since the next pops will empty it.
	f.popLeaf(ref, l, last)
	bottom.leafHandles[p.childIndexes[p.depth-1]] = ref
	p.addCount(-1)
	if !last {
		p.setFirstMajor(f.leaf(ref).first(l))
	}
	f.setRoot(*r, p.nodes[0])
}

// endSpot finds the first entry, or the last.
func (le leaf) endSpot(l EntryLayout, last bool) leafPosition {
	s := leafPosition{entryOffset: l.head()}
	if n := le.count(); last && n > 1 {
		s.prevEntryOffset = le.skip(s.entryOffset, n-2)
		_, s.entryOffset = span(le, s.prevEntryOffset)
	}
	return s
}

// popLeaf is removeEntry for the first or last entry. The leaf keeps its slot, since the next entry
// may go there.
func (f *Forest) popLeaf(ref uint32, l EntryLayout, last bool) uint32 {
	b := f.leaf(ref)
	s := b.endSpot(l, last)
	if b.count() == 1 {
		return f.removeEntry(ref, l, s)
	}
	if b.blobs() {
		f.dropBlobs(b.blobsOf(l, s.entryOffset))
	}
	used := b.used()
	_, end := span(b, s.entryOffset)
	if last {
		b.setLast(s.prevEntryOffset)
	} else {
		copy(b[s.entryOffset:], b[end:used])
		b.setLast(b.last() - (end - s.entryOffset))
	}
	b.setUsed(used - (end - s.entryOffset))
	b.setCount(b.count() - 1)
	return ref
}
