package mvcc

import (
	"bytes"
	"sync"

	"github.com/google/btree"
)

// treeDegree makes leaves of up to 127 handles: 512 bytes.
const treeDegree = 64

// orderedKeyTree keeps the handles of one keyspace in the order of their keys. It is a google/btree
// whose items have 32 bits, and whose comparison reads the keys from the slab.
type orderedKeyTree struct {
	btree  *btree.BTreeG[uint32]
	memory *indexMemory
	gaps   keyGaps

	// searchKey is the key that a reader is looking for. The handle probeRef stands for it in
	// comparisons. Readers run concurrently, so searchKeyMu lets one of them use it at a time.
	searchKey   []byte
	searchKeyMu sync.Mutex

	appendingHandle uint32 // the handle that insertLast is adding, which counts as greater than any other
}

const probeRef = 0 // no cell has the handle 0

func newTree(h *indexMemory, nodes *btree.FreeListG[uint32]) *orderedKeyTree {
	t := &orderedKeyTree{memory: h}
	t.btree = btree.NewWithFreeListG(treeDegree, t.less, nodes)
	return t
}

func (t *orderedKeyTree) less(a, b uint32) bool {
	if t.appendingHandle != 0 {
		return a != t.appendingHandle
	}
	return bytes.Compare(t.key(a), t.key(b)) < 0
}

func (t *orderedKeyTree) key(ref uint32) []byte {
	if ref == probeRef {
		return t.searchKey
	}
	return t.memory.key(t.memory.cell(ref))
}

func (t *orderedKeyTree) insert(ref uint32) {
	t.splitGap(ref)
	if old, was := t.btree.ReplaceOrInsert(ref); was {
		panic("mvcc: the tree already has the key " + string(t.key(old)))
	}
}

// insertLast adds a handle whose key is greater than all others, without comparing them. Nobody may
// read the tree meanwhile.
func (t *orderedKeyTree) insertLast(ref uint32) {
	t.appendingHandle = ref
	t.btree.ReplaceOrInsert(ref)
	t.appendingHandle = 0
}

func (t *orderedKeyTree) remove(ref uint32) {
	t.ageGaps()
	if got, was := t.btree.Delete(ref); !was || got != ref {
		panic("mvcc: the tree has lost the key " + string(t.key(ref)))
	}
}

// first returns the handle of the first key that is at least from; 0 if there is none.
func (t *orderedKeyTree) first(from []byte) (ref uint32) {
	if len(from) == 0 {
		ref, _ = t.btree.Min()
		return ref
	}
	t.searchKeyMu.Lock()
	defer t.searchKeyMu.Unlock()
	t.searchKey = from
	t.btree.AscendGreaterOrEqual(probeRef, func(r uint32) bool {
		ref = r
		return false
	})
	t.searchKey = nil
	return ref
}

// ascend calls fn with the handles of all keys from the given one on, until fn returns false.
func (t *orderedKeyTree) ascend(from []byte, fn func(ref uint32) bool) {
	if len(from) == 0 {
		t.btree.Ascend(fn)
	} else if first := t.first(from); first != 0 {
		t.btree.AscendGreaterOrEqual(first, fn)
	}
}

// takeMin removes and returns the handle of the smallest key, or 0 if the tree is empty.
func (t *orderedKeyTree) takeMin() uint32 {
	ref, _ := t.btree.DeleteMin()
	return ref
}
