package ranked

import "sync/atomic"

// Split removes the first n entries from a tree and returns them as a separate tree. Only the
// entries of the leaf at the boundary are copied. The nodes and leaves of the smaller part are
// visited once, to compute their memory.
func (f *Forest) Split(r *Root, n int) (front Root) {
	front = Make(r.layout())
	switch count := f.Len(*r); {
	case n <= 0:
		return front
	case n >= count:
		front, *r = *r, front
		return front
	}
	if r.small() != 0 { // callers remove a few entries one by one, so this is rare
		f.dropSmall(f.expand(r))
	}
	f.grownBytes = 0
	if !r.hasInnerNodes() {
		left, right := f.splitLeaf(r.index(), r.layout(), n)
		front.setIndex(left)
		r.setIndex(right)
		return front
	}
	top := f.own(f.root(*r))
	back := f.splitNode(top, r.layout(), n)
	of := &(*f.trees.Load())[r.index()]
	whole := of.treeBytes + f.grownBytes
	small := min(top.totalEntries, back.totalEntries)
	var bytes int64
	if top.totalEntries == small {
		bytes = f.subtreeBytes(top, r.layout())
	} else {
		bytes = whole - f.subtreeBytes(back, r.layout())
	}
	of.rootNode, of.treeBytes = back, whole-bytes
	front.setTree(f.allocRow(treeRecord{top, bytes}))
	f.grownBytes = 0
	f.simplify(&front, top)
	f.grownBytes = 0
	f.simplify(r, back)
	return front
}

// splitNode leaves the first k entries below an unshared node, at least one but not all, and
// returns a node with the others.
func (f *Forest) splitNode(n *innerNode, l EntryLayout, k int) (back *innerNode) {
	slot, rest := n.slotAt(k)
	back = f.newNode(n.children == nil)
	back.move(n, slot)
	if rest == 0 {
		return back
	}
	if n.children == nil {
		first, second := f.splitLeaf(back.leafHandles[0], l, rest)
		back.set(0, f.leafChild(second, l))
		n.insert(int(n.childCount), f.leafChild(first, l))
		return back
	}
	first := f.own(back.children[0])
	second := f.splitNode(first, l, rest)
	back.set(0, nodeChild(second))
	n.insert(int(n.childCount), nodeChild(first))
	return back
}

// splitLeaf makes two leaves of one: the first k entries, at least one but not all, and the others.
func (f *Forest) splitLeaf(ref uint32, l EntryLayout, k int) (first, second uint32) {
	b := f.leaf(ref)
	atomic.AddUint32(b.refs(), 1)
	f.grownBytes += int64(len(b)) + f.blobBytes(b, l)
	second = f.removePrefix(ref, l, k)
	return f.keepPrefix(ref, l, k), second
}

// keepPrefix keeps the first k entries of a leaf, at least one but not all.
func (f *Forest) keepPrefix(ref uint32, l EntryLayout, k int) uint32 {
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
func (f *Forest) subtreeBytes(n *innerNode, l EntryLayout) int64 {
	bytes := nodeSize(n.children == nil)
	for i := range n.childCount {
		if n.children != nil {
			bytes += f.subtreeBytes(n.children[i], l)
		} else {
			b := f.leaf(n.leafHandles[i])
			bytes += int64(len(b)) + f.blobBytes(b, l)
		}
	}
	return bytes
}
