package mvcc

import (
	"github.com/redoubt-db/redoubt/mvcc/internal/ranked"
	"github.com/redoubt-db/redoubt/mvcc/internal/slab"
)

// When the sizes of names or values change, or the data shrinks, a few survivors keep many chunks
// in memory. Defragmentation moves them out of the emptiest chunks, in a pass over the hash tables,
// then all keys, and then all collections. The heads of collections stay where they are, since
// readers keep their handles while they pause.

// defragCursor is the position at which Defragment continues.
type defragCursor struct {
	active          bool
	tableRootsDone  int // how many directories of each hash table were visited
	cellsDone       bool
	lastVisitedSlot slab.SlotRef // the cell visited last; after cellsDone, the current collection
	treeIndex       int          // of that collection: 0 is its root, 1 its secondary tree, 2 means done
	elementRank     int          // in that tree
}

// movableArenas returns the arenas whose slots Defragment moves.
func (s *Store) movableArenas() []*slab.Arena {
	return []*slab.Arena{s.cellArena, s.valueArena, s.leafArena, s.hashTableArena}
}

// Fragmentation returns the unused memory among keys, strings and elements. It needs RLock.
func (s *Store) Fragmentation() (unused int64) {
	for _, a := range s.movableArenas() {
		unused += a.Stats().MappedBytes - a.Stats().UsedBytes
	}
	return unused
}

// BeginDefragment starts a pass if that can free at least gainMin bytes, and reports whether a pass
// is running. It needs Lock.
func (s *Store) BeginDefragment(gainMin int64) bool {
	if s.defragCursor.active {
		return true
	}
	var gain int64
	for _, a := range s.movableArenas() {
		gain += a.BeginEvacuation()
	}
	if gain < max(gainMin, 1) {
		s.endDefragment()
		return false
	}
	s.defragCursor.active = true
	return true
}

// Defragment continues the pass for about that many keys or leaves, and reports whether it is
// complete. If so, freed is the size of the chunks that it has emptied. It needs Lock, and no
// transaction may be open. It calls onMove for each key that has got another handle.
func (s *Store) Defragment(steps int, onMove func(from, to KeyHandle)) (freed int64, done bool) {
	d := &s.defragCursor
	for d.active && steps > 0 {
		if d.tableRootsDone < 1<<rootBits {
			for _, sp := range s.keyspacesByID {
				steps -= sp.hashTable.evacuate(d.tableRootsDone) + sp.tombstoneTable.evacuate(d.tableRootsDone)
			}
			d.tableRootsDone++
		} else if d.cellsDone {
			steps = s.defragmentCollection(steps)
			if d.lastVisitedSlot == 0 {
				return s.endDefragment(), true
			}
		} else if d.lastVisitedSlot = s.cellArena.Next(d.lastVisitedSlot); d.lastVisitedSlot == 0 {
			d.cellsDone, d.treeIndex = true, 2
		} else {
			steps -= 1 + s.defragmentValue(s.cell(uint32(d.lastVisitedSlot)))/ranked.MovedBytesPerStep
			steps -= s.defragmentKey(uint32(d.lastVisitedSlot), onMove)
		}
	}
	return 0, !d.active
}

// defragmentValue returns how many bytes it has moved.
func (s *Store) defragmentValue(c *keyCell) int {
	if c.flags&cellUsed == 0 || !c.hasSlot() || !s.valueArena.Evacuating(c.slot()) {
		return 0
	}
	s.moveValue(c)
	return c.valueBytes()
}

func (s *Store) moveValue(c *keyCell) {
	old := c.slot()
	c.setSlot(s.valueArena.Move(old))
	if s.IsInMemory() && c.large() {
		s.inMemory.values.follow(s.slotValueOf(c))
	}
	if !s.pinnedValues.deferFree(old) {
		s.valueArena.Free(old)
	}
}

// defragmentCollection works on the current tree, or advances to the next collection, which is 0
// after the last one. It returns the steps left.
func (s *Store) defragmentCollection(steps int) (left int) {
	d := &s.defragCursor
	// The collection may have been freed since the last step.
	if d.treeIndex == 2 || !s.collectionArena.Valid(d.lastVisitedSlot) || s.collection(uint32(d.lastVisitedSlot)).flags&collUsed == 0 {
		d.lastVisitedSlot = s.collectionArena.Next(d.lastVisitedSlot)
		d.treeIndex = 0
		d.elementRank = 0
		return steps - 1
	}
	k := s.collection(uint32(d.lastVisitedSlot))
	root := &k.elementTree
	if d.treeIndex == 1 {
		root = &k.secondaryTree
	}
	if d.elementRank, left = s.elementTrees.Defragment(root, d.elementRank, steps); d.elementRank == 0 {
		d.treeIndex++
	}
	return left
}

func (s *Store) endDefragment() (freed int64) {
	s.defragCursor = defragCursor{}
	for _, a := range s.movableArenas() {
		freed += a.EndEvacuation()
	}
	return freed
}
