package mvcc

import (
	"unsafe"

	"github.com/redoubt-db/redoubt/mvcc/internal/slab"
)

// A cell that moves gets another handle. These references to it are updated:
//
//	the table and the tree of its keyspace
//	its newest old version; older ones only check that they are not the newest
//	its entry in the queue of tombstones, if it is a tombstone now
//	the changes of its elements that the change feed can still show

const (
	stepsPerMovedKey = 8 // of Defragment; most of the time goes into searching the tree

	// movedHistoryMax is how many old versions are visited to move one key. A key with more stays.
	movedHistoryMax = 4096
)

// defragmentKey moves a cell and its long name if their chunks are being emptied. It returns the
// steps that this took.
func (s *Store) defragmentKey(from uint32, onMove func(from, to KeyHandle)) (steps int) {
	c := s.cell(from)
	if c.flags&cellUsed == 0 {
		return 0
	}
	if c.flags&cellLongKey != 0 {
		field := unsafe.Slice((*byte)(unsafe.Add(unsafe.Pointer(c), cellHead)), c.keyLen())
		if name := slab.SlotRef(getUint64(field)); s.valueArena.Evacuating(name) {
			putUint64(field, uint64(s.valueArena.Move(name)))
			s.valueArena.Free(name)
			steps = stepsPerMovedKey
		}
	}
	// Not all changes of a staged key are linked: see FillStaged.
	if !s.cellArena.Evacuating(slab.SlotRef(from)) || KeyspaceID(c.keyspaceID) == StagingSpace {
		return steps
	}
	visited := s.redirectElementHistory(c, from, from)
	if visited < movedHistoryMax {
		onMove(KeyHandle(from), KeyHandle(s.moveCell(from)))
	}
	return steps + visited + stepsPerMovedKey
}

func (s *Store) moveCell(from uint32) (to uint32) {
	to = uint32(s.cellArena.Move(slab.SlotRef(from)))
	c := s.cell(to)
	sp := s.keyspacesByID[KeyspaceID(c.keyspaceID)]
	sp.tableOf(c).replace(s.keyHasher.name(s.key(c)), from, to)
	sp.orderedKeys.replace(from, to)
	if c.newestOldVersion != 0 {
		s.oldVersion(c.newestOldVersion).ownerKeyCell = to
	}
	if !c.live() {
		s.tombstones.ref(s.tombstones.before(func(t tombstone) bool { return t.rev().Compare(c.mod()) >= 0 })).keyHandle = to
	}
	s.redirectElementHistory(c, from, to)
	s.freeCellSlot(from)
	return to
}

// redirectElementHistory replaces a handle in the changes of all collections that a key has had
// since the compacted revision. It returns how many old versions it has visited, and gives up at
// movedHistoryMax.
func (s *Store) redirectElementHistory(c *keyCell, from, to uint32) (visited int) {
	var last uint32
	redirect := func(handle uint32) {
		k := s.collection(handle)
		for ref := s.newestOldElement(k); handle != last && ref != 0 && visited < movedHistoryMax; visited++ {
			p := s.oldElement(ref)
			if p.toRevMain <= s.compactedRev {
				break
			}
			if p.keyCellAtChange == from {
				p.keyCellAtChange = to
			}
			ref = s.older(k, p)
		}
		last = handle
	}
	if c.collection() {
		redirect(c.handle())
	}
	if c.modRevMain > s.compactedRev {
		s.eachOldVersion(c, c.mod(), func(p *oldVersion) bool {
			if p.flags&oldIsCollection != 0 {
				redirect(p.handle())
			}
			visited++
			return visited < movedHistoryMax
		})
	}
	return visited
}
