package mvcc

import "fmt"

// Commands that work at the ends of a list, or of a zset's scores, need no search: the key's item was found already, and the place is known.

// seek returns the handle of a key's cell, or 0 if it has none. A key that was just written is often written again at once, so seek tries the
// cell found last first, and then the next one that PrefetchWrites has found. Only the applier may call it.
func (x *index) seek(sp *space, key []byte) uint32 {
	if x.near != 0 && x.isCellOf(x.near, sp, key) {
		return x.near
	}
	if len(x.expected) > 0 {
		if ref := x.expected[0]; ref == 0 { // most likely this key, which does not exist
			x.expected = x.expected[1:]
		} else if x.isCellOf(ref, sp, key) {
			x.near, x.expected = ref, x.expected[1:]
			return ref
		}
	}
	ref := sp.table.find(&x.heap, x.hash.name(key), key)
	if ref == 0 {
		return x.missed(sp, key)
	}
	x.near = ref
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
		return tx.s.fork.count(it.coll, k)
	}
	return tx.s.forest.Len(k.root)
}

// End returns the first element of an item, or the last one if last is true; false if there is none. It is valid until the next change of the
// collection.
func (tx *Tx) End(it *Item, last bool) (Element, bool) {
	return tx.s.forest.End(tx.s.elementsOf(it.coll).root, last)
}

// Push is PutElement for an element of a list or stream in front of all others, or behind them if last is true.
func (tx *Tx) Push(it *Item, last bool, e Element) {
	tx.takes(1, len(e.Name)+len(e.Value))
	c, k := tx.ofItem(it, placed(it.Type))
	u := tx.noteElement(it.coll, k, &e, nil, false)
	tx.recordElement(it.coll, k, &e, u)
	tx.s.forest.Push(&k.root, last, &e)
	tx.changed(ChangeElementPut, it.Ref, c, u)
}

// Pop is DeleteElement for the first element of a list or stream, or for the last one. There must be one. It returns the element as it was,
// valid until the next transaction.
func (tx *Tx) Pop(it *Item, last bool) Element {
	c, k := tx.ofItem(it, placed(it.Type))
	e, ok := tx.s.forest.End(k.root, last)
	if !ok {
		panic(fmt.Sprintf("mvcc: an element of key %q at %v, which has none", it.Key, tx.Revision()))
	}
	tx.takes(1, len(e.Name)+e.Len())
	u := tx.noteElement(it.coll, k, &Element{Major: e.Major, Name: e.Name}, &e, true)
	tx.recordElementGone(it.coll, k, u)
	tx.s.forest.Pop(&k.root, last)
	tx.changed(ChangeElementDelete, it.Ref, c, u)
	return u.old
}

// PopScored is Pop for the member of a zset with the lowest score, or with the highest if last is true.
func (tx *Tx) PopScored(it *Item, last bool) Element {
	c, k := tx.ofItem(it, ZSet)
	m, ok := tx.s.forest.End(k.scores, last)
	at := tx.seekElement(it.coll, k, 0, m.Name)
	if !ok || !at.had {
		panic(fmt.Sprintf("mvcc: member %q of key %q at %v, which has no such member", m.Name, it.Key, tx.Revision()))
	}
	tx.takes(1, len(m.Name))
	u := tx.removeSought(it.coll, k, at)
	tx.s.forest.Pop(&k.scores, last)
	tx.changed(ChangeElementDelete, it.Ref, c, u)
	return u.old
}

// RemoveAt is DeleteElement for the member of a set that has a rank. There must be one. It returns the member as it was, valid until the next
// transaction.
func (tx *Tx) RemoveAt(it *Item, rank int) Element {
	c, k := tx.ofItem(it, Set)
	at := &tx.sought
	at.handle = 0
	if !tx.s.forest.SeekRank(k.root, rank, &at.place) {
		panic(fmt.Sprintf("mvcc: member %d of key %q at %v, which has %d", rank, it.Key, tx.Revision(), tx.s.forest.Len(k.root)))
	}
	tx.takes(1, len(at.place.Entry.Name))
	at.major = at.place.Entry.Major
	u := tx.removeSought(it.coll, k, at)
	tx.changed(ChangeElementDelete, it.Ref, c, u)
	return u.old
}

// removeSought removes the element that was looked up last, which must exist, from the root alone.
func (tx *Tx) removeSought(handle uint32, k *collection, at *sought) *elementUndo {
	e := &at.place.Entry
	u := tx.noteElement(handle, k, &Element{Major: at.major, Name: e.Name}, e, true)
	tx.recordElementGone(handle, k, u)
	k.count(&u.old, nil)
	tx.s.forest.DeleteAt(&k.root, &at.place)
	return u
}

// placed returns t if its elements have places, and List otherwise.
func placed(t Type) Type {
	if t == Stream {
		return t
	}
	return List
}

// ofItem returns the cell and the collection of an item. The item must be of that type, and the live version of its key.
func (tx *Tx) ofItem(it *Item, t Type) (*cell, *collection) {
	return tx.cellOf(it, t), tx.s.elementsOf(it.coll)
}

func (tx *Tx) cellOf(it *Item, t Type) *cell {
	c := tx.s.cell(uint32(it.Ref))
	if it.Type != t || !c.collection() || c.handle() != it.coll {
		panic(fmt.Sprintf("mvcc: key %q at %v is no live collection of type %d", it.Key, tx.Revision(), t))
	}
	return c
}
