package ranked

import (
	"slices"
	"sync/atomic"
	"unsafe"
)

// row is the entry in the forest's table of a root with more than one leaf.
type row struct {
	top   *node
	bytes int64 // memory of the whole tree
}

const rowSize = int64(unsafe.Sizeof(row{}))

func (f *Forest) root(r Root) *node { return (*f.rows.Load())[r.at].top }

// setRoot ends a write to a tree of nodes.
func (f *Forest) setRoot(r Root, top *node) {
	row := &(*f.rows.Load())[r.at]
	row.top = top
	row.bytes += f.grown
}

// allocRow finds a free row. Clone may call it from several goroutines, concurrently with readers.
// When a larger table replaces the current one, readers continue with the old table, since their
// rows do not change meanwhile.
func (f *Forest) allocRow(v row) uint32 {
	f.rowsMu.Lock()
	defer f.rowsMu.Unlock()
	rows := *f.rows.Load()
	if n := len(f.spare); n > 0 {
		at := f.spare[n-1]
		f.spare = f.spare[:n-1]
		rows[at] = v
		return at
	}
	at := len(rows)
	rows = slices.Concat(rows, make([]row, len(rows)))
	for i := len(rows) - 1; i > at; i-- {
		f.spare = append(f.spare, uint32(i))
	}
	rows[at] = v
	f.rows.Store(&rows)
	return uint32(at)
}

func (f *Forest) freeRow(at uint32) {
	f.rowsMu.Lock()
	defer f.rowsMu.Unlock()
	(*f.rows.Load())[at] = row{}
	f.spare = append(f.spare, at)
}

// Clone returns the tree as it is now, in O(1). Both trees share all leaves until one of them
// changes. Clone counts as a read: several goroutines may clone at once while nobody writes. A
// clone may only be read. It ends with Release, which counts as a write.
func (f *Forest) Clone(r Root) Root {
	switch {
	case r.hasNodes:
		was := (*f.rows.Load())[r.at]
		atomic.AddInt32(&was.top.refs, 1)
		r.at = f.allocRow(was)
	case r.at != 0:
		atomic.AddUint32(f.leaf(r.at).refs(), 1)
	}
	return r
}

// Release frees a tree or a clone, with everything that no other tree shares.
func (f *Forest) Release(r *Root) {
	switch {
	case r.hasNodes:
		f.dropNode(f.root(*r), r.layout)
		f.freeRow(r.at)
	case r.at != 0:
		f.dropLeaf(r.at, r.layout)
	}
	*r = Make(r.layout)
}

// dropNode removes one reference. With the last one it frees everything below.
func (f *Forest) dropNode(n *node, l Layout) {
	if atomic.AddInt32(&n.refs, -1) > 0 {
		return
	}
	for i := range n.n {
		if n.children != nil {
			f.dropNode(n.children[i], l)
		} else {
			f.dropLeaf(n.leaf[i], l)
		}
	}
	f.freeNode(n)
}

// garbageNode is a node of a discarded tree. Its reference is still counted.
type garbageNode struct {
	node   *node
	layout Layout
}

// Discard is Release in O(1). Sweep frees the memory later.
func (f *Forest) Discard(r *Root) {
	if r.hasNodes {
		f.garbage = append(f.garbage, garbageNode{f.root(*r), r.layout})
		f.freeRow(r.at)
	} else if r.at != 0 {
		f.dropLeaf(r.at, r.layout)
	}
	*r = Make(r.layout)
}

// Sweep frees at most max nodes, with their leaves, of discarded trees.
func (f *Forest) Sweep(max int) {
	for ; max > 0 && len(f.garbage) > 0; max-- {
		last := len(f.garbage) - 1
		n, l := f.garbage[last].node, f.garbage[last].layout
		f.garbage[last] = garbageNode{}
		f.garbage = f.garbage[:last]
		if n.children == nil {
			f.dropNode(n, l)
			continue
		}
		if atomic.AddInt32(&n.refs, -1) > 0 {
			continue
		}
		for _, child := range n.children[:n.n] {
			f.garbage = append(f.garbage, garbageNode{child, l})
		}
		f.freeNode(n)
	}
	if len(f.garbage) == 0 {
		f.garbage = nil
	}
}

func (b leaf) shared() bool     { return atomic.LoadUint32(b.refs()) > 1 }
func (b leaf) setRefs(n uint32) { atomic.StoreUint32(b.refs(), n) }
func (b leaf) drop() bool       { return atomic.AddUint32(b.refs(), ^uint32(0)) == 0 }
