package mvcc

import (
	"bytes"
	"encoding/binary"
	"iter"

	"github.com/redoubt-db/redoubt/mvcc/internal/ranked"
)

// A fork does as little as it can for a collection, since most of them only go to a draft:
//
//   - One of the real store is lent until it changes. Then its leaves are copied. A stream whose side changes keeps its entries lent.
//   - A sorted set that is made, or loses a large range, gets only its tree by score. The tree by name is built when a command needs it.

// forkCollection is what a fork knows about a collection that it has taken from the real store.
type forkCollection struct {
	lent    *Collection // has the elements as they were; nil if they were copied at once
	home    uint32      // the cell for which it was taken
	ownSide bool        // its side is copied, even if it is lent

	rewritten  bool   // it has so many changes that the real store gets all of it again
	edits      []Edit // its changes; nil if it is rewritten
	weight     int    // of its changes, without those on the side
	sideWeight int    // of the changes on the side of a stream
	removed    int    // elements that went one by one
}

// takeCollection gives a cell a held collection of the real store. One whose fields have all
// expired is copied, since only a copy shows that.
func (f *Fork) takeCollection(ref uint32, lent Collection, expired bool) {
	s := f.Store
	c := s.cell(ref)
	handle := s.newCollection(Type(c.typ), lent.ID)
	k, notes := s.collection(handle), &forkCollection{home: ref}
	c.value, f.colls[handle] = uint64(handle), notes
	if size := lent.Bytes(); expired || size <= forkCopiedAtOnce {
		defer lent.Release()
		f.recentBytes += int(size)
		f.copyTrees(k, &lent, false)
		return
	}
	held := lent
	k.flags |= collLent
	notes.lent, f.held = &held, append(f.held, &held)
	if held.hold.rows != nil {
		f.heldOnDisk = append(f.heldOnDisk, &held)
	}
}

// dropCollection frees a collection that no key has any more.
func (f *Fork) dropCollection(handle uint32) {
	s := f.Store
	k := s.collection(handle)
	s.forest.Release(&k.root)
	s.forest.Release(&k.scores)
	s.freeCollection(handle)
	delete(f.colls, handle)
}

// record is recordElement and recordElementGone on a fork.
func (f *Fork) record(handle uint32, k *collection, kind EditKind, side bool, e *Element) {
	rev := f.Batch.tx.Revision()
	k.changes++
	k.modMain, k.modSub, e.Main, e.Sub = rev.Main, rev.Sub, rev.Main, rev.Sub
	c := f.colls[handle]
	if c == nil || c.rewritten {
		return
	}
	edit := Edit{kind, side, e.Major, bytes.Clone(e.Name), bytes.Clone(e.Value), e.Deadline}
	if c.edits = append(c.edits, edit); side {
		c.sideWeight += edit.Weight()
		return
	}
	if c.weight += edit.Weight(); kind == EditRemove {
		c.removed++
	}
	if c.weight > f.o.Few && f.isWorthRewriting(c, k) {
		c.rewritten, c.edits = true, nil
	}
}

// isWorthRewriting reports whether a collection has few elements for its changes. Consumers of the
// change feed see the entries of a rewritten stream again, so that takes more changes.
func (f *Fork) isWorthRewriting(c *forkCollection, k *collection) bool {
	n := f.Store.forest.Len(k.root)
	switch Type(k.typ) {
	case Stream:
		return c.removed > f.o.Few && n <= c.removed*rewriteShare || c.weight > OutcomeWeightMax && n <= c.weight*9/8
	case List:
		return n <= max(c.weight*rewriteShareList, rewriteFree)
	}
	return n <= max(c.weight*rewriteShare, rewriteFree)
}

// cut is Tx.Cut on a fork.
func (f *Fork) cut(handle uint32, k *collection, last bool, n int) {
	kind, off := EditCutFirst, f.Store.cutOff(k, last, n)
	if last {
		kind = EditCutLast
	}
	f.Store.forest.Discard(&off)
	f.record(handle, k, kind, false, &Element{Major: uint64(n)})
	f.Store.current++
}

// collectionDraft returns all elements of a collection.
func (f *Fork) collectionDraft(it *Item) Draft {
	s := f.Store
	k := s.collection(it.coll)
	if c := f.colls[it.coll]; c != nil && !c.rewritten && !f.o.CopyAll { // it was renamed
		if f.Batch.tx.Count(it) > max(c.weight*rewriteShare, rewriteFree) {
			panic(ErrCopyTooLarge)
		}
	}
	if k.flags&collLent != 0 {
		f.complete(it.coll, k)
	}
	return Draft{Type: it.Type, c: s.open(s.forest, k, k.root, k.scores)}
}

// elementsOf returns the collection of a handle for a change, or for a look that prepares one.
func (x *index) elementsOf(handle uint32) *collection {
	k := x.collection(handle)
	if k.flags&collPartial != 0 {
		x.fork.complete(handle, k)
	}
	return k
}

// complete gives a collection both of its trees.
func (f *Fork) complete(handle uint32, k *collection) {
	if k.flags&collLent == 0 {
		f.addNames(k)
		return
	}
	c := f.colls[handle]
	f.mayCopy(c.lent.Len(), c.lent.Bytes())
	f.copyTrees(k, c.lent, c.ownSide)
	k.flags &^= collLent
}

// sideOf is elementsOf for a change of a stream's side.
func (x *index) sideOf(handle uint32) *collection {
	k := x.collection(handle)
	if k.flags&collLent == 0 {
		return k
	}
	if c := x.fork.colls[handle]; !c.ownSide {
		side := c.lent.Side
		x.fork.mayCopy(side.Len(), side.f.Bytes(side.root))
		k.scores, c.ownSide = x.forest.CopyFrom(side.f, side.root), true
	}
	return k
}

// mayCopy ends the fork if it would copy much, and far more than its request changes.
func (f *Fork) mayCopy(elements int, size int64) {
	f.copied, f.copiedBytes = f.copied+elements, f.copiedBytes+size
	if !f.o.CopyAll && f.copied > max(f.o.Changes*rewriteShare, rewriteFree) && f.copiedBytes > int64(f.o.Few)*copiedOfChange {
		panic(ErrCopyTooLarge)
	}
	f.Batch.tx.allowance.Allocates(int(size))
}

// copyTrees gives a collection the elements of another, with all values in memory.
func (f *Fork) copyTrees(k *collection, from *Collection, hasSecond bool) {
	forest := f.Store.forest
	k.root, k.volatile = forest.CopyFrom(from.f, from.root), uint32(from.Volatile)
	if second := from.second(); !hasSecond {
		k.scores = forest.CopyFrom(second.f, second.root)
	}
	if from.hold == nil || from.hold.rows == nil {
		return
	}
	from.Ascend(0, func(e *Element) bool {
		if e.Cold != 0 {
			f.Batch.tx.allowance.Allocates(e.Len())
			own := *e
			own.Value, own.Cold = orNoFork(from.Load(e)), 0
			forest.Put(&k.root, &own)
		}
		return true
	})
}

// partial returns the elements of a collection that lacks a tree, for reading.
func (f *Fork) partial(handle uint32, k *collection) Collection {
	s := f.Store
	if k.flags&collLent == 0 {
		f.addNames(k)
		return s.open(s.forest, k, k.root, k.scores)
	}
	c := f.colls[handle]
	all := *c.lent
	if c.ownSide {
		all.Side = Tree{f: s.forest, root: k.scores}
	}
	return all
}

// count returns the number of elements of a collection that lacks a tree.
func (f *Fork) count(handle uint32, k *collection) int {
	if k.flags&collLent != 0 {
		return f.colls[handle].lent.Len()
	}
	return f.Store.forest.Len(k.scores)
}

// addNames builds the tree by name of a sorted set.
func (f *Fork) addNames(k *collection) {
	s := f.Store
	var score [8]byte
	s.forest.Ascend(k.scores, 0, func(e *Element) bool {
		f.Batch.tx.allowance.Allocates(changeCost)
		binary.BigEndian.PutUint64(score[:], e.Major)
		s.forest.Put(&k.root, &Element{Major: s.hash.name(e.Name), Name: e.Name, Value: score[:], Main: k.modMain, Sub: k.modSub})
		return true
	})
	k.flags &^= collUnnamed
}

// Many reports whether the transaction is on a fork, where so many changes of one collection go to a draft. The methods below need that.
func (tx *Tx) Many(changes int) bool { return tx.s.fork != nil && changes > tx.s.fork.o.Few }

// CopyElements gives an empty collection the elements of another of its type. They keep their revisions.
func (tx *Tx) CopyElements(from, to *Item) {
	f, c := tx.s.fork, tx.Collection(*from)
	n, k := 0, tx.s.collection(to.coll)
	count := func(e *Element) bool {
		tx.takes(1, len(e.Name)+e.Len())
		n++
		return true
	}
	if c.Ascend(0, count); from.Type == Stream {
		c.Side.Ascend(0, count)
	}
	f.copyTrees(k, &c, false)
	f.changedMany(to.coll, k, n)
}

// FillScores gives an empty sorted set its members. They have ScoreMajor as Major, and come once each, in the order of Collection.Scores.
func (tx *Tx) FillScores(it *Item, members iter.Seq[*Element]) {
	s, k := tx.s, tx.s.collection(it.coll)
	for e := range members {
		tx.takes(1, len(e.Name)+len(ScoreBytes(0)))
		s.forest.Push(&k.scores, true, e)
	}
	k.flags |= collUnnamed
	s.fork.changedMany(it.coll, k, s.forest.Len(k.scores))
}

// RemoveRanks removes the members of a sorted set from one rank up to another, but not all of them. It does nothing and returns false if far
// more would stay than go.
func (tx *Tx) RemoveRanks(it *Item, from, to int) bool {
	s, k := tx.s, tx.s.collection(it.coll)
	if n := to - from; tx.Count(it)-n > n*rewriteShare {
		return false
	}
	scores := Tree{f: s.forest, root: k.scores}
	if k.flags&collLent != 0 {
		scores = s.fork.colls[it.coll].lent.Scores
	}
	rank, stay := 0, ranked.Make(ranked.Scored)
	scores.Ascend(0, func(e *Element) bool {
		if from <= rank && rank < to {
			tx.takes(1, len(e.Name)+len(ScoreBytes(0)))
		} else {
			tx.allowance.Allocates(changeCost + len(e.Name))
			s.forest.Push(&stay, true, e)
		}
		rank++
		return true
	})
	s.forest.Release(&k.root)
	s.forest.Release(&k.scores)
	k.scores, k.flags = stay, k.flags&^collLent|collUnnamed
	s.fork.changedMany(it.coll, k, to-from)
	return true
}

// changedMany counts changes of a collection that are not noted one by one.
func (f *Fork) changedMany(handle uint32, k *collection, n int) {
	if c := f.colls[handle]; c != nil {
		c.rewritten, c.edits = true, nil
	}
	rev := f.Batch.tx.Revision()
	k.changes, k.modMain, k.modSub = k.changes+uint64(n), rev.Main, rev.Sub
	f.Store.current += uint64(n)
}
