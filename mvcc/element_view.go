package mvcc

import (
	"fmt"

	"github.com/redoubt-db/redoubt/mvcc/internal/ranked"
	"github.com/redoubt-db/redoubt/mvcc/internal/slab"
)

// ElementTree holds ordered elements: see package ranked for its methods. It is a small value that
// owns no resources, and is valid as long as the view that it came from.
type ElementTree struct {
	forest *ranked.Forest
	root   ranked.Root
	pin    *collectionPin // nil unless the collection is pinned: see View.Pin
}

// Len returns the number of elements.
func (t ElementTree) Len() int { return t.forest.Len(t.root) }

// Find returns the element at a position.
func (t ElementTree) Find(major uint64, name []byte) (Element, bool) {
	return t.forest.Find(t.root, major, name)
}

// At returns the element of a rank, the first being 0.
func (t ElementTree) At(rank int) (Element, bool) { return t.forest.At(t.root, rank) }

// Rank returns how many elements precede a position, and whether there is an element at that
// position.
func (t ElementTree) Rank(major uint64, name []byte) (int, bool) {
	return t.forest.Rank(t.root, major, name)
}

// Ascend calls fn with the elements from a rank on, until fn returns false. The element is the same
// object each time. fn must not change the collection.
func (t ElementTree) Ascend(rank int, fn func(*Element) bool) {
	if t.pin == nil {
		t.forest.Ascend(t.root, rank, fn)
	} else {
		t.walkPinned(max(rank, 0), 1, fn)
	}
}

// Descend is Ascend in the opposite direction.
func (t ElementTree) Descend(rank int, fn func(*Element) bool) {
	if t.pin == nil {
		t.forest.Descend(t.root, rank, fn)
	} else {
		t.walkPinned(min(rank, t.Len()-1), -1, fn)
	}
}

// Collection holds the elements of a key. Those of a List and a Stream are ordered by position.
// Those of a Hash, Set and ZSet are ordered by the hash of their names, which is also the order of
// SCAN, and is the same on every replica and after a restart.
type Collection struct {
	ElementTree
	ByScore    ElementTree // for a zset: members by score, then name. Major is ScoreMajor; of the other fields only Name is set
	StreamMeta ElementTree // for a stream: its metadata (see stream_meta.go)
	// for others: elements with a deadline, by deadline, then name. Major is the deadline; of the
	// other fields only Name is set
	ByDeadline    ElementTree
	ExpiringCount int // elements with a deadline
	ID            Revision
	store         *Store
}

// Lookup returns the element of a name in a Hash, Set or ZSet.
func (c Collection) Lookup(name []byte) (Element, bool) {
	return c.Find(c.store.keyHasher.name(name), name)
}

// NameHash returns the OrderKey of an element of a Hash, Set or ZSet. A small collection does not
// store it, so the field itself may be 0.
func (c *Collection) NameHash(e *Element) uint64 {
	if e.OrderKey != 0 {
		return e.OrderKey
	}
	return c.store.keyHasher.name(e.Name)
}

// Bytes estimates the memory that the elements take.
func (c Collection) Bytes() int64 {
	second := c.secondaryTree()
	return int64(slab.Size(collectionSize)) + c.forest.Bytes(c.root) + second.forest.Bytes(second.root)
}

// secondaryTree returns whichever of ByScore, StreamMeta and ByDeadline the collection has.
func (c Collection) secondaryTree() ElementTree {
	switch {
	case c.StreamMeta.forest != nil:
		return c.StreamMeta
	case c.ByDeadline.forest != nil:
		return c.ByDeadline
	}
	return c.ByScore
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
		if seen++; seen >= count { // names with the same hash stay together
			hash := c.NameHash(e)
			if seen > max(count, 1) && hash != last {
				next = hash
				return false
			}
			last = hash
		}
		fn(e)
		return true
	})
	return next
}

// Collection returns the elements of an item whose type has elements. The view must show the
// current state.
func (v View) Collection(it Item) Collection {
	c, err := v.HistoricalCollection(it)
	panicIfUnreadable(err)
	if err != nil {
		panic(fmt.Sprintf("mvcc: elements of key %q at %d, where %d is compacted: %v", it.Key, v.mainRev, v.store.compactedRev, err))
	}
	return c
}

// HistoricalCollection is Collection for any view, including historical ones. It reads from disk
// whatever has changed since the view's revision. It returns the same errors as Pin.
func (v View) HistoricalCollection(it Item) (Collection, error) {
	if it.collectionHandle == 0 {
		panic(fmt.Sprintf("mvcc: key %q of type %d has no elements", it.Key, it.Type))
	}
	k := v.store.collection(it.collectionHandle)
	if k.flags&collPartial != 0 {
		return v.store.scratch.partial(it.collectionHandle, k), nil
	}
	if k.modRevMain <= v.mainRev {
		return v.store.open(v.store.elementTrees, k, k.elementTree, k.secondaryTree), nil
	}
	return v.store.rebuildCollection(it, v.mainRev, nil, false)
}

// Collection is View.Collection for the current state.
func (tx *Tx) Collection(it Item) Collection { return tx.store.View().Collection(it) }

func (s *Store) open(f *ranked.Forest, k *collectionHeader, root, scores ranked.Root) Collection {
	c := Collection{ElementTree: ElementTree{forest: f, root: root}, ID: s.collectionID(k), store: s}
	switch second := (ElementTree{forest: f, root: scores}); {
	case Type(k.keyType).HasScores():
		if c.ByScore = second; root.HasByScore() {
			c.ByScore.root = root.ByScore()
		}
	case Type(k.keyType).HasMeta():
		c.StreamMeta = second
	default:
		c.ByDeadline, c.ExpiringCount = second, second.Len()
	}
	return c
}

// FirstDeadline returns the earliest deadline among the elements of the key with that handle. It
// returns 0 if no element has one, or if there is no such key.
func (s *Store) FirstDeadline(ref KeyHandle) int64 {
	c := s.validCell(ref)
	if c == nil || !c.collection() {
		return 0
	}
	k := s.collection(c.handle())
	if expiringCount(s.elementTrees, k) == 0 {
		return 0
	}
	first, _ := s.elementTrees.At(k.secondaryTree, 0)
	return int64(first.OrderKey)
}

// LastDeadline returns the time at which an item's last element expires, or 0 if some element never
// does. It uses the current state, regardless of the view.
func (v View) LastDeadline(it Item) int64 {
	if it.collectionHandle == 0 {
		return 0
	}
	k := v.store.collection(it.collectionHandle)
	n := expiringCount(v.store.elementTrees, k)
	if n == 0 || n != v.store.elementTrees.Len(k.elementTree) {
		return 0
	}
	last, _ := v.store.elementTrees.At(k.secondaryTree, n-1)
	return int64(last.OrderKey)
}

func newPrivateForest() *ranked.Forest {
	return ranked.New(slab.New(slab.Options{Uses32BitRefs: true, Temporary: true}), slab.New(slab.Options{Temporary: true}), nil)
}

// readElementRecord reads the record of a superseded element, and reports whether the
// element is stream metadata.
func (s *Store) readElementRecord(key []byte, p *oldVersion) (e *Element, meta bool) {
	rev := p.from()
	r, err := s.readOldRecord(p)
	panicIfUnreadable(err)
	if err == nil && !r.putsElement() {
		err = errRecord
	}
	if err != nil {
		panic(fmt.Sprintf("mvcc: record %v of an element of key %q: %v", rev, key, err))
	}
	if layout(r.attr.Type) == ranked.Hashed {
		r.element.OrderKey = s.keyHasher.name(r.element.Name)
	}
	return &r.element, r.isStreamMeta()
}

// CollectionID returns the revision that created the collection of an item whose type has elements.
func (v View) CollectionID(it Item) Revision {
	return v.store.collectionID(v.store.collection(it.collectionHandle))
}

// changeAt returns the revision and number of the newest change of a collection's elements at or
// before the end of main. If there was none, it returns the revision that created the collection,
// and 0.
func (s *Store) changeAt(k *collectionHeader, main uint64) (rev Revision, seq uint64) {
	if k.modRevMain <= main {
		return k.mod(), s.changeCount(k)
	}
	if ref := s.oldElementAt(k, main); ref != 0 {
		p := s.oldElement(ref)
		return Revision{p.toRevMain, p.toRevSub}, p.changeNumber
	}
	return s.base(k)
}

// ElementsChangedAt reports whether elements of a collection changed at a main revision, which must
// not be below the compacted one.
func (v View) ElementsChangedAt(it Item, main uint64) bool {
	rev, changes := v.store.changeAt(v.store.collection(it.collectionHandle), main)
	return rev.Main == main && changes > 0
}

// ChangesBefore returns how many changes the elements of a collection had seen when its key got a
// version at rev. If rev is compacted and did not create the collection, that number is not known
// any more, and ChangesBefore returns the number at the compacted revision.
func (v View) ChangesBefore(it Item, rev Revision) uint64 {
	s, k := v.store, v.store.collection(it.collectionHandle)
	if s.collectionID(k) == rev {
		return 0
	}
	if rev.Main <= s.compactedRev {
		_, n := s.changeAt(k, s.compactedRev)
		return n
	}
	if _, p := s.changesAround(k, rev); p != nil {
		return p.changeNumber
	}
	_, n := s.base(k)
	return n
}

// oldElementAt returns the newest old version that was superseded at or before the end of main,
// which must not be below the compacted revision.
func (s *Store) oldElementAt(k *collectionHeader, main uint64) uint32 {
	ref := s.newestOldElement(k)
	for ref != 0 {
		p := s.oldElement(ref)
		switch {
		case p.toRevMain <= main:
			return ref
		case p.skipLink != 0 && p.skipToRevMain > main:
			ref = p.skipLink
		default:
			ref = s.older(k, p)
		}
	}
	return 0
}

// asOf returns the item with its ModRev and Version as the view sees them.
func (v View) asOf(it Item, handle uint32) Item {
	k := v.store.collection(handle)
	it.collectionHandle = handle
	mod, seq := v.store.changeAt(k, v.mainRev)
	it.Version += seq
	if mod.Compare(it.ModRev) > 0 {
		it.ModRev = mod
	}
	return it
}
