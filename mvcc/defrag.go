package mvcc

import (
	"github.com/redoubt-db/redoubt/mvcc/internal/ranked"
	"github.com/redoubt-db/redoubt/mvcc/internal/slab"
)

// When the sizes of values change, a few survivors keep the chunks of the old sizes in memory.
// Defragmentation moves strings and elements out of the emptiest chunks, in a pass over all keys
// and then all collections. Cells stay where they are, since their addresses are the handles of
// keys.

// defragCursor is the position at which Defragment continues.
type defragCursor struct {
	active    bool
	cellsDone bool
	at        slab.Ref // the cell visited last; after cellsDone, the current collection
	tree      int      // of that collection: 0 is its root, 1 its secondary tree, 2 means done
	rank      int      // in that tree
}

// Fragmentation returns the unused memory among strings and elements. It needs RLock.
func (s *Store) Fragmentation() int64 {
	values, leaves := s.values.Stats(), s.leaves.Stats()
	return values.Mapped - values.Used + leaves.Mapped - leaves.Used
}

// BeginDefragment starts a pass if that can free at least gainMin bytes, and reports whether a pass
// is running. It needs Lock.
func (s *Store) BeginDefragment(gainMin int64) bool {
	if s.defrag.active {
		return true
	}
	if s.values.BeginEvacuation()+s.leaves.BeginEvacuation() < max(gainMin, 1) {
		s.endDefragment()
		return false
	}
	s.defrag.active = true
	return true
}

// Defragment continues the pass for about that many keys or leaves, and reports whether it is
// complete. It needs Lock, and no transaction may be open.
func (s *Store) Defragment(steps int) (done bool) {
	d := &s.defrag
	for d.active && steps > 0 {
		if d.cellsDone {
			steps = s.defragmentCollection(steps)
		} else if d.at = s.cells.Next(d.at); d.at == 0 {
			d.cellsDone, d.tree = true, 2
		} else {
			steps -= 1 + s.defragmentValue(s.cell(uint32(d.at)))/ranked.MovedBytesPerStep
		}
	}
	return !d.active
}

// defragmentValue returns how many bytes it has moved.
func (s *Store) defragmentValue(c *cell) int {
	old := slab.Ref(c.value)
	if c.flags&cellUsed == 0 || !c.hasSlot() || !s.values.Evacuating(old) {
		return 0
	}
	c.value = uint64(s.values.Move(old))
	if !s.pinnedValues.deferFree(old) {
		s.values.Free(old)
	}
	return c.valueBytes()
}

// defragmentCollection works on the current tree, or advances to the next collection. It returns
// the steps left.
func (s *Store) defragmentCollection(steps int) (left int) {
	d := &s.defrag
	// The collection may have been freed since the last step.
	if d.tree == 2 || !s.colls.Valid(d.at) || s.collection(uint32(d.at)).flags&collUsed == 0 {
		if d.at, d.tree, d.rank = s.colls.Next(d.at), 0, 0; d.at == 0 {
			s.endDefragment()
		}
		return steps - 1
	}
	k := s.collection(uint32(d.at))
	root := &k.root
	if d.tree == 1 {
		root = &k.secondary
	}
	if d.rank, left = s.forest.Defragment(root, d.rank, steps); d.rank == 0 {
		d.tree++
	}
	return left
}

func (s *Store) endDefragment() {
	s.values.EndEvacuation()
	s.leaves.EndEvacuation()
	s.defrag = defragCursor{}
}
