package ranked

import "sync/atomic"

// Split takes the first n entries off a tree and returns them as a tree of their own. No entry is copied but those of the leaf in which the two parts
// meet. The nodes and leaves of the smaller part are passed once, to know what they take.
func (f *Forest) Split(r *Root, n int) (front Root) {
	front = Make(r.layout)
	switch count := f.Len(*r); {
	case n <= 0:
		return front
	case n >= count:
		front, *r = *r, front
		return front
	}
	f.grown = 0
	if !r.many {
		front.at, r.at = f.splitLeaf(r.at, r.layout, n)
		return front
	}
	top := f.own(f.root(*r))
	back := f.splitNode(top, r.layout, n)
	of := &(*f.rows.Load())[r.at]
	whole := of.bytes + f.grown
	small := min(top.total, back.total)
	var bytes int64
	if top.total == small {
		bytes = f.weigh(top, r.layout)
	} else {
		bytes = whole - f.weigh(back, r.layout)
	}
	of.top, of.bytes = back, whole-bytes
	front.at, front.many = f.takeRow(row{top, bytes}), true
	f.grown = 0
	f.simplify(&front, top)
	f.grown = 0
	f.simplify(r, back)
	return front
}

// splitNode leaves the first k entries below a node that is owned, at least one but not all, and returns a node with the others.
func (f *Forest) splitNode(n *node, l Layout, k int) (back *node) {
	slot, rest := n.slotAt(k)
	back = f.newNode(n.kids == nil)
	back.move(n, slot)
	if rest == 0 {
		return back
	}
	if n.kids == nil {
		first, second := f.splitLeaf(back.leaf[0], l, rest)
		back.set(0, f.leafKid(second, l))
		n.insert(int(n.n), f.leafKid(first, l))
		return back
	}
	first := f.own(back.kids[0])
	second := f.splitNode(first, l, rest)
	back.set(0, nodeKid(second))
	n.insert(int(n.n), nodeKid(first))
	return back
}

// splitLeaf makes two leaves of one: the first k entries, at least one but not all, and the others.
func (f *Forest) splitLeaf(ref uint32, l Layout, k int) (first, second uint32) {
	b := f.leaf(ref)
	atomic.AddUint32(b.refs(), 1)
	f.grown += int64(len(b)) + f.outsideBytes(b, l)
	second = f.behead(ref, l, k)
	return f.curtail(ref, l, k), second
}

// curtail keeps the first k entries of a leaf, at least one but not all.
func (f *Forest) curtail(ref uint32, l Layout, k int) uint32 {
	ref = f.ownLeaf(ref, l)
	b := f.leaf(ref)
	last := b.skip(l.head(), k-1)
	_, end := span(b, last)
	if b.blobs() {
		for off := end; off < b.used(); _, off = span(b, off) {
			f.dropOutside(b.outsideOf(l, off))
		}
	}
	b.setCount(k)
	b.setUsed(end)
	b.setLast(last)
	return f.trim(ref)
}

// weigh returns the memory of a node and everything below it.
func (f *Forest) weigh(n *node, l Layout) int64 {
	bytes := nodeSize(n.kids == nil)
	for i := range n.n {
		if n.kids != nil {
			bytes += f.weigh(n.kids[i], l)
		} else {
			b := f.leaf(n.leaf[i])
			bytes += int64(len(b)) + f.outsideBytes(b, l)
		}
	}
	return bytes
}
