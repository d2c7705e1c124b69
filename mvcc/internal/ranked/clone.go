package ranked

import (
	"slices"
	"sync/atomic"
	"unsafe"

	"github.com/redoubt-db/redoubt/mvcc/internal/slab"
)

// treeRecord is the entry in the forest's table of a root with more than one leaf.
type treeRecord struct {
	rootNode  *innerNode
	treeBytes int64 // memory of the whole tree
}

const rowSize = int64(unsafe.Sizeof(treeRecord{}))

func (f *Forest) root(r Root) *innerNode { return (*f.trees.Load())[r.index()].rootNode }

// setRoot ends a write to a tree of nodes.
func (f *Forest) setRoot(r Root, top *innerNode) {
	row := &(*f.trees.Load())[r.index()]
	row.rootNode = top
	row.treeBytes += f.grownBytes
}

// allocRow finds a free row. Clone may call it from several goroutines, concurrently with readers.
// When a larger table replaces the current one, readers continue with the old table, since their
// rows do not change meanwhile.
func (f *Forest) allocRow(v treeRecord) uint32 {
	f.treesMu.Lock()
	defer f.treesMu.Unlock()
	rows := *f.trees.Load()
	if n := len(f.freeTreeIndexes); n > 0 {
		at := f.freeTreeIndexes[n-1]
		f.freeTreeIndexes = f.freeTreeIndexes[:n-1]
		rows[at] = v
		return at
	}
	at := len(rows)
	rows = slices.Concat(rows, make([]treeRecord, len(rows)))
	for i := len(rows) - 1; i > at; i-- {
		f.freeTreeIndexes = append(f.freeTreeIndexes, uint32(i))
	}
	rows[at] = v
	f.trees.Store(&rows)
	return uint32(at)
}

func (f *Forest) freeRow(at uint32) {
	f.treesMu.Lock()
	defer f.treesMu.Unlock()
	(*f.trees.Load())[at] = treeRecord{}
	f.freeTreeIndexes = append(f.freeTreeIndexes, at)
}

// Clone returns the tree as it is now, in O(1). Both trees share all leaves until one of them
// changes. Clone counts as a read: several goroutines may clone at once while nobody writes. A
// clone may only be read. It ends with Release, which counts as a write.
func (f *Forest) Clone(r Root) Root {
	switch {
	case r.hasInnerNodes():
		was := (*f.trees.Load())[r.index()]
		atomic.AddInt32(&was.rootNode.refCount, 1)
		r.setIndex(f.allocRow(was))
	case r.index() != 0 && r.small() != smallByScore:
		atomic.AddUint32((*uint32)(f.leafArena.Shared(slab.SlotRef(r.index()))), 1) // the same in a small leaf
	}
	return r
}

// Release frees a tree or a clone, with everything that no other tree shares.
func (f *Forest) Release(r *Root) {
	switch {
	case r.hasInnerNodes():
		f.dropNode(f.root(*r), r.layout())
		f.freeRow(r.index())
	case r.small() != 0:
		f.dropSmall(*r)
	case r.index() != 0:
		f.dropLeaf(r.index(), r.layout())
	}
	*r = Make(r.layout())
}

// dropNode removes one reference. With the last one it frees everything below.
func (f *Forest) dropNode(n *innerNode, l EntryLayout) {
	if atomic.AddInt32(&n.refCount, -1) > 0 {
		return
	}
	for i := range n.childCount {
		if n.children != nil {
			f.dropNode(n.children[i], l)
		} else {
			f.dropLeaf(n.leafHandles[i], l)
		}
	}
	f.freeNode(n)
}

// garbageNode is a node of a discarded tree. Its reference is still counted.
type garbageNode struct {
	node   *innerNode
	layout EntryLayout
}

// Discard is Release in O(1). Sweep frees the memory later.
func (f *Forest) Discard(r *Root) {
	if !r.hasInnerNodes() {
		f.Release(r)
		return
	}
	f.garbageNodes = append(f.garbageNodes, garbageNode{f.root(*r), r.layout()})
	f.freeRow(r.index())
	*r = Make(r.layout())
}

// HasGarbage reports whether Sweep has work to do.
func (f *Forest) HasGarbage() bool { return len(f.garbageNodes) > 0 }

// Sweep frees at most max nodes, with their leaves, of discarded trees.
func (f *Forest) Sweep(max int) {
	for ; max > 0 && len(f.garbageNodes) > 0; max-- {
		last := len(f.garbageNodes) - 1
		n, l := f.garbageNodes[last].node, f.garbageNodes[last].layout
		f.garbageNodes[last] = garbageNode{}
		f.garbageNodes = f.garbageNodes[:last]
		if n.children == nil {
			f.dropNode(n, l)
			continue
		}
		if atomic.AddInt32(&n.refCount, -1) > 0 {
			continue
		}
		for _, child := range n.children[:n.childCount] {
			f.garbageNodes = append(f.garbageNodes, garbageNode{child, l})
		}
		f.freeNode(n)
	}
	if len(f.garbageNodes) == 0 {
		f.garbageNodes = nil
	}
}

func (le leaf) shared() bool     { return atomic.LoadUint32(le.refs()) > 1 }
func (le leaf) setRefs(n uint32) { atomic.StoreUint32(le.refs(), n) }
func (le leaf) drop() bool       { return atomic.AddUint32(le.refs(), ^uint32(0)) == 0 }
