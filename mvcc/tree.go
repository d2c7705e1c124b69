package mvcc

import (
	"bytes"
	"runtime"
	"slices"
	"sort"
	"unsafe"

	"github.com/google/btree"
)

// A comparison with the key of a handle reads the slab, which is usually a cache miss. A B-tree of
// handles would wait for twenty of them in turn, for each insertion and each removal. So only the
// leaves have handles, and a google/btree finds a leaf by a copy of its lower bound:
//
//	bounds   ""            "d"           "mi"
//	leaves   [ant bee cat] [dog elk mad] [mink owl]
//
// A removal then reads no other key, and an insertion reads two groups whose misses overlap. Bytes
// of the name next to each handle would double the memory, and not tell similar names apart.

const (
	treeDegree = 64

	leafKeysMax = 127 // a leaf has 512 bytes
	leafKeysMin = 48  // unless it is the only one
	leafStride  = 11  // about the square root of leafKeysMax: see position
)

// orderedKeyTree keeps the handles of one keyspace in the order of their keys. Readers may run
// concurrently.
type orderedKeyTree struct {
	leaves   opaqueTree // of boundedLeaf. Invariant: the first has the bound ""
	keyCount int
	memory   *indexMemory
	gaps     keyGaps
}

// boundedLeaf has the keys from its bound up to that of the next leaf.
type boundedLeaf struct {
	bound string
	*keyLeaf
}

type keyLeaf struct {
	count uint32
	refs  [leafKeysMax]uint32
}

func (l *keyLeaf) handles() []uint32 { return l.refs[:l.count] }

func (l *keyLeaf) set(handles []uint32) { l.count = uint32(copy(l.refs[:], handles)) }

func newTree(h *indexMemory, nodes opaqueFreeList) *orderedKeyTree {
	less := func(a, b boundedLeaf) bool { return a.bound < b.bound }
	t := &orderedKeyTree{memory: h, leaves: newTreeWith(less, nodes)}
	leavesOf(t).ReplaceOrInsert(boundedLeaf{"", &keyLeaf{}})
	return t
}

func leavesOf(t *orderedKeyTree) *btree.BTreeG[boundedLeaf] {
	return t.leaves.(*btree.BTreeG[boundedLeaf])
}

func (t *orderedKeyTree) key(ref uint32) []byte { return t.memory.key(t.memory.cell(ref)) }

// leafOf returns the leaf to which a name belongs.
func (t *orderedKeyTree) leafOf(name []byte) (leaf boundedLeaf) {
	leavesOf(t).DescendLessOrEqual(boundedLeaf{bound: aliasString(name)}, func(l boundedLeaf) bool {
		leaf = l
		return false
	})
	return leaf
}

// position returns how many of a leaf's keys are less than a name.
func (t *orderedKeyTree) position(handles []uint32, name []byte) int {
	at := leafStride * t.groupsBefore(handles, leafStride, name)
	return at + t.groupsBefore(handles[at:min(at+leafStride-1, len(handles))], 1, name)
}

// groupsBefore divides handles into groups of a size, and returns how many are less than a name.
func (t *orderedKeyTree) groupsBefore(handles []uint32, size int, name []byte) int {
	var sink uint8
	for i := size - 1; i < len(handles); i += size {
		sink += t.memory.cell(handles[i]).flags
	}
	runtime.KeepAlive(sink)
	return sort.Search(len(handles)/size, func(group int) bool { return bytes.Compare(t.key(handles[(group+1)*size-1]), name) >= 0 })
}

func (t *orderedKeyTree) insert(ref uint32) {
	t.splitGap(ref)
	name := t.key(ref)
	leaf := t.leafOf(name)
	at := t.position(leaf.handles(), name)
	if at < int(leaf.count) && bytes.Equal(t.key(leaf.refs[at]), name) {
		panic("mvcc: the tree already has the key " + string(name))
	}
	t.insertAt(leaf.keyLeaf, at, ref)
}

// insertLast adds a handle whose key is greater than all others, without comparing them.
func (t *orderedKeyTree) insertLast(ref uint32) {
	leaf, _ := leavesOf(t).Max()
	t.insertAt(leaf.keyLeaf, int(leaf.count), ref)
}

func (t *orderedKeyTree) insertAt(leaf *keyLeaf, at int, ref uint32) {
	t.keyCount++
	if leaf.count == leafKeysMax {
		var buf [leafKeysMax + 1]uint32
		splitAt := len(buf) / 2
		if at == leafKeysMax { // keys that come in order will not return to this leaf
			splitAt = len(buf) - leafKeysMin
		}
		t.fill(leaf, slices.Insert(append(buf[:0], leaf.handles()...), at, ref), splitAt)
		return
	}
	copy(leaf.refs[at+1:], leaf.handles()[at:])
	leaf.refs[at] = ref
	leaf.count++
}

// fill replaces the handles of a leaf. If they do not fit, a new leaf gets those from splitAt on.
func (t *orderedKeyTree) fill(leaf *keyLeaf, handles []uint32, splitAt int) {
	if len(handles) > leafKeysMax {
		next := boundedLeaf{boundBetween(t.key(handles[splitAt-1]), t.key(handles[splitAt])), &keyLeaf{}}
		next.set(handles[splitAt:])
		leavesOf(t).ReplaceOrInsert(next)
		handles = handles[:splitAt]
	}
	leaf.set(handles)
}

// boundBetween returns the shortest prefix of high that is greater than low.
func boundBetween(low, high []byte) string {
	common := 0
	for common < len(low) && low[common] == high[common] {
		common++
	}
	return string(high[:common+1])
}

// locate returns the place of a handle that is in the tree.
func (t *orderedKeyTree) locate(ref uint32) (leaf boundedLeaf, at int) {
	leaf = t.leafOf(t.key(ref))
	if at = slices.Index(leaf.handles(), ref); at < 0 {
		panic("mvcc: the tree has lost the key " + string(t.key(ref)))
	}
	return leaf, at
}

// replace gives a key another handle. The old one must still have its cell.
func (t *orderedKeyTree) replace(from, to uint32) {
	leaf, at := t.locate(from)
	leaf.refs[at] = to
}

func (t *orderedKeyTree) remove(ref uint32) {
	t.ageGaps()
	t.removeAt(t.locate(ref))
}

// takeMin removes and returns the handle of the smallest key, or 0 if the tree is empty.
func (t *orderedKeyTree) takeMin() uint32 {
	if t.keyCount == 0 {
		return 0
	}
	leaf, _ := leavesOf(t).Min()
	ref := leaf.refs[0]
	t.removeAt(leaf, 0)
	return ref
}

func (t *orderedKeyTree) removeAt(leaf boundedLeaf, at int) {
	t.keyCount--
	copy(leaf.refs[at:], leaf.handles()[at+1:])
	if leaf.count--; leaf.count >= leafKeysMin || leavesOf(t).Len() == 1 {
		return
	}
	var buf [leafKeysMax + leafKeysMin]uint32
	left, right := t.withNeighbor(leaf)
	leavesOf(t).Delete(right)
	both := append(append(buf[:0], left.handles()...), right.handles()...)
	t.fill(left.keyLeaf, both, len(both)/2)
}

// withNeighbor returns a leaf and the one before it, or the first two leaves, in order.
func (t *orderedKeyTree) withNeighbor(leaf boundedLeaf) (left, right boundedLeaf) {
	var other boundedLeaf
	skipLeaf := func(l boundedLeaf) bool {
		other = l
		return l.keyLeaf == leaf.keyLeaf
	}
	if leaf.bound == "" {
		leavesOf(t).Ascend(skipLeaf)
		return leaf, other
	}
	leavesOf(t).DescendLessOrEqual(leaf, skipLeaf)
	return other, leaf
}

// ascend calls fn with the handles of all keys from the given one on, until fn returns false.
func (t *orderedKeyTree) ascend(from []byte, fn func(ref uint32) bool) {
	first, skipped := t.leafOf(from), 0
	if len(from) > 0 {
		skipped = t.position(first.handles(), from)
	}
	leavesOf(t).AscendGreaterOrEqual(first, func(leaf boundedLeaf) bool {
		for _, ref := range leaf.handles()[skipped:] {
			if !fn(ref) {
				return false
			}
		}
		skipped = 0
		return true
	})
}

func aliasString(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }
