package mvcc

import (
	"sync"

	"github.com/google/btree"
)

// Tombstones stay in the tree of names until they are compacted, and may outnumber the live keys by
// far. So a walk records the long runs of tombstones that it passes, and later walks skip them. A
// second tree for tombstones would make every deletion slower, even in a store that nobody walks.
// Gaps differ between replicas, and affect only the time of a walk.

const (
	gapLookupEvery = 8  // tombstones in a row, after which a walk looks for a gap
	gapKeysMin     = 32 // a shorter run is passed about as fast as the tree is searched

	// All gaps are dropped after one change of the tree for every keysPerGapChange of its keys.
	// That bounds their memory and their cost to writers, and finding them again takes at most this
	// many visits for each change.
	keysPerGapChange = 16
)

// keyGap is a range of names without a live key.
type keyGap struct {
	from, to    string // to is not included
	deletedUpTo uint64 // no tombstone in it has a later main revision
}

// keyGaps is a set of gaps that do not overlap.
type keyGaps struct {
	mu      sync.Mutex // among readers; a writer has the store's Lock
	tree    opaqueTree // of keyGap; nil until a walk finds a gap
	changes int        // of the tree of names since tree was made
}

// ascendAt is ascend for a view of a main revision. It may omit keys that were deleted by then.
func (t *orderedKeyTree) ascendAt(main uint64, from []byte, fn func(ref uint32) bool) {
	var first, last uint32 // of the current run of tombstones
	var visited int
	var deletedUpTo uint64
	endRun := func() {
		if visited >= gapKeysMin {
			t.gaps.add(keyGap{string(t.key(first)), nameAfter(t.key(last)), deletedUpTo})
		}
		visited, deletedUpTo = 0, 0
	}
	for skipped := true; skipped; {
		skipped = false
		walk := func(yield func(uint64, uint32) bool) { t.ascend(from, func(ref uint32) bool { return yield(0, ref) }) }
		t.memory.prefetching(walk, func(_ uint64, ref uint32) bool {
			c := t.memory.cell(ref)
			if c.live() || c.modRevMain > main {
				endRun()
				return fn(ref)
			}
			if visited++; visited == 1 {
				first = ref
			}
			last, deletedUpTo = ref, max(deletedUpTo, c.modRevMain)
			if visited%gapLookupEvery == 0 {
				if gap, ok := t.gaps.find(t.key(ref)); ok && gap.deletedUpTo <= main {
					from, skipped, deletedUpTo = []byte(gap.to), true, max(deletedUpTo, gap.deletedUpTo)
					return false
				}
			}
			return fn(ref)
		})
	}
	endRun()
}

// nameAfter returns the first possible name after a key.
func nameAfter(key []byte) string { return string(key) + "\x00" }

// find returns the gap that contains a key.
func (g *keyGaps) find(key []byte) (gap keyGap, ok bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.tree != nil {
		gap, ok = g.lastUpTo(string(key))
	}
	return gap, ok && string(key) < gap.to
}

// lastUpTo returns the last gap that begins at a name or before it.
func (g *keyGaps) lastUpTo(name string) (last keyGap, ok bool) {
	treeOf[keyGap](g.tree).DescendLessOrEqual(keyGap{from: name}, func(gap keyGap) bool {
		last, ok = gap, true
		return false
	})
	return last, ok
}

// add joins a gap with those that it touches. It ignores one whose names would take much memory.
func (g *keyGaps) add(gap keyGap) {
	if gap.from >= gap.to || max(len(gap.from), len(gap.to)) > longKeyMin {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.tree == nil {
		g.tree, g.changes = btree.NewG(treeDegree, func(a, b keyGap) bool { return a.from < b.from }), 0
	}
	for other, ok := g.lastUpTo(gap.to); ok && other.to >= gap.from; other, ok = g.lastUpTo(gap.to) {
		treeOf[keyGap](g.tree).Delete(other)
		gap = keyGap{min(gap.from, other.from), max(gap.to, other.to), max(gap.deletedUpTo, other.deletedUpTo)}
	}
	treeOf[keyGap](g.tree).ReplaceOrInsert(gap)
}

// splitGap takes a key that becomes live out of its gap.
func (t *orderedKeyTree) splitGap(ref uint32) {
	if t.ageGaps(); t.gaps.tree == nil {
		return
	}
	key := t.key(ref)
	if gap, ok := t.gaps.find(key); ok {
		treeOf[keyGap](t.gaps.tree).Delete(gap)
		t.gaps.add(keyGap{gap.from, string(key), gap.deletedUpTo})
		t.gaps.add(keyGap{nameAfter(key), gap.to, gap.deletedUpTo})
	}
}

// ageGaps counts a change of the tree.
func (t *orderedKeyTree) ageGaps() {
	if t.gaps.changes++; t.gaps.changes > t.keyCount/keysPerGapChange {
		t.gaps.tree = nil
	}
}
