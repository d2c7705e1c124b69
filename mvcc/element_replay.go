package mvcc

import (
	"slices"

	"github.com/redoubt-db/redoubt/mvcc/internal/ranked"
	"github.com/redoubt-db/redoubt/mvcc/internal/slab"
)

// This file rebuilds collections at startup. The rows of elements may precede every surviving row
// of their key, if a RENAME wrote a newer one. They may also outlive the key's rows, since
// compaction empties collections in steps. So the first row that names a collection creates it, and
// a collection that no key refers to at the end is left to compaction.

// collectionsByID finds the collections seen during replay, by a hash of their ids. Elements
// written together are adjacent, so the next record often names the same collection as the previous
// one. There may be millions of collections, most of which are looked up only once, and a Go map
// would use more memory than the handles themselves.
type collectionsByID struct {
	hashSlots     []uint64 // a hash in the high half and a handle in the low half; 0 is free. The number of slots is a power of two
	ownerCells    []uint32 // the key that owns each slot's collection, as of the last record; 0 if unknown
	count         int
	lastID        Revision
	lastHandle    uint32
	lastSlotIndex uint64 // the slot of the collection seen last
}

const byIDMin = 1 << 10

func hashID(id Revision) uint64 {
	h := (id.Main ^ uint64(id.Sub)<<40) * 0x9e3779b97f4a7c15
	return h ^ h>>32
}

func (ki *keyIndex) ensureCollection(seen *collectionsByID, t Type, id Revision) (uint32, *collectionHeader) {
	if seen.lastID != id || seen.lastHandle == 0 {
		seen.lastID, seen.lastHandle = id, ki.lookupOrCreateCollection(seen, t, id)
	}
	return seen.lastHandle, ki.collection(seen.lastHandle)
}

func (ki *keyIndex) lookupOrCreateCollection(seen *collectionsByID, t Type, id Revision) uint32 {
	if 2*seen.count >= len(seen.hashSlots) {
		seen.grow()
	}
	hash, mask := hashID(id), uint64(len(seen.hashSlots)-1)
	at := hash & mask
	for ; seen.hashSlots[at] != 0; at = (at + 1) & mask {
		if s := seen.hashSlots[at]; uint32(s>>32) == uint32(hash) && ki.isCollection(uint32(s), id) {
			seen.lastSlotIndex = at
			return uint32(s)
		}
	}
	handle := ki.newCollection(t, id)
	seen.hashSlots[at], seen.lastSlotIndex = hash<<32|uint64(handle), at
	seen.count++
	return handle
}

// isCollection reports whether a handle, whose collection replay may have freed, has that id.
func (ki *keyIndex) isCollection(handle uint32, id Revision) bool {
	return ki.collectionArena.Valid(slab.SlotRef(handle)) && ki.collection(handle).flags&collUsed != 0 &&
		ki.collectionID(ki.collection(handle)) == id
}

// grow needs only the hashes in the slots, since the number of slots always fits in 32 bits.
func (seen *collectionsByID) grow() {
	old, cells := seen.hashSlots, seen.ownerCells
	seen.hashSlots = make([]uint64, max(byIDMin, 2*len(old)))
	seen.ownerCells = make([]uint32, len(seen.hashSlots))
	mask := uint64(len(seen.hashSlots) - 1)
	for i, s := range old {
		if s == 0 {
			continue
		}
		at := s >> 32 & mask
		for seen.hashSlots[at] != 0 {
			at = (at + 1) & mask
		}
		seen.hashSlots[at], seen.ownerCells[at] = s, cells[i]
	}
}

// forgetOthers empties a large table, except for the collection seen last. It is for records that
// never return to an earlier collection.
func (seen *collectionsByID) forgetOthers() {
	if seen.count < byIDMin {
		return
	}
	slot, cell := seen.hashSlots[seen.lastSlotIndex], seen.ownerCells[seen.lastSlotIndex]
	clear(seen.hashSlots)
	seen.lastSlotIndex = hashID(seen.lastID) & uint64(len(seen.hashSlots)-1)
	seen.hashSlots[seen.lastSlotIndex] = slot
	seen.ownerCells[seen.lastSlotIndex] = cell
	seen.count = 1
}

// bulkElementInsert collects elements of one collection that were put one after the other. The
// trees take a whole run at once, which costs a fraction of single inserts. Lists and streams have
// no runs, since they grow at the end, where inserts are cheap.
type bulkElementInsert struct {
	collectionHandle uint32
	ownerKeyCell     uint32 // the key that owns it
	entries          ranked.BulkInsert
	changeNumbers    []uint64
	replacedElements []replacedElement
	secondaryEntries ranked.BulkInsert // for the secondary tree

	noHistory bool // new elements get no old versions, as if compaction had passed them: see FillStaged
}

// replacedElement describes what an element of a run replaces.
type replacedElement struct {
	supersededElement
	replacedIndexPlusOne int  // the number of the element of the run that this one replaces, plus one; 0 if none
	replacedLaterInRun   bool // another element of the run replaces this one
	wasInSecondaryTree   bool // before the run, the secondary tree had this element, at secondaryOrderKey
	secondaryOrderKey    uint64
}

// accepts reports whether a record belongs to a run.
func (run *bulkElementInsert) accepts(r *diskRecord) bool {
	return r.kind == kindElement && !r.sharesValue() && layout(r.attr.Type) == ranked.Hashed
}

// addToRun adds an element to the run of its collection. The element's strings must stay valid
// until replayRun.
func (s *Store) addToRun(p *recordReplayer, r *diskRecord) error {
	handle, k := s.ensureCollection(&p.collections, r.attr.Type, r.collectionID)
	run := &p.bulkInsert
	if handle != run.collectionHandle {
		s.replayRun(run)
		run.collectionHandle = handle
	}
	run.ownerKeyCell = p.collections.ownerCells[p.collections.lastSlotIndex]
	last := s.changeCount(k)
	if n := len(run.changeNumbers); n > 0 {
		last = run.changeNumbers[n-1]
	}
	if Type(k.keyType) != r.attr.Type || r.changeCount <= last {
		return errRecord
	}
	e := &r.element
	e.OrderKey = s.keyHasher.name(e.Name)
	if !p.loadValues {
		s.leaveCold(handle, e)
	}
	run.entries.Add(e)
	run.changeNumbers = append(run.changeNumbers, r.changeCount)
	return nil
}

// replayRun does for each element of a run what replayElement does for one.
func (ki *keyIndex) replayRun(run *bulkElementInsert) {
	n := run.entries.Len()
	if n == 0 {
		return
	}
	k := ki.collection(run.collectionHandle)
	run.replacedElements = slices.Grow(run.replacedElements[:0], n)[:n]
	clear(run.replacedElements)
	wasSmall := k.elementTree.HasByScore()
	ki.elementTrees.PutAll(&k.elementTree, &run.entries, func(i, by int, old *Element) {
		o := &run.replacedElements[i]
		if by >= 0 {
			run.replacedElements[by].replacedLaterInRun, o.replacedIndexPlusOne = true, by+1
		} else {
			o.secondaryOrderKey, o.wasInSecondaryTree = k.secondaryMajor(old)
		}
		ki.countColdElement(run.collectionHandle, old, -1)
		o.supersededElement = ki.superseded(k, old, false)
		o.record = slices.Clone(o.record)
	})
	change := ki.nextChange(k, Revision{})
	for i := range n {
		e, o := run.entries.Entry(i), &run.replacedElements[i]
		change.rev, change.number = Revision{e.RevMain, e.RevSub}, run.changeNumbers[i]
		if o.replacedIndexPlusOne > 0 {
			before := &run.replacedElements[o.replacedIndexPlusOne-1]
			o.wasInSecondaryTree = before.wasInSecondaryTree
			o.secondaryOrderKey = before.secondaryOrderKey
		}
		if !o.rev.IsZero() || e.RevMain > ki.compactedRev && !run.noHistory {
			ki.supersedeElementAt(run.collectionHandle, k, o.supersededElement, &change, false)
			ki.oldElement(ki.newestOldElement(k)).keyCellAtChange = run.ownerKeyCell
		} else {
			ki.advanceBase(k, &change, false)
		}
		if run.noHistory && o.rev.IsZero() {
			ki.dropHistory(k)
		}
		if !o.replacedLaterInRun && !wasSmall {
			ki.replaySecondary(run, k, e, o)
		}
	}
	ki.elementTrees.PutAll(&k.secondaryTree, &run.secondaryEntries, nil)
	ki.addScoreTree(k, wasSmall)
	run.secondaryEntries.Reset()
	run.entries.Reset()
	run.changeNumbers = run.changeNumbers[:0]
}

// replaySecondary updates the secondary tree for an element that stays. Insertions are collected in
// the run.
func (ki *keyIndex) replaySecondary(run *bulkElementInsert, k *collectionHeader, e *Element, o *replacedElement) {
	major, stands := k.secondaryMajor(e)
	if o.wasInSecondaryTree && stands && o.secondaryOrderKey == major {
		return
	}
	if o.wasInSecondaryTree {
		ki.elementTrees.Delete(&k.secondaryTree, o.secondaryOrderKey, e.Name)
	}
	if stands {
		run.secondaryEntries.Add(&Element{OrderKey: major, Name: e.Name})
	}
}

// leaveCold leaves the value of an element on disk.
func (ki *keyIndex) leaveCold(handle uint32, e *Element) {
	if len(e.Value) >= ranked.ColdMin {
		e.Value, e.ColdValueLen = nil, len(e.Value)
		ki.collection(handle).flags |= collCold
		ki.countColdElement(handle, e, 1)
	}
}

func (ki *keyIndex) replayElement(p *recordReplayer, r *diskRecord, rev Revision) error {
	handle, k := ki.ensureCollection(&p.collections, r.attr.Type, r.collectionID)
	if Type(k.keyType) != r.attr.Type || r.changeCount <= ki.changeCount(k) {
		return errRecord
	}
	e := &r.element
	if !r.attr.Type.IsPositional() {
		e.OrderKey = ki.keyHasher.name(e.Name)
	}
	root := &k.elementTree
	if r.isStreamMeta() {
		root = &k.secondaryTree
	}
	old, had := ki.elementTrees.Find(*root, e.OrderKey, e.Name)
	change, deletes := r.change(rev), !r.putsElement()
	if had && r.sharesValue() && ki.replayDeadline(handle, k, r, &old, &change) {
		ki.oldElement(ki.newestOldElement(k)).keyCellAtChange = p.collections.ownerCells[p.collections.lastSlotIndex]
		return nil
	}
	switch {
	case had:
		old.Name, old.Value = e.Name, append([]byte(nil), old.Value...)
		ki.supersedeElement(handle, k, &old, &change, deletes, r.isStreamMeta())
	case rev.Main > ki.compactedRev:
		ki.supersedeElement(handle, k, nil, &change, deletes, r.isStreamMeta())
	default:
		ki.advanceBase(k, &change, deletes)
	}
	if newest := ki.newestOldElement(k); newest != 0 {
		ki.oldElement(newest).keyCellAtChange = p.collections.ownerCells[p.collections.lastSlotIndex]
	}
	switch {
	case r.isStreamMeta() && !deletes:
		ki.elementTrees.Put(root, e)
	case r.isStreamMeta() && had:
		ki.elementTrees.Delete(root, e.OrderKey, e.Name)
	case r.isStreamMeta():
	case !deletes:
		if !p.loadValues {
			ki.leaveCold(handle, e)
		}
		ki.putElement(k, e, &old, had)
	case had:
		ki.dropElement(k, &old)
	}
	return nil
}

// dropOrphans marks collections without a key as unreachable.
func (ki *keyIndex) dropOrphans() {
	for ref := ki.collectionArena.Next(0); ref != 0; ref = ki.collectionArena.Next(ref) {
		if k := ki.collection(uint32(ref)); k.flags&(collUsed|collBound) == collUsed {
			ki.markUnreachable(uint32(ref))
		}
	}
}
