package mvcc

import (
	"bytes"
	"sync"

	"github.com/google/btree"
)

// treeDegree makes leaves of up to 127 handles: 512 bytes.
const treeDegree = 64

// tree keeps the handles of one keyspace in the order of their keys. It is a google/btree whose
// items have 32 bits, and whose comparison reads the keys from the slab.
type tree struct {
	t *btree.BTreeG[uint32]
	h *heap

	// probe is the key that a reader is looking for. The handle probeRef stands for it in
	// comparisons. Readers run concurrently, so probeMu lets one of them use it at a time.
	probe   []byte
	probeMu sync.Mutex

	appending uint32 // the handle that insertLast is adding, which counts as greater than any other
}

const probeRef = 0 // no cell has the handle 0

func newTree(h *heap, nodes *btree.FreeListG[uint32]) *tree {
	t := &tree{h: h}
	t.t = btree.NewWithFreeListG(treeDegree, t.less, nodes)
	return t
}

func (t *tree) less(a, b uint32) bool {
	if t.appending != 0 {
		return a != t.appending
	}
	return bytes.Compare(t.key(a), t.key(b)) < 0
}

func (t *tree) key(ref uint32) []byte {
	if ref == probeRef {
		return t.probe
	}
	return t.h.key(t.h.cell(ref))
}

func (t *tree) insert(ref uint32) {
	if old, was := t.t.ReplaceOrInsert(ref); was {
		panic("mvcc: the tree already has the key " + string(t.key(old)))
	}
}

// insertLast adds a handle whose key is greater than all others, without comparing them. Nobody may
// read the tree meanwhile.
func (t *tree) insertLast(ref uint32) {
	t.appending = ref
	t.t.ReplaceOrInsert(ref)
	t.appending = 0
}

func (t *tree) remove(ref uint32) {
	if got, was := t.t.Delete(ref); !was || got != ref {
		panic("mvcc: the tree has lost the key " + string(t.key(ref)))
	}
}

// first returns the handle of the first key that is at least from; 0 if there is none.
func (t *tree) first(from []byte) (ref uint32) {
	if len(from) == 0 {
		ref, _ = t.t.Min()
		return ref
	}
	t.probeMu.Lock()
	defer t.probeMu.Unlock()
	t.probe = from
	t.t.AscendGreaterOrEqual(probeRef, func(r uint32) bool {
		ref = r
		return false
	})
	t.probe = nil
	return ref
}

// ascend calls fn with the handles of all keys from the given one on, until fn returns false.
func (t *tree) ascend(from []byte, fn func(ref uint32) bool) {
	if len(from) == 0 {
		t.t.Ascend(fn)
	} else if first := t.first(from); first != 0 {
		t.t.AscendGreaterOrEqual(first, fn)
	}
}

// takeMin removes and returns the handle of the smallest key, or 0 if the tree is empty.
func (t *tree) takeMin() uint32 {
	ref, _ := t.t.DeleteMin()
	return ref
}
