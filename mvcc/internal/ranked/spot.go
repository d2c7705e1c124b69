package ranked

import (
	"fmt"
	"math"
)

// TreePosition is where an entry is, or would be, in a tree. It lets a caller write there without
// searching again. A TreePosition is valid until that tree changes; other trees and clones may
// change. The zero value is the position in an empty tree.
type TreePosition struct {
	Entry Entry // the entry that Seek found; of a Scored tree only OrderKey, Name and Value are set

	path       treePath // empty if the tree has no nodes
	leafHandle uint32
	inLeaf     leafPosition
}

// Seek is Find that also stores the position in at.
func (f *Forest) Seek(r Root, major uint64, name []byte, at *TreePosition) bool {
	if r.small() != 0 {
		if at.inLeaf = f.seekSmall(r, major, name, true); at.inLeaf.found {
			f.smallLeaf(r).unpack(r.small(), at.inLeaf.entryOffset, &at.Entry)
			at.Entry.OrderKey = major
		}
		return at.inLeaf.found
	}
	at.findLeaf(f, r, major, name)
	if at.leafHandle == 0 {
		return false
	}
	b := f.leaf(at.leafHandle)
	at.inLeaf = f.seek(b, r.layout(), major, name)
	if at.inLeaf.found {
		f.unpack(b, r.layout(), at.inLeaf.entryOffset, &at.Entry)
	}
	return at.inLeaf.found
}

// SeekRank is Seek for a rank, 0 being the first.
func (f *Forest) SeekRank(r Root, rank int, at *TreePosition) bool {
	if rank < 0 || rank >= f.Len(r) {
		return false
	}
	if r.small() != 0 {
		at.inLeaf = leafPosition{entryOffset: f.atSmall(r, rank, &at.Entry), rank: rank, found: true}
		if r.layout() == Hashed {
			at.Entry.OrderKey = f.hash(at.Entry.Name)
		}
		return true
	}
	at.path.depth, at.leafHandle = 0, r.index()
	if r.hasInnerNodes() {
		rank = at.path.rank(f.root(r), rank)
		at.leafHandle = at.path.leaf()
	}
	b := f.leaf(at.leafHandle)
	b.prefetch()
	at.inLeaf = leafPosition{entryOffset: r.layout().head(), rank: rank, found: true}
	for range rank {
		at.inLeaf.prevEntryOffset = at.inLeaf.entryOffset
		_, at.inLeaf.entryOffset = span(b, at.inLeaf.entryOffset)
	}
	f.unpack(b, r.layout(), at.inLeaf.entryOffset, &at.Entry)
	return true
}

// findLeaf finds the leaf that contains a position. It is 0 in an empty tree.
func (at *TreePosition) findLeaf(f *Forest, r Root, major uint64, name []byte) {
	at.path.depth = 0
	at.leafHandle = r.index()
	at.inLeaf.found = false
	if r.hasInnerNodes() {
		at.path.find(f, f.root(r), r.layout(), major, name)
		at.leafHandle = at.path.leaf()
	}
}

// edges reports whether the leaf is the first or the last of the tree.
func (at *TreePosition) edges() leafEdges {
	d := at.path.depth - 1
	return leafEdges{at.path.first(d), at.path.last(d)}
}

// PutAt is Put for an entry whose position Seek has found.
func (f *Forest) PutAt(r *Root, at *TreePosition, e *Entry) {
	if r.small() != 0 {
		f.putSmall(r, at.inLeaf, e)
		return
	}
	if !r.hasInnerNodes() {
		f.putBare(r, at, e)
		return
	}
	f.grownBytes = 0
	p, l := &at.path, r.layout()
	if top := f.root(*r); top.totalEntries == math.MaxUint32 {
		panic(fmt.Sprintf("ranked: a tree of %d entries is full", top.totalEntries))
	}
	top := p.own(f)
	left, right := f.putLeaf(f.ownLeaf(at.leafHandle, l), l, e, at)
	d := p.depth - 1
	p.nodes[d].set(p.childIndexes[d], f.leafChild(left, l))
	if right == 0 {
		for d--; d >= 0; d-- {
			p.nodes[d].set(p.childIndexes[d], nodeChild(p.nodes[d+1]))
		}
	} else {
		top = f.attach(p, f.leafChild(right, l))
	}
	f.setRoot(*r, top)
}

// DeleteAt removes the entry that Seek has found.
func (f *Forest) DeleteAt(r *Root, at *TreePosition) {
	if r.small() != 0 {
		f.removeSmall(r, at.inLeaf.entryOffset, 1)
		return
	}
	l := r.layout()
	if !r.hasInnerNodes() {
		r.setIndex(f.removeEntry(f.ownLeaf(r.index(), l), l, at.inLeaf))
		return
	}
	f.grownBytes = 0
	at.path.own(f)
	f.rebalance(r, &at.path, f.removeEntry(f.ownLeaf(at.leafHandle, l), l, at.inLeaf))
}
