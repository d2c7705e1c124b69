package ranked

// leafEdges tell whether a leaf is the first and the last of its tree.
type leafEdges struct{ isFirstLeaf, isLastLeaf bool }

// Put adds an entry or replaces the one at its position, and reports whether it added one. The
// strings of e may alias the entry that it replaces.
func (f *Forest) Put(r *Root, e *Entry) bool {
	if r.small() != 0 {
		at := f.seekSmall(*r, e.OrderKey, e.Name, true)
		f.putSmall(r, at, e)
		return !at.found
	}
	var at TreePosition
	at.findLeaf(f, *r, e.OrderKey, e.Name)
	if at.leafHandle != 0 {
		b := f.leaf(at.leafHandle)
		if at.edges().isLastLeaf {
			at.inLeaf = f.seekLast(b, r.layout(), e.OrderKey, e.Name)
		} else {
			at.inLeaf = f.seek(b, r.layout(), e.OrderKey, e.Name)
		}
	}
	f.PutAt(r, &at, e)
	return !at.inLeaf.found
}

// putBare is PutAt of a tree without nodes.
func (f *Forest) putBare(r *Root, at *TreePosition, e *Entry) {
	l := r.layout()
	if r.index() == 0 {
		from := baseOf(l, e)
		out := f.addBlobs(e, entryBlobs{})
		r.setIndex(f.build(l, from, f.pack(l, from, e, out), out.flags(e)))
		return
	}
	left, right := f.putLeaf(f.ownLeaf(r.index(), l), l, e, at)
	r.setIndex(left)
	if right != 0 {
		f.makeRootNode(r, left, right)
	}
}

// makeRootNode makes a tree of two leaves.
func (f *Forest) makeRootNode(r *Root, left, right uint32) {
	l := r.layout()
	n := f.newNode(true)
	n.insert(0, f.leafChild(left, l))
	n.insert(1, f.leafChild(right, l))
	bytes := f.Bytes(rootOf(left, l, 0)) + f.Bytes(rootOf(right, l, 0)) + nodeSize(true)
	r.setTree(f.allocRow(treeRecord{n, bytes}))
}

// flags returns the flags that a leaf needs for an entry with these blobs.
func (b *entryBlobs) flags(e *Entry) (flags byte) {
	if b.name != 0 || b.value != 0 {
		flags = hasBlobs
	}
	if len(e.Value) >= ColdMin {
		flags |= hasOffloadable
	}
	return flags
}

// baseOf returns the base of a leaf that begins with an entry.
func baseOf(l EntryLayout, e *Entry) (from leafDeltaBase) {
	if l != Scored {
		from.mainRev = e.RevMain
	}
	if l == Positional {
		from.orderKey = e.OrderKey
	}
	return from
}

// putLeaf is PutAt in an unshared leaf. If the leaf becomes too full it is split, and right is the
// second half.
func (f *Forest) putLeaf(ref uint32, l EntryLayout, e *Entry, at *TreePosition) (left, right uint32) {
	b, s := f.leaf(ref), at.inLeaf
	var old entryBlobs
	removed := 0
	if s.found {
		_, end := span(b, s.entryOffset)
		removed = end - s.entryOffset
		if b.blobs() {
			old = b.blobsOf(l, s.entryOffset)
		}
	}
	out := f.addBlobs(e, old)
	from := b.base(l)
	entry := f.pack(l, from, e, out)
	used := b.used()
	switch {
	case used-removed+len(entry) <= leafMax:
		left = f.splice(ref, s.entryOffset, removed, s.prevEntryOffset, entry)
		b = f.leaf(left)
		f.mark(b, out.flags(e))
		if !s.found {
			b.setCount(b.count() + 1)
		}
	case !s.found && s.entryOffset == used && at.edges().isLastLeaf: // a tree that grows at its end leaves full leaves behind
		from = baseOf(l, e)
		left, right = f.shrinkToFit(ref), f.build(l, from, f.pack(l, from, e, out), out.flags(e))
	case !s.found && s.rank == 0 && at.edges().isFirstLeaf:
		from = baseOf(l, e)
		left, right = f.build(l, from, f.pack(l, from, e, out), out.flags(e)), f.shrinkToFit(ref)
	default:
		left, right = f.halve(ref, l, s.entryOffset, removed, entry, out.flags(e))
	}
	if old.value != 0 && old.value != out.value {
		f.dropBlob(old.value, old.valueLen)
	}
	return left, right
}

// attach adds a child after the one that the path leads to, and updates the nodes of the path. It
// returns the topmost node, which is a new one if all were full.
func (f *Forest) attach(p *treePath, k childInfo) *innerNode {
	more := true
	for d := p.depth - 1; d >= 0; d-- {
		n := p.nodes[d]
		edge := leafEdges{p.first(d), p.last(d)} // before a child is added
		if d < p.depth-1 {
			n.set(p.childIndexes[d], nodeChild(p.nodes[d+1]))
		}
		switch {
		case !more:
		case n.childCount < fan:
			n.insert(p.childIndexes[d]+1, k)
			more = false
		default:
			k = nodeChild(f.split(n, p.childIndexes[d]+1, k, edge))
		}
	}
	if !more {
		return p.nodes[0]
	}
	top := f.newNode(false)
	top.insert(0, nodeChild(p.nodes[0]))
	top.insert(1, k)
	return top
}

// split adds a child to a full node, and returns the second of the two resulting nodes. They are
// halves, except at the edges of the tree, where the inner node stays nearly full. The outer one
// gets two children, so it survives an entry that is repeatedly added and removed there.
func (f *Forest) split(n *innerNode, at int, k childInfo, edge leafEdges) *innerNode {
	splitAt := fan / 2
	if edge.isLastLeaf && at == fan {
		splitAt = fan - 1
	} else if edge.isFirstLeaf && at == 1 {
		splitAt = 1
	}
	right := f.newNode(n.children == nil)
	right.move(n, splitAt)
	if at > splitAt {
		right.insert(at-splitAt, k)
	} else {
		n.insert(at, k)
	}
	return right
}
