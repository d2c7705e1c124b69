package mvcc

import (
	"encoding/binary"
	"unsafe"

	"github.com/redoubt-db/redoubt/mvcc/internal/ranked"
	"github.com/redoubt-db/redoubt/mvcc/internal/slab"
)

// Element is one element of a collection. The meaning of its fields depends on the type of the key:
//
//	Hash    Name is the field; Major is a hash of Name
//	Set     Name is the member; Major as above
//	ZSet    Name is the member, Value its score as the 8 bytes of ScoreBytes; Major as above
//	List    Major and then Name are its position (see keyspace); Value is the item
//	Stream  Major is the milliseconds of the id, Name its sequence number; Value is the entry. A
//	        stream's metadata consists of elements too, in a separate tree: see stream_meta.go
//
// A VectorSet is ordered like a List, but all its elements have the same Major, and Name is the
// member.
//
// Main and Sub are the revision that wrote it. Byte strings alias the store. They are valid until
// the next change of the collection, and only while the lock (or the Tx) is held.
type Element = ranked.Entry

// A collectionHeader holds the live elements of one generation of a key, in a slab. The key's cell
// holds the collection's handle where a string has its value, so RENAME, MOVE and DEL touch only
// the cell. Elements that are no longer live are retained as old versions, in a list that starts at
// the collection, newest first. Each old version records when an element changed, and where its
// previous version is stored. So the state at revision R is
//
//	the live elements written at or before R, plus the element at from for each old version with from <= R < to
//
// and the cost of reading it is proportional to the number of changes since R. (Storing versions in
// each element would make that cheaper, but every element larger.)
type collectionHeader struct {
	createRevMain        uint64 // the revision that created the collection, which is its name on disk
	modRevMain           uint64 // the newest change of an element; the id if there was none
	compactedRevMain     uint64 // the newest change whose old version has been freed; zero if there is none
	createRevSub         uint32
	modRevSub            uint32
	compactedRevSub      uint32
	newestOldElement     uint32 // the newest old version of an element; 0 if none is retained
	changeCount          uint64 // number of changes of elements so far; it is part of the key's version
	compactedChangeCount uint64 // the value of changeCount at the newest change whose old version has been freed
	elementTree          ranked.Root
	secondaryTree        ranked.Root // a zset's members by score; a stream's metadata; otherwise the elements with a deadline, by deadline
	expiringElementCount uint32      // elements with a deadline
	keyType              uint8
	flags                uint8
}

const collectionSize = int(unsafe.Sizeof(collectionHeader{}))

const (
	collUsed           = 1 << iota // the slot holds a collection
	collBound                      // during replay: a key refers to the collection
	collBaseIsDeletion             // the row of base is a deletion, and stays until a newer change becomes base
	collCold                       // values of elements may be on disk only
	collTrimmed                    // elements were trimmed
	collBorrowed                   // in a scratch store: its elements still belong to the real store
	collScoresOnly                 // in a scratch store: a sorted set that has only its tree by score

	collPartial = collBorrowed | collScoresOnly
)

func (m *indexMemory) collection(handle uint32) *collectionHeader {
	return (*collectionHeader)(m.collectionArena.Pointer(slab.SlotRef(handle)))
}

// newCollection makes an empty collection whose id is the revision that creates it.
func (m *indexMemory) newCollection(t Type, id Revision) uint32 {
	handle := uint32(m.collectionArena.Alloc(collectionSize))
	*m.collection(handle) = collectionHeader{
		createRevMain: id.Main, createRevSub: id.Sub, modRevMain: id.Main, modRevSub: id.Sub, keyType: uint8(t), flags: collUsed,
		elementTree: ranked.Make(layout(t)), secondaryTree: ranked.Make(secondaryLayout(t)),
	}
	return handle
}

// freeCollection frees a collection that has no elements left.
func (m *indexMemory) freeCollection(handle uint32) {
	m.addColdBytes(handle, -m.coldBytes.bytesByCollection[handle])
	m.collection(handle).flags = 0
	m.collectionArena.Free(slab.SlotRef(handle))
}

func layout(t Type) ranked.EntryLayout {
	if t.IsPositional() {
		return ranked.Positional
	}
	return ranked.Hashed
}

// secondaryLayout returns the layout of the secondary tree.
func secondaryLayout(t Type) ranked.EntryLayout {
	if t.HasMeta() {
		return ranked.Positional
	}
	return ranked.Scored
}

func (c *keyCell) collection() bool { return Type(c.keyType).HasElements() && c.live() }

// handle returns the handle of the cell's collection. The cell must have one.
func (c *keyCell) handle() uint32 { return uint32(c.valueOrHandle) }

func (h *collectionHeader) id() Revision   { return Revision{h.createRevMain, h.createRevSub} }
func (h *collectionHeader) mod() Revision  { return Revision{h.modRevMain, h.modRevSub} }
func (h *collectionHeader) base() Revision { return Revision{h.compactedRevMain, h.compactedRevSub} }

// secondaryMajor returns an element's Major in the secondary tree, or false if the element does not
// belong there.
func (h *collectionHeader) secondaryMajor(e *Element) (major uint64, ok bool) {
	if Type(h.keyType).HasScores() {
		return binary.BigEndian.Uint64(e.Value), true
	}
	return uint64(e.DeadlineMillis), e.DeadlineMillis != 0
}

// putElement puts an element into the trees. If had is true, it replaces old.
func (ki *keyIndex) putElement(k *collectionHeader, e, old *Element, had bool) {
	ki.putSecondary(k, e, old, had)
	ki.elementTrees.Put(&k.elementTree, e)
}

// putSecondary is the part of putElement that updates the secondary tree.
func (ki *keyIndex) putSecondary(k *collectionHeader, e, old *Element, had bool) {
	major, is := k.secondaryMajor(e)
	if had {
		was, stands := k.secondaryMajor(old)
		had = stands && is && was == major
		if stands && !had {
			ki.elementTrees.Delete(&k.secondaryTree, was, e.Name)
		}
	}
	if is && !had {
		ki.elementTrees.Put(&k.secondaryTree, &Element{OrderKey: major, Name: e.Name})
	}
}

// dropElement removes an element from the trees.
func (ki *keyIndex) dropElement(k *collectionHeader, e *Element) {
	ki.dropSecondary(k, e)
	ki.elementTrees.Delete(&k.elementTree, e.OrderKey, e.Name)
}

// dropSecondary is the part of dropElement that updates the secondary tree.
func (ki *keyIndex) dropSecondary(k *collectionHeader, e *Element) {
	if major, is := k.secondaryMajor(e); is {
		ki.elementTrees.Delete(&k.secondaryTree, major, e.Name)
	}
}

// countVolatile updates the number of elements with a deadline.
func (h *collectionHeader) countVolatile(old, e *Element) {
	if old != nil && old.DeadlineMillis != 0 {
		h.expiringElementCount--
	}
	if e != nil && e.DeadlineMillis != 0 {
		h.expiringElementCount++
	}
}

// supersedeElement records that the change at to superseded an element's version, or its absence.
func (ki *keyIndex) supersedeElement(handle uint32, k *collectionHeader, old *Element, to Revision, deletes bool) {
	if old == nil {
		ki.supersedeElementAt(handle, k, Revision{}, 0, to, deletes)
	} else {
		ki.countColdElement(handle, old, -1)
		ki.supersedeElementAt(handle, k, Revision{old.RevMain, old.RevSub}, len(old.Name)+old.Len(), to, deletes)
	}
}

// supersedeElementAt is supersedeElement for a version written at from, whose name and value total
// size bytes. A zero from means that the element was absent.
func (ki *keyIndex) supersedeElementAt(handle uint32, k *collectionHeader, from Revision, size int, to Revision, deletes bool) {
	flags := uint8(oldIsElement)
	if deletes {
		flags |= oldRemoved
	}
	if from.IsZero() {
		flags |= oldAbsent
	}
	ki.addOldElement(uint32(ki.oldVersionArena.Alloc(int(unsafe.Sizeof(oldElementVersion{})))), handle, k, flags, from, recordOverhead+size,
		to)
}

// addOldElement links a new slot into a collection's history, as its newest old version.
func (ki *keyIndex) addOldElement(made, handle uint32, k *collectionHeader, flags uint8, from Revision, size int, to Revision) {
	p := ki.oldElement(made)
	*p = oldElementVersion{}
	p.changeNumber = k.changeCount
	p.ownerKeyCell = handle
	p.olderVersion = k.newestOldElement
	p.flags = flags
	p.packedDiskSize = packSize(size)
	p.fromRevMain = from.Main
	p.fromRevSub = from.Sub
	p.toRevMain = to.Main
	p.toRevSub = to.Sub
	if k.newestOldElement != 0 {
		ki.setJump(&p.oldVersion, ki.oldVersion(k.newestOldElement))
	}
	k.newestOldElement = made
	ki.oldVersions.push(made)
	ki.historyDiskBytes += unpackSize(p.packedDiskSize)
}

// oldElementVersion is an old version of an element: to is the change that superseded it, and owner
// is its collection.
type oldElementVersion struct {
	oldVersion
	changeNumber    uint64 // the value of collection.changeCount at that change
	keyCellAtChange uint32 // the key that owned the collection then; 0 if startup found the change below the compacted revision
}

func (m *indexMemory) oldElement(ref uint32) *oldElementVersion {
	return (*oldElementVersion)(m.oldVersionArena.Pointer(slab.SlotRef(ref)))
}

// older returns the old version before p, or 0 if it has been compacted. p must have been
// superseded above the compacted revision. Below that, startup may have found only some of the
// changes (see chunks.go), so the version before p may be gone.
func (h *collectionHeader) older(p *oldElementVersion) uint32 {
	if p.changeNumber-1 > h.compactedChangeCount {
		return p.olderVersion
	}
	return 0
}

// rebase records that the old version of the change at to has been freed. It returns a row that is
// no longer needed, if there is one: the deletion that was the previous base.
//
// The row of the newest such change stays, even if it is a deletion, because startup may find no
// other row with the key's mod revision and version.
func (h *collectionHeader) rebase(to Revision, seq uint64, deletes bool) (row Revision) {
	if h.base().Compare(to) > 0 { // startup has made a newer change the base
		if deletes {
			return to
		}
		return Revision{}
	}
	if h.flags&collBaseIsDeletion != 0 {
		row = h.base()
	}
	h.compactedRevMain = to.Main
	h.compactedRevSub = to.Sub
	h.compactedChangeCount = seq
	h.flags &^= collBaseIsDeletion
	if deletes {
		h.flags |= collBaseIsDeletion
	}
	return row
}

// freeOldElement frees an old version of an element, and its rows, once compaction has reached it.
func (b *Batch) freeOldElement(ref uint32) {
	s := b.store
	p := s.oldElement(ref)
	k := s.collection(p.ownerKeyCell)
	if p.flags&oldAbsent == 0 {
		b.remove('r', p.from())
	}
	if row := k.rebase(Revision{p.toRevMain, p.toRevSub}, p.changeNumber, p.flags&oldRemoved != 0); !row.IsZero() {
		b.remove('r', row)
	}
	if k.newestOldElement == ref {
		k.newestOldElement = 0
	}
	if p.flags&oldIsTrim != 0 {
		b.freeTrimmed(ref)
	}
	s.keyIndex.freeOldVersion(ref)
}

// markUnreachable queues a collection that no view can reach any more, for compaction to free.
func (ki *keyIndex) markUnreachable(handle uint32) {
	ki.unreachableColls.push(handle)
	k := ki.collection(handle)
	ki.unreachableElements += ki.elementTrees.Len(k.elementTree) + ki.elementTrees.Len(k.secondaryTree)
	ki.unreachableBytes += ki.collectionBytes(handle)
}

// emptyCollections removes at most max elements from the unreachable collections. Each emptied
// collection counts as one more.
func (b *Batch) emptyCollections(max int) (done int) {
	for done < max && b.store.unreachableColls.len > 0 {
		done += b.emptyCollection(max - done)
	}
	return done
}

// emptyCollection removes at most max elements from the oldest unreachable collection, and the
// collection itself after its last element.
func (b *Batch) emptyCollection(max int) (done int) {
	s := b.store
	handle := s.unreachableColls.at(0)
	k := s.collection(handle)
	s.unreachableBytes -= s.collectionBytes(handle)
	done = s.elementTrees.TakeFirst(&k.elementTree, max, b.elementRemover(handle))
	done += s.elementTrees.TakeFirst(&k.secondaryTree, max-done, b.streamMetaRemover(k))
	s.unreachableElements -= done
	if done < max {
		if k.flags&collBaseIsDeletion != 0 {
			b.remove('r', k.base())
		}
		s.elementTrees.Release(&k.elementTree)
		s.elementTrees.Release(&k.secondaryTree)
		s.freeCollection(handle)
		s.unreachableColls.pop()
		return done + 1
	}
	s.unreachableBytes += s.collectionBytes(handle)
	return done
}

// elementRemover returns a function that removes the record of an element that compaction frees.
func (b *Batch) elementRemover(handle uint32) func(e *Element) {
	return func(e *Element) {
		b.store.countColdElement(handle, e, -1)
		b.remove('r', Revision{e.RevMain, e.RevSub})
	}
}

// deletedCollection is a collection whose key was deleted at deletedAtRev. Its elements are history
// until compaction passes deletedAtRev.
type deletedCollection struct {
	deletedAtRev       Revision
	cumulativeElements uint64 // running total over all collections ever deleted, including this one
	cumulativeBytes    int64  // running total of their memory
}

// noteCollectionDeleted counts the elements of a collection that only historical views can reach
// from now on.
func (ki *keyIndex) noteCollectionDeleted(handle uint32, rev Revision) {
	ki.deletedElements += uint64(ki.elementCount(ki.collection(handle)))
	ki.deletedCollBytes += ki.collectionBytes(handle)
	ki.deletedColls.push(deletedCollection{rev, ki.deletedElements, ki.deletedCollBytes})
}

func (ki *keyIndex) undoCollectionDeleted() {
	ki.deletedColls.popBack()
	ki.deletedElements, ki.deletedCollBytes = ki.deletedElementsFreed, ki.deletedCollBytesFreed
	if n := ki.deletedColls.len; n > 0 {
		last := ki.deletedColls.at(n - 1)
		ki.deletedElements, ki.deletedCollBytes = last.cumulativeElements, last.cumulativeBytes
	}
}

// deletedElementsUpTo returns how many elements of deleted collections a compaction to the end of
// main could free.
func (ki *keyIndex) deletedElementsUpTo(main uint64) int {
	n := ki.deletedColls.before(func(e deletedCollection) bool { return e.deletedAtRev.Main > main })
	if n == 0 {
		return 0
	}
	return int(ki.deletedColls.at(n-1).cumulativeElements - ki.deletedElementsFreed)
}

// deletedElementsAfter returns how many elements of deleted collections would remain after
// compaction to rev.
func (ki *keyIndex) deletedElementsAfter(rev uint64) int {
	gone := ki.deletedElementsFreed
	if n := ki.deletedColls.before(func(e deletedCollection) bool { return e.deletedAtRev.Main > rev }); n > 0 {
		gone = ki.deletedColls.at(n - 1).cumulativeElements
	}
	return int(ki.deletedElements - gone)
}
