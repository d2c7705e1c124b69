package mvcc

import (
	"fmt"

	"github.com/redoubt-db/redoubt/mvcc/internal/ranked"
	"github.com/redoubt-db/redoubt/mvcc/internal/slab"
)

// Tree holds ordered elements: see package ranked for its methods. It is a small value that owns no
// resources, and is valid as long as the view that it came from.
type Tree struct {
	f    *ranked.Forest
	root ranked.Root
	pin  *pin // nil unless the collection is pinned: see View.Pin
}

// Len returns the number of elements.
func (t Tree) Len() int { return t.f.Len(t.root) }

// Find returns the element at a position.
func (t Tree) Find(major uint64, name []byte) (Element, bool) { return t.f.Find(t.root, major, name) }

// At returns the element of a rank, the first being 0.
func (t Tree) At(rank int) (Element, bool) { return t.f.At(t.root, rank) }

// Rank returns how many elements precede a position, and whether there is an element at that
// position.
func (t Tree) Rank(major uint64, name []byte) (int, bool) { return t.f.Rank(t.root, major, name) }

// Ascend calls fn with the elements from a rank on, until fn returns false. The element is the same
// object each time. fn must not change the collection.
func (t Tree) Ascend(rank int, fn func(*Element) bool) {
	if t.pin == nil {
		t.f.Ascend(t.root, rank, fn)
	} else {
		t.walkPinned(max(rank, 0), 1, fn)
	}
}

// Descend is Ascend in the opposite direction.
func (t Tree) Descend(rank int, fn func(*Element) bool) {
	if t.pin == nil {
		t.f.Descend(t.root, rank, fn)
	} else {
		t.walkPinned(min(rank, t.Len()-1), -1, fn)
	}
}

// Collection holds the elements of a key. Those of a List and a Stream are ordered by position.
// Those of a Hash, Set and ZSet are ordered by the hash of their names, which is also the order of
// SCAN, and is the same on every replica and after a restart.
type Collection struct {
	Tree
	Scores Tree // for a zset: members by score, then name. Major is ScoreMajor; of the other fields only Name is set
	Meta   Tree // for a stream: its metadata (see stream_meta.go)
	// for others: elements with a deadline, by deadline, then name. Major is the deadline; of the
	// other fields only Name is set
	Deadlines Tree
	Volatile  int // elements with a deadline
	ID        Revision
	s         *Store
}

// Lookup returns the element of a name in a Hash, Set or ZSet.
func (c Collection) Lookup(name []byte) (Element, bool) { return c.Find(c.s.hash.name(name), name) }

// Bytes estimates the memory that the elements take.
func (c Collection) Bytes() int64 {
	second := c.secondaryTree()
	return int64(slab.Size(collectionSize)) + c.f.Bytes(c.root) + second.f.Bytes(second.root)
}

// secondaryTree returns whichever of Scores, Meta and Deadlines the collection has.
func (c Collection) secondaryTree() Tree {
	switch {
	case c.Meta.f != nil:
		return c.Meta
	case c.Deadlines.f != nil:
		return c.Deadlines
	}
	return c.Scores
}

// Scan calls fn with about count elements of a Hash, Set or ZSet, from the cursor on, which is 0 at
// first. It returns the next cursor, or 0 at the end. Its guarantees are those of View.Scan.
func (c Collection) Scan(cursor uint64, count int, fn func(*Element)) (next uint64) {
	if cursor>>hashBits != 0 {
		return 0
	}
	rank, _ := c.Rank(cursor, nil)
	seen, last := 0, uint64(0)
	c.Ascend(rank, func(e *Element) bool {
		if seen >= max(count, 1) && e.Major != last {
			next = e.Major
			return false
		}
		seen, last = seen+1, e.Major
		fn(e)
		return true
	})
	return next
}

// Collection returns the elements of an item whose type has elements. The view must show the
// current state.
func (v View) Collection(it Item) Collection {
	c, err := v.HistoricalCollection(it)
	if err != nil {
		panic(fmt.Sprintf("mvcc: elements of key %q at %d, where %d is compacted: %v", it.Key, v.main, v.s.compacted, err))
	}
	return c
}

// HistoricalCollection is Collection for any view, including historical ones. It reads from disk
// whatever has changed since the view's revision. It returns the same errors as Pin.
func (v View) HistoricalCollection(it Item) (Collection, error) {
	if it.coll == 0 {
		panic(fmt.Sprintf("mvcc: key %q of type %d has no elements", it.Key, it.Type))
	}
	k := v.s.collection(it.coll)
	if k.flags&collPartial != 0 {
		return v.s.scratch.partial(it.coll, k), nil
	}
	if k.modMain <= v.main {
		return v.s.open(v.s.forest, k, k.root, k.secondary), nil
	}
	return v.s.rebuildCollection(it, v.main, nil)
}

// Collection is View.Collection for the current state.
func (tx *Tx) Collection(it Item) Collection { return tx.s.View().Collection(it) }

func (s *Store) open(f *ranked.Forest, k *collection, root, scores ranked.Root) Collection {
	c := Collection{Tree: Tree{f: f, root: root}, Volatile: int(k.volatile), ID: k.id(), s: s}
	switch second := (Tree{f: f, root: scores}); {
	case Type(k.typ).HasScores():
		c.Scores = second
	case Type(k.typ).HasMeta():
		c.Meta = second
	default:
		c.Deadlines = second
	}
	return c
}

// FirstDeadline returns the earliest deadline among the elements of the key with that handle. It
// returns 0 if no element has one, or if there is no such key.
func (s *Store) FirstDeadline(ref Ref) int64 {
	c := s.validCell(ref)
	if c == nil || !c.collection() {
		return 0
	}
	k := s.collection(c.handle())
	if k.volatile == 0 {
		return 0
	}
	first, _ := s.forest.At(k.secondary, 0)
	return int64(first.Major)
}

// LastDeadline returns the time at which an item's last element expires, or 0 if some element never
// does. It uses the current state, regardless of the view.
func (v View) LastDeadline(it Item) int64 {
	if it.coll == 0 {
		return 0
	}
	k := v.s.collection(it.coll)
	n := v.s.forest.Len(k.root)
	if n == 0 || int(k.volatile) != n {
		return 0
	}
	last, _ := v.s.forest.At(k.secondary, n-1)
	return int64(last.Major)
}

func newPrivateForest() *ranked.Forest {
	return ranked.New(slab.New(slab.Options{Narrow: true, Temporary: true}), slab.New(slab.Options{Temporary: true}))
}

// readElementRecord reads the record of an element, live or superseded, and reports whether the
// element is stream metadata.
func (s *Store) readElementRecord(key []byte, rev Revision) (e *Element, meta bool) {
	r, err := s.readRecord(rev)
	if err == nil && !r.putsElement() {
		err = errRecord
	}
	if err != nil {
		panic(fmt.Sprintf("mvcc: record %v of an element of key %q: %v", rev, key, err))
	}
	if layout(r.attr.Type) == ranked.Hashed {
		r.element.Major = s.hash.name(r.element.Name)
	}
	return &r.element, r.isStreamMeta()
}

// CollectionID returns the revision that created the collection of an item whose type has elements.
func (v View) CollectionID(it Item) Revision { return v.s.collection(it.coll).id() }

// changeAt returns the revision and number of the newest change of a collection's elements at or
// before the end of main. If there was none, it returns the revision that created the collection,
// and 0.
func (s *Store) changeAt(k *collection, main uint64) (rev Revision, seq uint64) {
	if k.modMain <= main {
		return k.mod(), k.changes
	}
	if ref := s.oldElementAt(k, main); ref != 0 {
		p := s.oldElement(ref)
		return Revision{p.toMain, p.toSub}, p.seq
	}
	if k.freed > 0 {
		return k.base(), k.freed
	}
	return k.id(), 0
}

// ElementsChangedAt reports whether elements of a collection changed at a main revision, which must
// not be below the compacted one.
func (v View) ElementsChangedAt(it Item, main uint64) bool {
	rev, changes := v.s.changeAt(v.s.collection(it.coll), main)
	return rev.Main == main && changes > 0
}

// ChangesBefore returns how many changes the elements of a collection had seen when its key got a
// version at rev. If rev is compacted and did not create the collection, that number is not known
// any more, and ChangesBefore returns the number at the compacted revision.
func (v View) ChangesBefore(it Item, rev Revision) uint64 {
	s, k := v.s, v.s.collection(it.coll)
	if k.id() == rev {
		return 0
	}
	if rev.Main <= s.compacted {
		_, n := s.changeAt(k, s.compacted)
		return n
	}
	if _, p := s.changesAround(k, rev); p != nil {
		return p.seq
	}
	return k.freed
}

// oldElementAt returns the newest old version that was superseded at or before the end of main,
// which must not be below the compacted revision.
func (s *Store) oldElementAt(k *collection, main uint64) uint32 {
	ref := k.history
	for ref != 0 {
		p := s.oldElement(ref)
		switch {
		case p.toMain <= main:
			return ref
		case p.jump != 0 && p.jumpTo > main:
			ref = p.jump
		default:
			ref = k.older(p)
		}
	}
	return 0
}

// asOf returns the item with its Mod and Version as the view sees them.
func (v View) asOf(it Item, handle uint32) Item {
	k := v.s.collection(handle)
	it.coll = handle
	mod, seq := v.s.changeAt(k, v.main)
	it.Version += seq
	if mod.Compare(it.Mod) > 0 {
		it.Mod = mod
	}
	return it
}
