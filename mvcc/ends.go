package mvcc

import "fmt"

// Commands that work at the ends of a list, or of a zset's scores, need no search: the key's item
// has already been found, and the position is known.

// seek returns the handle of a key's cell, or 0 if it has none. A key that was just written is
// often written again at once, so seek tries the cell found last first, and then the next one that
// PrefetchWrites has found. Only the applier may call it.
func (x *index) seek(sp *space, key []byte) uint32 {
	if x.lastFound != 0 && x.isCellOf(x.lastFound, sp, key) {
		return x.lastFound
	}
	if len(x.expected) > 0 {
		if ref := x.expected[0]; ref == 0 { // most likely this key, which does not exist
			x.expected = x.expected[1:]
		} else if x.isCellOf(ref, sp, key) {
			x.lastFound, x.expected = ref, x.expected[1:]
			return ref
		}
	}
	ref := sp.table.find(&x.heap, x.hash.name(key), key)
	if ref == 0 {
		return x.onMiss(sp, key)
	}
	x.lastFound = ref
	return ref
}

func (h *heap) isCellOf(ref uint32, sp *space, key []byte) bool {
	c := h.cell(ref)
	return c.keyspace == uint32(sp.id) && string(h.key(c)) == string(key)
}

// Count returns the current number of elements of an item whose type has elements.
func (tx *Tx) Count(it *Item) int {
	k := tx.s.collection(it.coll)
	if k.flags&collPartial != 0 {
		return tx.s.scratch.count(it.coll, k)
	}
	return tx.s.forest.Len(k.root)
}

// End returns the first element of an item, or the last one if last is true; false if there is
// none. It is valid until the next change of the collection.
func (tx *Tx) End(it *Item, last bool) (Element, bool) {
	return tx.s.forest.End(tx.s.elementsOf(it.coll).root, last)
}

// Push is PutElement for an element of a list or stream that goes before all others, or after them
// if last is true.
func (tx *Tx) Push(it *Item, last bool, e Element) {
	tx.charge(1, len(e.Name)+len(e.Value))
	c, k := tx.cellAndCollection(it, positionalType(it.Type))
	u := tx.saveElementUndo(it.coll, k, &e, nil, false)
	tx.recordElement(it.coll, k, &e, u)
	tx.s.forest.Push(&k.root, last, &e)
	tx.addElementChange(ChangeElementPut, it.Ref, c, u)
}

// Pop is DeleteElement for the first element of a list or stream, or for the last one. There must
// be one. It returns the element as it was, valid until the next transaction.
func (tx *Tx) Pop(it *Item, last bool) Element {
	c, k := tx.cellAndCollection(it, positionalType(it.Type))
	e, ok := tx.s.forest.End(k.root, last)
	if !ok {
		panic(fmt.Sprintf("mvcc: an element of key %q at %v, which has none", it.Key, tx.Revision()))
	}
	tx.charge(1, len(e.Name)+e.Len())
	u := tx.saveElementUndo(it.coll, k, &Element{Major: e.Major, Name: e.Name}, &e, true)
	tx.recordElementRemoval(it.coll, k, u)
	tx.s.forest.Pop(&k.root, last)
	tx.addElementChange(ChangeElementDelete, it.Ref, c, u)
	return u.old
}

// PopScored is Pop for the member of a zset with the lowest score, or with the highest if last is
// true.
func (tx *Tx) PopScored(it *Item, last bool) Element {
	c, k := tx.cellAndCollection(it, ZSet)
	m, ok := tx.s.forest.End(k.secondary, last)
	at := tx.seekElement(it.coll, k, 0, m.Name)
	if !ok || !at.found {
		panic(fmt.Sprintf("mvcc: member %q of key %q at %v, which has no such member", m.Name, it.Key, tx.Revision()))
	}
	tx.charge(1, len(m.Name))
	u := tx.removeFound(it.coll, k, at)
	tx.s.forest.Pop(&k.secondary, last)
	tx.addElementChange(ChangeElementDelete, it.Ref, c, u)
	return u.old
}

// RemoveAt is DeleteElement for the member of a set that has a rank. There must be one. It returns
// the member as it was, valid until the next transaction.
func (tx *Tx) RemoveAt(it *Item, rank int) Element {
	c, k := tx.cellAndCollection(it, Set)
	at := &tx.lookup
	at.handle = 0
	if !tx.s.forest.SeekRank(k.root, rank, &at.spot) {
		panic(fmt.Sprintf("mvcc: member %d of key %q at %v, which has %d", rank, it.Key, tx.Revision(), tx.s.forest.Len(k.root)))
	}
	tx.charge(1, len(at.spot.Entry.Name))
	at.major = at.spot.Entry.Major
	u := tx.removeFound(it.coll, k, at)
	tx.addElementChange(ChangeElementDelete, it.Ref, c, u)
	return u.old
}

// removeFound removes the element that was looked up last, which must exist, from the primary tree
// only.
func (tx *Tx) removeFound(handle uint32, k *collection, at *elementLookup) *elementUndo {
	e := &at.spot.Entry
	u := tx.saveElementUndo(handle, k, &Element{Major: at.major, Name: e.Name}, e, true)
	tx.recordElementRemoval(handle, k, u)
	k.countVolatile(&u.old, nil)
	tx.s.forest.DeleteAt(&k.root, &at.spot)
	return u
}

// positionalType returns t if its elements are ordered by position, and List otherwise.
func positionalType(t Type) Type {
	if t.IsPositional() {
		return t
	}
	return List
}

// cellAndCollection returns the cell and the collection of an item. The item must be of that type,
// and the live version of its key.
func (tx *Tx) cellAndCollection(it *Item, t Type) (*cell, *collection) {
	return tx.cellOf(it, t), tx.s.elementsOf(it.coll)
}

func (tx *Tx) cellOf(it *Item, t Type) *cell {
	c := tx.s.cell(uint32(it.Ref))
	if it.Type != t || !c.collection() || c.handle() != it.coll {
		panic(fmt.Sprintf("mvcc: key %q at %v is no live collection of type %d", it.Key, tx.Revision(), t))
	}
	return c
}
