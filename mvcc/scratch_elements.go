package mvcc

import (
	"bytes"
	"encoding/binary"
	"iter"

	"github.com/redoubt-db/redoubt/mvcc/internal/ranked"
)

// A scratch store does as little work as possible for a collection, since most of them only end up
// in a staged key:
//
//   - A collection of the real store is borrowed until it changes. Then its leaves are copied. If
//     only the metadata of a stream changes, its entries stay borrowed.
//   - A sorted set that is created, or loses a large range, gets only its tree by score. The tree
//     by name is built when a command needs it.

// scratchCollection is what a scratch store knows about a collection that it imported from the real
// store.
type scratchCollection struct {
	borrowed   *Collection // the original elements; nil if they were copied on import
	cell       uint32      // the cell for which it was imported
	metaCopied bool        // its stream metadata has been copied, even if the entries are borrowed

	rewritten  bool   // it has so many changes that the whole collection is written to the real store again
	edits      []Edit // its changes; nil if it is rewritten
	weight     int    // total weight of its changes, excluding stream metadata
	metaWeight int    // total weight of the changes to stream metadata
	removed    int    // elements that were removed one by one
}

// importCollection gives a cell a pinned collection of the real store. A hash whose fields have all
// expired is copied, since only a copy reveals that.
func (f *ScratchStore) importCollection(ref uint32, borrowed Collection, expired bool) {
	s := f.Store
	c := s.cell(ref)
	handle := s.newCollection(Type(c.typ), borrowed.ID)
	k, notes := s.collection(handle), &scratchCollection{cell: ref}
	c.value, f.colls[handle] = uint64(handle), notes
	if size := borrowed.Bytes(); expired || size <= scratchEagerCopyMax {
		defer borrowed.Release()
		f.recentBytes += int(size)
		f.copyTrees(k, &borrowed, false)
		return
	}
	pinned := borrowed
	k.flags |= collBorrowed
	notes.borrowed, f.pinned = &pinned, append(f.pinned, &pinned)
	if pinned.pin.rows != nil {
		f.pinnedCold = append(f.pinnedCold, &pinned)
	}
}

// dropCollection frees a collection that no key has any more.
func (f *ScratchStore) dropCollection(handle uint32) {
	s := f.Store
	k := s.collection(handle)
	s.forest.Release(&k.root)
	s.forest.Release(&k.secondary)
	s.freeCollection(handle)
	delete(f.colls, handle)
}

// record is recordElement and recordElementRemoval for a scratch store.
func (f *ScratchStore) record(handle uint32, k *collection, kind EditKind, meta bool, e *Element) {
	rev := f.Batch.tx.Revision()
	k.changes++
	k.modMain, k.modSub, e.Main, e.Sub = rev.Main, rev.Sub, rev.Main, rev.Sub
	c := f.colls[handle]
	if c == nil || c.rewritten {
		return
	}
	edit := Edit{kind, meta, e.Major, bytes.Clone(e.Name), bytes.Clone(e.Value), e.Deadline}
	if c.edits = append(c.edits, edit); meta {
		c.metaWeight += edit.Weight()
		return
	}
	if c.weight += edit.Weight(); kind == EditRemove {
		c.removed++
	}
	if c.weight > f.o.SmallWeightMax && f.isWorthRewriting(c, k) {
		c.rewritten, c.edits = true, nil
	}
}

// isWorthRewriting reports whether a collection has few elements for its changes. Consumers of the
// change feed see the entries of a rewritten stream again, so that takes more changes.
func (f *ScratchStore) isWorthRewriting(c *scratchCollection, k *collection) bool {
	n := f.Store.forest.Len(k.root)
	switch t := Type(k.typ); {
	case t.HasMeta():
		return c.removed > f.o.SmallWeightMax && n <= c.removed*rewriteRatio || c.weight > OutcomeWeightMax && n <= c.weight*9/8
	case t.IsPositional():
		return n <= max(c.weight*rewriteRatioList, rewriteAlwaysMax)
	}
	return n <= max(c.weight*rewriteRatio, rewriteAlwaysMax)
}

// trim is Tx.Trim for a scratch store.
func (f *ScratchStore) trim(handle uint32, k *collection, last bool, n int) {
	kind, off := EditTrimFirst, f.Store.splitOff(k, last, n)
	if last {
		kind = EditTrimLast
	}
	f.Store.forest.Discard(&off)
	f.record(handle, k, kind, false, &Element{Major: uint64(n)})
	f.Store.current++
}

// stageCollection returns a StagedKey with all elements of a collection.
func (f *ScratchStore) stageCollection(it *Item) StagedKey {
	s := f.Store
	k := s.collection(it.coll)
	if c := f.colls[it.coll]; c != nil && !c.rewritten && !f.o.CopyAll { // it was renamed
		if f.Batch.tx.Count(it) > max(c.weight*rewriteRatio, rewriteAlwaysMax) {
			panic(ErrCopyTooLarge)
		}
	}
	if k.flags&collBorrowed != 0 {
		f.complete(it.coll, k)
	}
	return StagedKey{Type: it.Type, c: s.open(s.forest, k, k.root, k.secondary)}
}

// elementsOf returns the collection of a handle, for a change or for a lookup that precedes one.
func (x *index) elementsOf(handle uint32) *collection {
	k := x.collection(handle)
	if k.flags&collPartial != 0 {
		x.scratch.complete(handle, k)
	}
	return k
}

// complete gives a collection both of its trees.
func (f *ScratchStore) complete(handle uint32, k *collection) {
	if k.flags&collBorrowed == 0 {
		f.addNames(k)
		return
	}
	c := f.colls[handle]
	f.checkCopySize(c.borrowed.Len(), c.borrowed.Bytes())
	f.copyTrees(k, c.borrowed, c.metaCopied)
	k.flags &^= collBorrowed
}

// metaOf is elementsOf for a change of stream metadata.
func (x *index) metaOf(handle uint32) *collection {
	k := x.collection(handle)
	if k.flags&collBorrowed == 0 {
		return k
	}
	if c := x.scratch.colls[handle]; !c.metaCopied {
		meta := c.borrowed.Meta
		x.scratch.checkCopySize(meta.Len(), meta.f.Bytes(meta.root))
		k.secondary, c.metaCopied = x.forest.CopyFrom(meta.f, meta.root), true
	}
	return k
}

// checkCopySize panics with ErrCopyTooLarge if the scratch store would copy a lot, and far more
// than its request changes.
func (f *ScratchStore) checkCopySize(elements int, size int64) {
	f.copiedElements, f.copiedBytes = f.copiedElements+elements, f.copiedBytes+size
	if !f.o.CopyAll && f.copiedElements > max(f.o.ExpectedChanges*rewriteRatio, rewriteAlwaysMax) &&
		f.copiedBytes > int64(f.o.SmallWeightMax)*copyBytesPerWeight {
		panic(ErrCopyTooLarge)
	}
	f.Batch.tx.allowance.NoteAllocation(int(size))
}

// copyTrees gives a collection the elements of another, with all values in memory.
func (f *ScratchStore) copyTrees(k *collection, from *Collection, hasSecond bool) {
	forest := f.Store.forest
	k.root, k.volatile = forest.CopyFrom(from.f, from.root), uint32(from.Volatile)
	if second := from.secondaryTree(); !hasSecond {
		k.secondary = forest.CopyFrom(second.f, second.root)
	}
	if from.pin == nil || from.pin.rows == nil {
		return
	}
	from.Ascend(0, func(e *Element) bool {
		if e.Cold != 0 {
			f.Batch.tx.allowance.NoteAllocation(e.Len())
			own := *e
			own.Value, own.Cold = orFallBack(from.Load(e)), 0
			forest.Put(&k.root, &own)
		}
		return true
	})
}

// partial returns the elements of a collection that lacks a tree, for reading.
func (f *ScratchStore) partial(handle uint32, k *collection) Collection {
	s := f.Store
	if k.flags&collBorrowed == 0 {
		f.addNames(k)
		return s.open(s.forest, k, k.root, k.secondary)
	}
	c := f.colls[handle]
	all := *c.borrowed
	if c.metaCopied {
		all.Meta = Tree{f: s.forest, root: k.secondary}
	}
	return all
}

// count returns the number of elements of a collection that lacks a tree.
func (f *ScratchStore) count(handle uint32, k *collection) int {
	if k.flags&collBorrowed != 0 {
		return f.colls[handle].borrowed.Len()
	}
	return f.Store.forest.Len(k.secondary)
}

// addNames builds the tree by name of a sorted set.
func (f *ScratchStore) addNames(k *collection) {
	s := f.Store
	var score [8]byte
	s.forest.Ascend(k.secondary, 0, func(e *Element) bool {
		f.Batch.tx.allowance.NoteAllocation(changeCost)
		binary.BigEndian.PutUint64(score[:], e.Major)
		s.forest.Put(&k.root, &Element{Major: s.hash.name(e.Name), Name: e.Name, Value: score[:], Main: k.modMain, Sub: k.modSub})
		return true
	})
	k.flags &^= collScoresOnly
}

// IsBulkChange reports whether the transaction runs on a scratch store, and this many changes of
// one collection would go to a staged key. The methods below require that.
func (tx *Tx) IsBulkChange(changes int) bool {
	return tx.s.scratch != nil && changes > tx.s.scratch.o.SmallWeightMax
}

// CopyElements gives an empty collection the elements of another of its type. They keep their
// revisions.
func (tx *Tx) CopyElements(from, to *Item) {
	f, c := tx.s.scratch, tx.Collection(*from)
	n, k := 0, tx.s.collection(to.coll)
	count := func(e *Element) bool {
		tx.charge(1, len(e.Name)+e.Len())
		n++
		return true
	}
	if c.Ascend(0, count); from.Type.HasMeta() {
		c.Meta.Ascend(0, count)
	}
	f.copyTrees(k, &c, false)
	f.changedMany(to.coll, k, n)
}

// FillScores gives an empty sorted set its members. They have ScoreMajor as Major, and come once
// each, in the order of Collection.Scores.
func (tx *Tx) FillScores(it *Item, members iter.Seq[*Element]) {
	s, k := tx.s, tx.s.collection(it.coll)
	for e := range members {
		tx.charge(1, len(e.Name)+len(ScoreBytes(0)))
		s.forest.Push(&k.secondary, true, e)
	}
	k.flags |= collScoresOnly
	s.scratch.changedMany(it.coll, k, s.forest.Len(k.secondary))
}

// RemoveRanks removes the members of a sorted set from one rank up to another, but not all of them.
// It does nothing and returns false if far more members would remain than be removed.
func (tx *Tx) RemoveRanks(it *Item, from, to int) bool {
	s, k := tx.s, tx.s.collection(it.coll)
	if n := to - from; tx.Count(it)-n > n*rewriteRatio {
		return false
	}
	scores := Tree{f: s.forest, root: k.secondary}
	if k.flags&collBorrowed != 0 {
		scores = s.scratch.colls[it.coll].borrowed.Scores
	}
	rank, stay := 0, ranked.Make(ranked.Scored)
	scores.Ascend(0, func(e *Element) bool {
		if from <= rank && rank < to {
			tx.charge(1, len(e.Name)+len(ScoreBytes(0)))
		} else {
			tx.allowance.NoteAllocation(changeCost + len(e.Name))
			s.forest.Push(&stay, true, e)
		}
		rank++
		return true
	})
	s.forest.Release(&k.root)
	s.forest.Release(&k.secondary)
	k.secondary, k.flags = stay, k.flags&^collBorrowed|collScoresOnly
	s.scratch.changedMany(it.coll, k, to-from)
	return true
}

// changedMany counts changes of a collection that are not recorded one by one.
func (f *ScratchStore) changedMany(handle uint32, k *collection, n int) {
	if c := f.colls[handle]; c != nil {
		c.rewritten, c.edits = true, nil
	}
	rev := f.Batch.tx.Revision()
	k.changes, k.modMain, k.modSub = k.changes+uint64(n), rev.Main, rev.Sub
	f.Store.current += uint64(n)
}
