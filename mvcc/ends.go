package mvcc

import "fmt"

// Commands that work at the ends of a list, or of a zset's scores, need no search: the key's item
// has already been found, and the position is known.

// seek returns the handle of a key's cell, or 0 if it has none. A key that was just written is
// often written again at once, so seek tries the cell found last first, and then the next one that
// PrefetchWrites has found. Only the applier may call it.
func (ki *keyIndex) seek(sp *keyspaceIndex, key []byte) uint32 {
	if ki.lastFoundCell != 0 && ki.isCellOf(ki.lastFoundCell, sp, key) {
		return ki.lastFoundCell
	}
	if len(ki.expectedCells) > 0 {
		if ref := ki.expectedCells[0]; ref == 0 { // most likely this key, which does not exist
			ki.expectedCells = ki.expectedCells[1:]
		} else if ki.isCellOf(ref, sp, key) {
			ki.lastFoundCell, ki.expectedCells = ref, ki.expectedCells[1:]
			return ref
		}
	}
	ref := ki.findCell(sp, ki.keyHasher.name(key), key)
	if ref == 0 {
		return ki.onMiss(sp, key)
	}
	ki.lastFoundCell = ref
	return ref
}

func (m *indexMemory) isCellOf(ref uint32, sp *keyspaceIndex, key []byte) bool {
	c := m.cell(ref)
	return c.keyspaceID == uint32(sp.id) && string(m.key(c)) == string(key)
}

// Count returns the current number of elements of an item whose type has elements.
func (tx *Tx) Count(it *Item) int {
	k := tx.store.collection(it.collectionHandle)
	if k.flags&collPartial != 0 {
		return tx.store.scratch.count(it.collectionHandle, k)
	}
	return tx.store.elementTrees.Len(k.elementTree)
}

// End returns the first element of an item, or the last one if last is true; false if there is
// none. It is valid until the next change of the collection.
func (tx *Tx) End(it *Item, last bool) (Element, bool) {
	return tx.store.elementTrees.End(tx.store.elementsOf(it.collectionHandle).elementTree, last)
}

// Push is PutElement for an element of a list or stream that goes before all others, or after them
// if last is true.
func (tx *Tx) Push(it *Item, last bool, e Element) {
	tx.charge(1, len(e.Name)+len(e.Value))
	c, k := tx.cellAndCollection(it, positionalType(it.Type))
	u := tx.saveElementUndo(it.collectionHandle, k, &e, nil, false)
	tx.recordElement(it.collectionHandle, k, &e, u)
	tx.store.elementTrees.Push(&k.elementTree, last, &e)
	tx.addElementChange(ChangeElementPut, it.KeyHandle, c, u)
}

// Pop is DeleteElement for the first element of a list or stream, or for the last one. There must
// be one. It returns the element as it was, valid until the next transaction.
func (tx *Tx) Pop(it *Item, last bool) Element {
	c, k := tx.cellAndCollection(it, positionalType(it.Type))
	e, ok := tx.store.elementTrees.End(k.elementTree, last)
	if !ok {
		panic(fmt.Sprintf("mvcc: an element of key %q at %v, which has none", it.Key, tx.Revision()))
	}
	tx.charge(1, len(e.Name)+e.Len())
	u := tx.saveElementUndo(it.collectionHandle, k, &Element{OrderKey: e.OrderKey, Name: e.Name}, &e, true)
	tx.recordElementRemoval(it.collectionHandle, k, u)
	tx.store.elementTrees.Pop(&k.elementTree, last)
	tx.addElementChange(ChangeElementDelete, it.KeyHandle, c, u)
	return u.previousElement
}

// PopScored is Pop for the member of a zset with the lowest score, or with the highest if last is
// true.
func (tx *Tx) PopScored(it *Item, last bool) Element {
	c, k := tx.cellAndCollection(it, ZSet)
	m, ok := tx.store.elementTrees.End(k.byScore(), last)
	at := tx.seekElement(it.collectionHandle, k, 0, m.Name)
	if !ok || !at.found {
		panic(fmt.Sprintf("mvcc: member %q of key %q at %v, which has no such member", m.Name, it.Key, tx.Revision()))
	}
	tx.charge(1, len(m.Name))
	u := tx.removeFound(it.collectionHandle, k, at)
	if !k.elementTree.HasByScore() {
		tx.store.elementTrees.Pop(&k.secondaryTree, last)
	}
	tx.addElementChange(ChangeElementDelete, it.KeyHandle, c, u)
	return u.previousElement
}

// RemoveAt is DeleteElement for the member of a set that has a rank. There must be one. It returns
// the member as it was, valid until the next transaction.
func (tx *Tx) RemoveAt(it *Item, rank int) Element {
	c, k := tx.cellAndCollection(it, Set)
	at := &tx.lastElementLookup
	at.collectionHandle = 0
	if !tx.store.elementTrees.SeekRank(k.elementTree, rank, &at.treePosition) {
		panic(fmt.Sprintf("mvcc: member %d of key %q at %v, which has %d",
			rank, it.Key, tx.Revision(), tx.store.elementTrees.Len(k.elementTree)))
	}
	tx.charge(1, len(at.treePosition.Entry.Name))
	at.orderKey = at.treePosition.Entry.OrderKey
	u := tx.removeFound(it.collectionHandle, k, at)
	tx.addElementChange(ChangeElementDelete, it.KeyHandle, c, u)
	return u.previousElement
}

// removeFound removes the element that was looked up last, which must exist, from the primary tree
// only.
func (tx *Tx) removeFound(handle uint32, k *collectionHeader, at *cachedElementLookup) *elementUndo {
	e := &at.treePosition.Entry
	u := tx.saveElementUndo(handle, k, &Element{OrderKey: at.orderKey, Name: e.Name}, e, true)
	tx.recordElementRemoval(handle, k, u)
	tx.store.elementTrees.DeleteAt(&k.elementTree, &at.treePosition)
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
func (tx *Tx) cellAndCollection(it *Item, t Type) (*keyCell, *collectionHeader) {
	return tx.cellOf(it, t), tx.store.elementsOf(it.collectionHandle)
}

func (tx *Tx) cellOf(it *Item, t Type) *keyCell {
	c := tx.store.cell(uint32(it.KeyHandle))
	if it.Type != t || !c.collection() || c.handle() != it.collectionHandle {
		panic(fmt.Sprintf("mvcc: key %q at %v is no live collection of type %d", it.Key, tx.Revision(), t))
	}
	return c
}
