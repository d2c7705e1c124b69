package ranked

import "sync/atomic"

// Split removes the first n entries from a tree and returns them as a separate tree. Only the
// entries of the leaf at the boundary are copied. The nodes and leaves of the smaller part are
// visited once, to compute their memory.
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
	if !r.hasNodes {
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
		bytes = f.subtreeBytes(top, r.layout)
	} else {
		bytes = whole - f.subtreeBytes(back, r.layout)
	}
	of.top, of.bytes = back, whole-bytes
	front.at, front.hasNodes = f.allocRow(row{top, bytes}), true
	f.grown = 0
	f.simplify(&front, top)
	f.grown = 0
	f.simplify(r, back)
	return front
}

// splitNode leaves the first k entries below an unshared node, at least one but not all, and
// returns a node with the others.
func (f *Forest) splitNode(n *node, l Layout, k int) (back *node) {
	slot, rest := n.slotAt(k)
	back = f.newNode(n.children == nil)
	back.move(n, slot)
	if rest == 0 {
		return back
	}
	if n.children == nil {
		first, second := f.splitLeaf(back.leaf[0], l, rest)
		back.set(0, f.leafChild(second, l))
		n.insert(int(n.n), f.leafChild(first, l))
		return back
	}
	first := f.own(back.children[0])
	second := f.splitNode(first, l, rest)
	back.set(0, nodeChild(second))
	n.insert(int(n.n), nodeChild(first))
	return back
}

// splitLeaf makes two leaves of one: the first k entries, at least one but not all, and the others.
func (f *Forest) splitLeaf(ref uint32, l Layout, k int) (first, second uint32) {
	b := f.leaf(ref)
	atomic.AddUint32(b.refs(), 1)
	f.grown += int64(len(b)) + f.blobBytes(b, l)
	second = f.removePrefix(ref, l, k)
	return f.keepPrefix(ref, l, k), second
}

// keepPrefix keeps the first k entries of a leaf, at least one but not all.
func (f *Forest) keepPrefix(ref uint32, l Layout, k int) uint32 {
	ref = f.ownLeaf(ref, l)
	b := f.leaf(ref)
	last := b.skip(l.head(), k-1)
	_, end := span(b, last)
	if b.blobs() {
		for off := end; off < b.used(); _, off = span(b, off) {
			f.dropBlobs(b.blobsOf(l, off))
		}
	}
	b.setCount(k)
	b.setUsed(end)
	b.setLast(last)
	return f.shrinkToFit(ref)
}

// subtreeBytes returns the memory of a node and everything below it.
func (f *Forest) subtreeBytes(n *node, l Layout) int64 {
	bytes := nodeSize(n.children == nil)
	for i := range n.n {
		if n.children != nil {
			bytes += f.subtreeBytes(n.children[i], l)
		} else {
			b := f.leaf(n.leaf[i])
			bytes += int64(len(b)) + f.blobBytes(b, l)
		}
	}
	return bytes
}
