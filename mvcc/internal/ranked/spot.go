package ranked

import (
	"fmt"
	"math"
)

// Spot is where an entry is, or would be, in a tree. It lets a caller write there without searching
// again. A Spot is valid until that tree changes; other trees and clones may change. The zero value
// is the position in an empty tree.
type Spot struct {
	Entry Entry // the entry that Seek found; of a Scored tree only Major, Name and Value are set

	path path // empty if the tree has no nodes
	leaf uint32
	spot spot
}

// Seek is Find that also stores the position in at.
func (f *Forest) Seek(r Root, major uint64, name []byte, at *Spot) bool {
	at.findLeaf(f, r, major, name)
	if at.leaf == 0 {
		return false
	}
	b := f.leaf(at.leaf)
	at.spot = f.seek(b, r.layout, major, name)
	if at.spot.found {
		f.unpack(b, r.layout, at.spot.off, &at.Entry)
	}
	return at.spot.found
}

// SeekRank is Seek for a rank, 0 being the first.
func (f *Forest) SeekRank(r Root, rank int, at *Spot) bool {
	if rank < 0 || rank >= f.Len(r) {
		return false
	}
	at.path.depth, at.leaf = 0, r.at
	if r.hasNodes {
		rank = at.path.rank(f.root(r), rank)
		at.leaf = at.path.leaf()
	}
	b := f.leaf(at.leaf)
	b.prefetch()
	at.spot = spot{off: r.layout.head(), rank: rank, found: true}
	for range rank {
		at.spot.prev = at.spot.off
		_, at.spot.off = span(b, at.spot.off)
	}
	f.unpack(b, r.layout, at.spot.off, &at.Entry)
	return true
}

// findLeaf finds the leaf that contains a position. It is 0 in an empty tree.
func (at *Spot) findLeaf(f *Forest, r Root, major uint64, name []byte) {
	at.path.depth, at.leaf, at.spot.found = 0, r.at, false
	if r.hasNodes {
		at.path.find(f, f.root(r), r.layout, major, name)
		at.leaf = at.path.leaf()
	}
}

// edges reports whether the leaf is the first or the last of the tree.
func (at *Spot) edges() edges {
	d := at.path.depth - 1
	return edges{at.path.first(d), at.path.last(d)}
}

// PutAt is Put for an entry whose position Seek has found.
func (f *Forest) PutAt(r *Root, at *Spot, e *Entry) {
	if !r.hasNodes {
		f.putBare(r, at, e)
		return
	}
	f.grown = 0
	p, l := &at.path, r.layout
	if top := f.root(*r); top.total == math.MaxUint32 {
		panic(fmt.Sprintf("ranked: a tree of %d entries is full", top.total))
	}
	top := p.own(f)
	left, right := f.putLeaf(f.ownLeaf(at.leaf, l), l, e, at)
	d := p.depth - 1
	p.nodes[d].set(p.slots[d], f.leafChild(left, l))
	if right == 0 {
		for d--; d >= 0; d-- {
			p.nodes[d].set(p.slots[d], nodeChild(p.nodes[d+1]))
		}
	} else {
		top = f.attach(p, f.leafChild(right, l))
	}
	f.setRoot(*r, top)
}

// DeleteAt removes the entry that Seek has found.
func (f *Forest) DeleteAt(r *Root, at *Spot) {
	l := r.layout
	if !r.hasNodes {
		r.at = f.removeEntry(f.ownLeaf(r.at, l), l, at.spot)
		return
	}
	f.grown = 0
	at.path.own(f)
	f.rebalance(r, &at.path, f.removeEntry(f.ownLeaf(at.leaf, l), l, at.spot))
}
