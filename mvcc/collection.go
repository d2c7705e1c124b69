package mvcc

import (
	"encoding/binary"
	"unsafe"

	"github.com/redoubt-db/redoubt/mvcc/internal/ranked"
	"github.com/redoubt-db/redoubt/mvcc/internal/slab"
)

// Element is one element of a collection. What its fields mean depends on the type of the key:
//
//	Hash    Name is the field; Major is a hash of Name
//	Set     Name is the member; Major as above
//	ZSet    Name is the member, Value its score as the 8 bytes of ScoreBytes; Major as above
//	List    Major and then Name are its place (see keyspace); Value is the item
//	Stream  Major is the milliseconds of the id, Name its sequence number; Value is the entry. What a stream
//	        has beside its entries are elements too, in a tree of their own: see side.go
//
// Main and Sub are the revision that wrote it. Byte strings alias the store. They are valid until the next change of the collection, and only
// while the lock (or the Tx) is held.
type Element = ranked.Entry

// A collection has the live elements of one generation of a key, in a slab. The key's cell holds the collection's handle where a string has
// its value, so RENAME, MOVE and DEL touch the cell alone. Elements that are not live any more are kept as pasts, in a list that begins at the
// collection, newest first. Each past says when an element changed, and where its earlier version is. So the state at a revision R is
//
//	the live elements written at or before R, and of the pasts with from <= R < to the elements at from
//
// and reading it costs as much as there were changes since R. (Versions in each element would make that cheaper, but every element larger.)
type collection struct {
	idMain   uint64 // the revision that created the collection, which is its name on disk
	modMain  uint64 // the newest change of an element; the id if there was none
	baseMain uint64 // the newest change whose past is gone; zero if there was none
	idSub    uint32
	modSub   uint32
	baseSub  uint32
	past     uint32 // the newest past of an element; 0 when none is kept
	changes  uint64 // number of changes of elements so far; it is part of the key's version
	freed    uint64 // the number, as changes counts, of the newest change whose past is gone
	root     ranked.Root
	scores   ranked.Root // for a zset its members by score; for a stream its side; for others the elements with a deadline, by deadline
	volatile uint32      // elements with a deadline
	typ      uint8
	flags    uint8
}

const collectionSize = int(unsafe.Sizeof(collection{}))

const (
	collUsed    = 1 << iota // the slot holds a collection
	collBound               // during replay: a key names the collection
	collBase                // the row of base is a deletion, and stays until a newer change becomes base
	collCold                // values of elements may be on disk only
	collCut                 // elements were cut off
	collLent                // on a fork: its elements are still those of the real store
	collUnnamed             // on a fork: a sorted set has only its tree by score

	collPartial = collLent | collUnnamed
)

func (h *heap) collection(handle uint32) *collection {
	return (*collection)(h.colls.Pointer(slab.Ref(handle)))
}

// newCollection makes an empty collection, which is created by the revision.
func (h *heap) newCollection(t Type, id Revision) uint32 {
	handle := uint32(h.colls.Alloc(collectionSize))
	*h.collection(handle) = collection{
		idMain: id.Main, idSub: id.Sub, modMain: id.Main, modSub: id.Sub, typ: uint8(t), flags: collUsed,
		root: ranked.Make(layout(t)), scores: ranked.Make(secondLayout(t)),
	}
	return handle
}

// freeCollection forgets a collection that has no elements left.
func (h *heap) freeCollection(handle uint32) {
	h.collection(handle).flags = 0
	h.colls.Free(slab.Ref(handle))
}

func layout(t Type) ranked.Layout {
	if t == List || t == Stream {
		return ranked.Placed
	}
	return ranked.Hashed
}

// secondLayout returns the layout of the tree beside the root.
func secondLayout(t Type) ranked.Layout {
	if t == Stream {
		return ranked.Placed
	}
	return ranked.Scored
}

// HasElements reports whether keys of the type are collections.
func (t Type) HasElements() bool { return t > String && t <= Stream }

func (c *cell) collection() bool { return Type(c.typ).HasElements() && c.live() }

// handle returns the handle of the cell's collection. The cell must have one.
func (c *cell) handle() uint32 { return uint32(c.value) }

func (k *collection) id() Revision   { return Revision{k.idMain, k.idSub} }
func (k *collection) mod() Revision  { return Revision{k.modMain, k.modSub} }
func (k *collection) base() Revision { return Revision{k.baseMain, k.baseSub} }

// second returns the place of an element in the tree beside the root; false if it has none there.
func (k *collection) second(e *Element) (major uint64, ok bool) {
	if Type(k.typ) == ZSet {
		return binary.BigEndian.Uint64(e.Value), true
	}
	return uint64(e.Deadline), e.Deadline != 0
}

// putElement puts an element into the trees. If had is true, it replaces old.
func (x *index) putElement(k *collection, e, old *Element, had bool) {
	x.putSecond(k, e, old, had)
	x.forest.Put(&k.root, e)
}

// putSecond is the part of putElement for the tree beside the root.
func (x *index) putSecond(k *collection, e, old *Element, had bool) {
	major, is := k.second(e)
	if had {
		was, stands := k.second(old)
		had = stands && is && was == major
		if stands && !had {
			x.forest.Delete(&k.scores, was, e.Name)
		}
	}
	if is && !had {
		x.forest.Put(&k.scores, &Element{Major: major, Name: e.Name})
	}
}

// dropElement removes an element from the trees.
func (x *index) dropElement(k *collection, e *Element) {
	x.dropSecond(k, e)
	x.forest.Delete(&k.root, e.Major, e.Name)
}

// dropSecond is the part of dropElement for the tree beside the root.
func (x *index) dropSecond(k *collection, e *Element) {
	if major, is := k.second(e); is {
		x.forest.Delete(&k.scores, major, e.Name)
	}
}

// count updates the number of elements with a deadline.
func (k *collection) count(old, e *Element) {
	if old != nil && old.Deadline != 0 {
		k.volatile--
	}
	if e != nil && e.Deadline != 0 {
		k.volatile++
	}
}

// endElement notes that the change at to ended an element's version, or its absence.
func (x *index) endElement(handle uint32, k *collection, old *Element, to Revision, deletes bool) {
	if old == nil {
		x.endVersion(handle, k, Revision{}, 0, to, deletes)
	} else {
		x.endVersion(handle, k, Revision{old.Main, old.Sub}, len(old.Name)+old.Len(), to, deletes)
	}
}

// endVersion is endElement for a version written at from, whose name and value have size bytes. A zero from stands for absence.
func (x *index) endVersion(handle uint32, k *collection, from Revision, size int, to Revision, deletes bool) {
	flags := uint8(pastElement)
	if deletes {
		flags |= pastEnds
	}
	if from.IsZero() {
		flags |= pastAbsent
	}
	x.addElementPast(uint32(x.pastSlab.Alloc(int(unsafe.Sizeof(elementPast{})))), handle, k, flags, from, recordOverhead+size, to)
}

// addElementPast links a new slot into a collection's pasts, as the newest one.
func (x *index) addElementPast(made, handle uint32, k *collection, flags uint8, from Revision, size int, to Revision) {
	p := x.elementPast(made)
	*p = elementPast{}
	p.seq, p.owner, p.next, p.flags, p.size = k.changes, handle, k.past, flags, packSize(size)
	p.fromMain, p.fromSub, p.toMain, p.toSub = from.Main, from.Sub, to.Main, to.Sub
	if k.past != 0 {
		x.hook(&p.past, x.past(k.past))
	}
	k.past = made
	x.pasts.push(made)
	x.pastBytes += unpackSize(p.size)
}

// elementPast is the past of an element: to is the change that ended it, and owner is its collection.
type elementPast struct {
	past
	seq  uint64 // the number of that change, as collection.changes counts
	cell uint32 // the key that had the collection then; 0 if a start found the change below the compacted revision
}

func (h *heap) elementPast(ref uint32) *elementPast {
	return (*elementPast)(h.pastSlab.Pointer(slab.Ref(ref)))
}

// older returns the past before p, or 0 if compaction took it. p must have ended above the compacted revision. Below that, a start may have
// found only some of the changes (see chunks.go), so the past before p may be gone.
func (k *collection) older(p *elementPast) uint32 {
	if p.seq-1 > k.freed {
		return p.next
	}
	return 0
}

// rebase notes that the past of the change at to is gone. It returns a row that is no longer needed, if there is one: the deletion that was
// the base before.
//
// The row of the newest such change stays, even if it is a deletion. A start may find no other row that tells the key's mod revision and
// version.
func (k *collection) rebase(to Revision, seq uint64, deletes bool) (row Revision) {
	if k.base().Compare(to) > 0 { // a start has made a newer change the base
		if deletes {
			return to
		}
		return Revision{}
	}
	if k.flags&collBase != 0 {
		row = k.base()
	}
	k.baseMain, k.baseSub, k.freed = to.Main, to.Sub, seq
	k.flags &^= collBase
	if deletes {
		k.flags |= collBase
	}
	return row
}

// freeElementPast frees the past of an element, and its rows, once compaction has reached it.
func (b *Batch) freeElementPast(ref uint32) {
	s := b.s
	p := s.elementPast(ref)
	k := s.collection(p.owner)
	if p.flags&pastAbsent == 0 {
		b.remove('r', p.from())
	}
	if row := k.rebase(Revision{p.toMain, p.toSub}, p.seq, p.flags&pastEnds != 0); !row.IsZero() {
		b.remove('r', row)
	}
	if k.past == ref {
		k.past = 0
	}
	if p.flags&pastCut != 0 {
		b.freeCut(ref)
	}
	s.index.freePast(ref)
}

// letGo hands a collection that no view reaches any more to compaction.
func (x *index) letGo(handle uint32) {
	x.unreachable.push(handle)
	k := x.collection(handle)
	x.unreachableElements += x.forest.Len(k.root) + x.forest.Len(k.scores)
	x.unreachableBytes += x.collectionBytes(handle)
}

// emptyCollections removes at most max elements of the collections that letGo handed over. Each emptied collection counts as one more.
func (b *Batch) emptyCollections(max int) (done int) {
	for done < max && b.s.unreachable.len > 0 {
		done += b.emptyCollection(max - done)
	}
	return done
}

// emptyCollection removes at most max elements of the collection that was handed over first, and the collection itself after its last element.
func (b *Batch) emptyCollection(max int) (done int) {
	s := b.s
	handle := s.unreachable.at(0)
	k := s.collection(handle)
	s.unreachableBytes -= s.collectionBytes(handle)
	done = s.forest.TakeFirst(&k.root, max, func(e *Element) { b.remove('r', Revision{e.Main, e.Sub}) })
	done += s.forest.TakeFirst(&k.scores, max-done, b.sideRemover(k))
	s.unreachableElements -= done
	if done < max {
		if k.flags&collBase != 0 {
			b.remove('r', k.base())
		}
		s.forest.Release(&k.root)
		s.forest.Release(&k.scores)
		s.freeCollection(handle)
		s.unreachable.pop()
		return done + 1
	}
	s.unreachableBytes += s.collectionBytes(handle)
	return done
}

// ended is a collection whose key was deleted at rev. Its elements are history until compaction passes rev.
type ended struct {
	rev      Revision
	elements uint64 // of all collections that ever ended, including this one
	bytes    int64  // the memory that they took
}

// endCollection counts the elements of a collection that only views of the past can reach from now on.
func (x *index) endCollection(handle uint32, rev Revision) {
	x.endedElements += uint64(x.elementCount(x.collection(handle)))
	x.endedBytes += x.collectionBytes(handle)
	x.ends.push(ended{rev, x.endedElements, x.endedBytes})
}

func (x *index) unendCollection() {
	x.ends.popBack()
	x.endedElements, x.endedBytes = x.endedGone, x.endedFreed
	if n := x.ends.len; n > 0 {
		last := x.ends.at(n - 1)
		x.endedElements, x.endedBytes = last.elements, last.bytes
	}
}

// endedUpTo returns how many elements compaction to the end of main could free, of collections that have ended.
func (x *index) endedUpTo(main uint64) int {
	n := x.ends.before(func(e ended) bool { return e.rev.Main > main })
	if n == 0 {
		return 0
	}
	return int(x.ends.at(n-1).elements - x.endedGone)
}

// endedAfter returns how many elements of ended collections would stay after compaction to rev.
func (x *index) endedAfter(rev uint64) int {
	gone := x.endedGone
	if n := x.ends.before(func(e ended) bool { return e.rev.Main > rev }); n > 0 {
		gone = x.ends.at(n - 1).elements
	}
	return int(x.endedElements - gone)
}
