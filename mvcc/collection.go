package mvcc

import (
	"encoding/binary"
	"math"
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
// Walks over a small collection leave out the hash: see Collection.NameHash.
//
// Main and Sub are the revision that wrote it. Byte strings alias the store. They are valid until
// the next change of the collection, and only while the lock (or the Tx) is held.
type Element = ranked.Entry

// A collectionHeader holds the live elements of one generation of a key, in a slab. The key's cell
// holds the collection's handle where a string has its value, so RENAME, MOVE and DEL touch only
// the cell. Elements that are no longer live are retained as old versions, in a list that starts at
// its collectionHistory, newest first. Each old version records when an element changed, and where
// its previous version is stored. So the state at revision R is
//
//	the live elements written at or before R, plus the element at from for each old version with from <= R < to
//
// and the cost of reading it is proportional to the number of changes since R. (Storing versions in
// each element would make that cheaper, but every element larger.)
type collectionHeader struct {
	// The mod revision is the newest change of an element, or the id if there was none. In the
	// lineage, create is the id, which names the collection on disk, and version is the number of
	// changes of elements so far.
	packedRevisions

	historyHandle uint32 // of its collectionHistory; 0 if no old version is retained
	elementTree   ranked.Root
	secondaryTree ranked.Root // a stream's metadata; for a zset see byScore; otherwise the elements with a deadline, by deadline
	keyType       uint8
	flags         uint8
}

// collectionChange identifies one change of a collection's elements, as its record does.
type collectionChange struct {
	rev          Revision
	collectionID Revision
	number       uint64 // how many changes there have been, including this one; it is part of the key's version
	keyType      Type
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
	collWideLineage                // its lineage has a slot of its own

	collPartial = collBorrowed | collScoresOnly
)

func (m *indexMemory) collection(handle uint32) *collectionHeader {
	return (*collectionHeader)(m.collectionArena.Pointer(slab.SlotRef(handle)))
}

// newCollection makes an empty collection whose id is the revision that creates it.
func (m *indexMemory) newCollection(t Type, id Revision) uint32 {
	handle := uint32(m.collectionArena.Alloc(collectionSize))
	k := m.collection(handle)
	*k = collectionHeader{
		keyType: uint8(t), flags: collUsed, elementTree: emptyTree(t), secondaryTree: ranked.Make(secondaryLayout(t)),
	}
	m.setNewestChange(k, &collectionChange{rev: id, collectionID: id})
	return handle
}

// freeCollection frees a collection that has no elements left.
func (m *indexMemory) freeCollection(handle uint32) {
	m.addColdBytes(handle, -m.coldBytes.bytesByCollection[handle])
	k := m.collection(handle)
	m.dropMetaCounts(k)
	m.dropHistory(k)
	if k.flags&collWideLineage != 0 {
		m.freeWideLineage(&k.packedRevisions)
	}
	k.flags = 0
	m.collectionArena.Free(slab.SlotRef(handle))
}

func layout(t Type) ranked.EntryLayout {
	if t.IsPositional() {
		return ranked.Positional
	}
	return ranked.Hashed
}

// emptyTree returns the primary tree of a new collection.
func emptyTree(t Type) ranked.Root {
	switch t {
	case Set:
		return ranked.MakeSmall(ranked.SmallNames)
	case Hash:
		return ranked.MakeSmall(ranked.SmallPairs)
	case ZSet:
		return ranked.MakeSmall(ranked.SmallScores)
	case List:
		return ranked.MakeSmall(ranked.SmallItems)
	}
	return ranked.Make(layout(t))
}

// secondaryLayout returns the layout of the secondary tree.
func secondaryLayout(t Type) ranked.EntryLayout {
	if t.HasMeta() {
		return ranked.Positional
	}
	return ranked.Scored
}

func (c *keyCell) collection() bool { return c.keyType().HasElements() && c.live() }

func (h *collectionHeader) mod() Revision { return h.unpackMod(h.flags&collWideLineage != 0) }

func (m *indexMemory) collectionLineage(k *collectionHeader) lineage {
	return m.unpackLineage(&k.packedRevisions, k.flags&collWideLineage != 0)
}

func (m *indexMemory) collectionID(k *collectionHeader) Revision {
	return m.collectionLineage(k).create
}
func (m *indexMemory) changeCount(k *collectionHeader) uint64 { return m.collectionLineage(k).version }

// nextChange returns the change that follows a collection's newest one, at rev.
func (m *indexMemory) nextChange(k *collectionHeader, rev Revision) collectionChange {
	l := m.collectionLineage(k)
	return collectionChange{rev: rev, collectionID: l.create, number: l.version + 1, keyType: Type(k.keyType)}
}

// setNewestChange sets a collection's mod revision and its number of changes.
func (m *indexMemory) setNewestChange(k *collectionHeader, change *collectionChange) {
	wasWide := k.flags&collWideLineage != 0
	if m.packRevisions(&k.packedRevisions, wasWide, change.rev, lineage{change.collectionID, change.number}) != wasWide {
		k.flags ^= collWideLineage
	}
}

// byScore returns the members of a sorted set by score, for reading. A small one has no secondary
// tree, since its only leaf has both orders.
func (h *collectionHeader) byScore() ranked.Root {
	if h.elementTree.HasByScore() {
		return h.elementTree.ByScore()
	}
	return h.secondaryTree
}

// addScoreTree is called after elements were put. If a sorted set has stopped being small, it
// builds the secondary tree. wasSmall is HasByScore before the change.
func (ki *keyIndex) addScoreTree(k *collectionHeader, wasSmall bool) {
	if !wasSmall || k.elementTree.HasByScore() {
		return
	}
	ki.elementTrees.Ascend(k.elementTree, 0, func(e *Element) bool {
		ki.scoreEntries.Add(&Element{OrderKey: binary.BigEndian.Uint64(e.Value), Name: e.Name})
		return true
	})
	ki.elementTrees.PutAll(&k.secondaryTree, &ki.scoreEntries, nil)
	ki.scoreEntries.Reset()
}

// secondaryMajor returns an element's Major in the secondary tree, or false if the element does not
// belong there.
func (h *collectionHeader) secondaryMajor(e *Element) (major uint64, ok bool) {
	if Type(h.keyType).HasScores() {
		return binary.BigEndian.Uint64(e.Value), !h.elementTree.HasByScore()
	}
	return uint64(e.DeadlineMillis), e.DeadlineMillis != 0
}

// putElement puts an element into the trees. If had is true, it replaces old.
func (ki *keyIndex) putElement(k *collectionHeader, e, old *Element, had bool) {
	wasSmall := k.elementTree.HasByScore()
	ki.putSecondary(k, e, old, had)
	ki.elementTrees.Put(&k.elementTree, e)
	ki.addScoreTree(k, wasSmall)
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

// expiringCount returns the number of elements with a deadline.
func expiringCount(f *ranked.Forest, k *collectionHeader) int {
	if !Type(k.keyType).HasElementDeadlines() {
		return 0
	}
	return f.Len(k.secondaryTree)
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
	if steps := s.beforeEmptyingCollection(handle, max); steps > 0 {
		return steps
	}
	k := s.collection(handle)
	s.unreachableBytes -= s.collectionBytes(handle)
	if s.compactsByCost && k.elementTree.IsSmall() {
		done = min(b.emptySmallCollection(handle), max-1)
	} else {
		done = s.elementTrees.TakeFirst(&k.elementTree, max, b.elementRemover(handle))
		done += s.elementTrees.TakeFirst(&k.secondaryTree, max-done, b.streamMetaRemover(k))
		s.unreachableElements -= done
	}
	if done < max {
		if k.flags&collBaseIsDeletion != 0 {
			base, _ := s.base(k)
			b.remove('r', base)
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

// adjacentRecordsPerItem is how many records of one main revision cost as much to free as one
// record elsewhere. They share a chunk, so each only takes a mark.
const adjacentRecordsPerItem = 32

// emptySmallCollection removes all elements of a small collection, which has no secondary tree and
// no long values. It returns their cost in items, without that of the collection itself.
func (b *Batch) emptySmallCollection(handle uint32) (cost int) {
	s := b.store
	k := s.collection(handle)
	lastMain := k.modRevMain
	n := s.elementTrees.TakeFirst(&k.elementTree, math.MaxInt, func(e *Element) {
		if e.RevMain != lastMain {
			lastMain = e.RevMain
			cost++
		}
		b.remove('r', Revision{e.RevMain, e.RevSub})
	})
	s.unreachableElements -= n
	return cost + n/adjacentRecordsPerItem
}

// elementRemover returns a function that removes the record of an element that compaction frees.
func (b *Batch) elementRemover(handle uint32) func(e *Element) {
	return func(e *Element) {
		b.store.countColdElement(handle, e, -1)
		b.removeElementRecord(Revision{e.RevMain, e.RevSub})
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
