package ranked

import "github.com/redoubt-db/redoubt/mvcc/internal/slab"

// Delete removes the entry at a position, and reports whether there was one.
func (f *Forest) Delete(r *Root, major uint64, name []byte) bool {
	if r.small() != 0 {
		at := f.seekSmall(*r, major, name, true)
		if at.found {
			f.removeSmall(r, at.entryOffset, 1)
		}
		return at.found
	}
	var at TreePosition
	at.findLeaf(f, *r, major, name)
	if at.leafHandle == 0 {
		return false
	}
	at.inLeaf = f.seek(f.leaf(at.leafHandle), r.layout(), major, name)
	if !at.inLeaf.found {
		return false
	}
	f.DeleteAt(r, &at)
	return true
}

// removeEntry removes an entry from an unshared leaf. It returns the leaf, or 0 if that was its
// last entry.
func (f *Forest) removeEntry(ref uint32, l EntryLayout, s leafPosition) uint32 {
	b := f.leaf(ref)
	if b.count() == 1 {
		f.dropLeaf(ref, l)
		return 0
	}
	if b.blobs() {
		f.dropBlobs(b.blobsOf(l, s.entryOffset))
	}
	_, end := span(b, s.entryOffset)
	b.setCount(b.count() - 1)
	return f.splice(ref, s.entryOffset, end-s.entryOffset, s.prevEntryOffset, nil)
}

func (f *Forest) dropBlobs(out entryBlobs) {
	if out.name != 0 {
		f.dropBlob(out.name, out.nameLen)
	}
	if out.value != 0 {
		f.dropBlob(out.value, out.valueLen)
	}
}

// TakeFirst removes at most n entries from the front and returns how many. Unless fn is nil, it
// sees each entry first. The cost is per leaf, not per entry, so that a large tree can be freed in
// steps.
func (f *Forest) TakeFirst(r *Root, n int, fn func(e *Entry)) int {
	taken := 0
	var e Entry
	if r.small() != 0 {
		taken = max(0, min(n, f.Len(*r)))
		for b, i, off := f.smallLeaf(*r), 0, r.small().head(); fn != nil && i < taken; i, off = i+1, b.next(off) {
			b.unpack(r.small(), off, &e)
			fn(&e)
		}
		f.removeSmall(r, r.small().head(), taken)
		return taken
	}
	for taken < n && r.index() != 0 {
		ref := r.index()
		if r.hasInnerNodes() {
			ref = f.root(*r).leftmost(0)
		}
		k := min(f.leaf(ref).count(), n-taken)
		if fn != nil {
			off := r.layout().head()
			for range k {
				off = f.unpack(f.leaf(ref), r.layout(), off, &e)
				fn(&e)
			}
		}
		f.takeLeaf(r, k)
		taken += k
	}
	return taken
}

// takeLeaf removes k entries from the first leaf.
func (f *Forest) takeLeaf(r *Root, k int) {
	f.grownBytes = 0
	if !r.hasInnerNodes() {
		r.setIndex(f.removePrefix(r.index(), r.layout(), k))
		return
	}
	var p treePath
	p.rank(f.root(*r), 0)
	p.own(f)
	f.rebalance(r, &p, f.removePrefix(p.leaf(), r.layout(), k))
}

// removePrefix removes the first k entries of a leaf, and returns the leaf, or 0 if it is empty
// then.
func (f *Forest) removePrefix(ref uint32, l EntryLayout, k int) uint32 {
	if f.leaf(ref).count() == k {
		f.dropLeaf(ref, l)
		return 0
	}
	ref = f.ownLeaf(ref, l)
	b := f.leaf(ref)
	end := b.skip(l.head(), k)
	if b.blobs() {
		b.blobsUntil(l, end, f.dropBlob)
	}
	b.setCount(b.count() - k)
	return f.splice(ref, l.head(), end-l.head(), 0, nil)
}

// rebalance puts a changed leaf back at the end of its path; 0 means that the leaf is gone. Then it
// repairs the nodes above: empty ones are removed, and small ones are merged with a neighbour.
func (f *Forest) rebalance(r *Root, p *treePath, ref uint32) {
	d := p.depth - 1
	n, slot := p.nodes[d], p.childIndexes[d]
	if ref == 0 {
		n.remove(slot)
	} else {
		n.set(slot, f.leafChild(ref, r.layout()))
		if f.leaf(ref).used() < leafMin && n.childCount > 1 {
			f.joinLeaf(n, slot, r.layout())
		}
	}
	for d--; d >= 0; d-- {
		below := p.nodes[d+1]
		n, slot = p.nodes[d], p.childIndexes[d]
		if below.childCount == 0 {
			f.freeNode(below)
			n.remove(slot)
			continue
		}
		n.set(slot, nodeChild(below))
		if below.childCount < fanMin && n.childCount > 1 {
			f.joinNode(n, slot)
		}
	}
	f.simplify(r, p.nodes[0])
}

// joinLeaf merges a leaf with the smaller of its neighbours, if both fit one.
func (f *Forest) joinLeaf(n *innerNode, slot int, l EntryLayout) {
	if slot+1 == int(n.childCount) || slot > 0 && f.leaf(n.leafHandles[slot-1]).used() < f.leaf(n.leafHandles[slot+1]).used() {
		slot--
	}
	if f.leaf(n.leafHandles[slot]).used()+f.leaf(n.leafHandles[slot+1]).used()-l.head() > mergeMax {
		return
	}
	n.leafHandles[slot], n.leafHandles[slot+1] = f.ownLeaf(n.leafHandles[slot], l), f.ownLeaf(n.leafHandles[slot+1], l)
	if merged := f.merge(n.leafHandles[slot], n.leafHandles[slot+1], l); merged != 0 {
		n.remove(slot + 1)
		n.set(slot, f.leafChild(merged, l))
	}
}

// joinNode is joinLeaf for a child that is a node.
func (f *Forest) joinNode(n *innerNode, slot int) {
	if slot+1 == int(n.childCount) || slot > 0 && n.children[slot-1].childCount < n.children[slot+1].childCount {
		slot--
	}
	if n.children[slot].childCount+n.children[slot+1].childCount > fanMerge {
		return
	}
	left, right := f.own(n.children[slot]), f.own(n.children[slot+1])
	left.move(right, 0)
	f.freeNode(right)
	n.remove(slot + 1)
	n.set(slot, nodeChild(left))
}

// simplify lowers the top of a tree: a single node or leaf takes the place of the node above it. A
// leaf that is nearly full keeps its node, since the next entry would need it again.
func (f *Forest) simplify(r *Root, top *innerNode) {
	for top.children != nil && top.childCount == 1 {
		f.freeNode(top)
		top = f.own(top.children[0])
	}
	if top.childCount > 1 || top.childCount == 1 && (top.children != nil || f.leaf(top.leafHandles[0]).used() > mergeMax) {
		f.setRoot(*r, top)
		return
	}
	f.freeRow(r.index())
	f.freeNode(top)
	*r = Make(r.layout())
	if top.childCount == 1 {
		r.setIndex(f.shrinkToFit(top.leafHandles[0]))
	}
}

// ownLeaf returns a leaf that may be changed: the given one, or a copy if others refer to it.
func (f *Forest) ownLeaf(ref uint32, l EntryLayout) uint32 {
	b := f.leaf(ref)
	if !b.shared() {
		return ref
	}
	to, mine := f.slot(b.used())
	copy(mine, b[:b.used()])
	f.storeSize(mine)
	mine.setRefs(1)
	mine.eachBlob(l, f.shareBlob)
	f.dropLeaf(ref, l)
	return to
}

// dropLeaf removes one reference. With the last one it frees the leaf and its blobs.
func (f *Forest) dropLeaf(ref uint32, l EntryLayout) {
	b := f.leaf(ref)
	f.grownBytes -= int64(len(b))
	if !b.drop() {
		b.eachBlob(l, func(_ slab.SlotRef, n int) { f.grownBytes -= blobSize(n) })
		return
	}
	b.eachBlob(l, f.dropBlob)
	f.free(ref, b)
}
