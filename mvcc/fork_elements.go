package mvcc

import (
	"encoding/binary"
	"iter"

	"github.com/redoubt-db/redoubt/mvcc/internal/ranked"
)

// A fork does as little as it can for a collection, since most of them only go to a draft:
//
//   - One of the real store is lent until it changes. Then its leaves are copied. A stream whose side changes keeps its entries lent.
//   - A sorted set that is made, or loses a large range, gets only its tree by score. The tree by name is built when a command needs it.

// forkCollection is what a fork knows about one of its collections.
type forkCollection struct {
	taken   bool       // it is of the real store,
	lent    Collection // where these are its elements
	ownSide bool       // its side is copied, even if it is lent

	edits   []Edit // nil once they are too many
	many    bool
	weight  int // of its changes, without those in side
	side    int // weight of the changes on the side of a stream that is taken
	removed int // elements that went one by one
}

// notes returns what the fork knows about a collection.
func (f *Fork) notes(handle uint32) *forkCollection {
	if handle != f.lastHandle {
		if f.colls[handle] == nil {
			f.colls[handle] = &forkCollection{}
		}
		f.last, f.lastHandle = f.colls[handle], handle
	}
	return f.last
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
	c := f.notes(handle)
	f.mayCopy(c.lent.Len(), c.lent.Bytes())
	f.copyTrees(k, &c.lent, c.ownSide)
	k.flags &^= collLent
}

// sideOf is elementsOf for a change of a stream's side.
func (x *index) sideOf(handle uint32) *collection {
	k := x.collection(handle)
	if k.flags&collLent == 0 {
		return k
	}
	if c := x.fork.notes(handle); !c.ownSide {
		side := c.lent.Side
		x.fork.mayCopy(side.Len(), side.f.Bytes(side.root))
		k.scores, c.ownSide = x.forest.CopyFrom(side.f, side.root), true
	}
	return k
}

// mayCopy ends the fork if it would copy much, and far more than its request changes.
func (f *Fork) mayCopy(elements int, bytes int64) {
	f.copied, f.copiedBytes = f.copied+elements, f.copiedBytes+bytes
	if f.copied > max(f.o.Changes*rewriteShare, rewriteFree) && f.copiedBytes > int64(f.o.Few)*copiedOfChange {
		panic(ErrNoFork)
	}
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
	c := f.notes(handle)
	all := c.lent
	if c.ownSide {
		all.Side = Tree{f: s.forest, root: k.scores}
	}
	return all
}

// count returns the number of elements of a collection that lacks a tree.
func (f *Fork) count(handle uint32, k *collection) int {
	if k.flags&collLent != 0 {
		return f.notes(handle).lent.Len()
	}
	return f.Store.forest.Len(k.scores)
}

// addNames builds the tree by name of a sorted set.
func (f *Fork) addNames(k *collection) {
	s := f.Store
	var score [8]byte
	s.forest.Ascend(k.scores, 0, func(e *Element) bool {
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
		scores = s.fork.notes(it.coll).lent.Scores
	}
	rank, stay := 0, ranked.Make(ranked.Scored)
	scores.Ascend(0, func(e *Element) bool {
		if from <= rank && rank < to {
			tx.takes(1, len(e.Name)+len(ScoreBytes(0)))
		} else {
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
	c, rev := f.notes(handle), f.Batch.tx.Revision()
	c.edits, c.many, c.weight = nil, true, c.weight+n
	k.changes, k.modMain, k.modSub = k.changes+uint64(n), rev.Main, rev.Sub
	f.Store.current += uint64(n)
}
