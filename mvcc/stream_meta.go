package mvcc

import (
	"fmt"

	"github.com/redoubt-db/redoubt/mvcc/internal/ranked"
)

// In addition to its entries, a stream has metadata: its last id, its consumer groups, and their
// pending entries. These are elements of the secondary tree, so that the primary tree contains only
// entries. Metadata changes are changes of the collection like any other: they have revisions,
// count toward the key's version, and are visible to historical views.

// PutStreamMeta adds a metadata element to a stream, or supersedes the one at its position. It
// copies e, whose strings may alias the superseded element. It ignores Main and Sub.
func (tx *Tx) PutStreamMeta(it *Item, e Element) {
	c, k := tx.cellOf(it, Stream), tx.store.metaOf(it.collectionHandle)
	tx.charge(1, len(e.Name)+len(e.Value))
	tx.batch.requireFormat(streamMetaFormat)
	var at ranked.TreePosition
	had := tx.store.elementTrees.Seek(k.secondaryTree, e.OrderKey, e.Name, &at)
	u := tx.saveElementUndo(it.collectionHandle, k, &e, &at.Entry, had)
	u.isStreamMeta = true
	tx.recordElement(it.collectionHandle, k, &e, u)
	tx.store.countMetaChange(k, &e, &at.Entry, had)
	tx.store.elementTrees.PutAt(&k.secondaryTree, &at, &e)
	tx.addElementChange(ChangeElementPut, it.KeyHandle, c, u)
}

// DeleteStreamMeta removes a metadata element from a stream, and reports whether it existed. Only
// the position of e matters.
func (tx *Tx) DeleteStreamMeta(it *Item, e Element) bool {
	c, k := tx.cellOf(it, Stream), tx.store.metaOf(it.collectionHandle)
	var at ranked.TreePosition
	if !tx.store.elementTrees.Seek(k.secondaryTree, e.OrderKey, e.Name, &at) {
		return false
	}
	tx.charge(1, len(e.Name)+at.Entry.Len())
	u := tx.saveElementUndo(it.collectionHandle, k, &Element{OrderKey: e.OrderKey, Name: e.Name}, &at.Entry, true)
	u.isStreamMeta = true
	tx.recordElementRemoval(it.collectionHandle, k, u)
	tx.store.countMetaChange(k, nil, &at.Entry, true)
	tx.store.elementTrees.DeleteAt(&k.secondaryTree, &at)
	tx.addElementChange(ChangeElementDelete, it.KeyHandle, c, u)
	return true
}

// rollBackStreamMeta undoes the newest change of a stream's metadata.
func (tx *Tx) rollBackStreamMeta(k *collectionHeader, n *elementUndo) {
	current, exists := tx.store.elementTrees.Find(k.secondaryTree, n.orderKey, n.elementName)
	if !n.existedBefore {
		tx.store.countMetaChange(k, nil, &current, exists)
		tx.store.elementTrees.Delete(&k.secondaryTree, n.orderKey, n.elementName)
		return
	}
	tx.store.countMetaChange(k, &n.previousElement, &current, exists)
	tx.store.elementTrees.Put(&k.secondaryTree, &n.previousElement)
}

// CurrentStreamMeta returns a stream's current metadata, regardless of the view. For a deleted key
// it returns the metadata at the time of deletion.
func (v View) CurrentStreamMeta(it Item) ElementTree {
	return ElementTree{forest: v.store.elementTrees, root: v.store.collection(it.collectionHandle).secondaryTree}
}

// OwnRevision returns the newest change of the key itself, ignoring its elements: when it was
// created, renamed, or given a deadline. The item must be the current version.
func (v View) OwnRevision(it Item) Revision {
	if it.KeyHandle == 0 {
		panic(fmt.Sprintf("mvcc: key %q of the past is asked for its own revision", it.Key))
	}
	return v.store.cell(uint32(it.KeyHandle)).mod()
}

// streamMetaRemover returns a function that removes the records of the collection's secondary tree,
// or nil if that tree has no records.
func (b *Batch) streamMetaRemover(k *collectionHeader) func(e *Element) {
	if !Type(k.keyType).HasMeta() {
		return nil
	}
	return func(e *Element) { b.remove('r', Revision{e.RevMain, e.RevSub}) }
}

// elementCount returns how many elements of a collection have records.
func (ki *keyIndex) elementCount(k *collectionHeader) int {
	n := ki.elementTrees.Len(k.elementTree)
	if Type(k.keyType).HasMeta() {
		n += ki.elementTrees.Len(k.secondaryTree)
	}
	return n
}

// EditStreamMetaNoUndo is Edit for a put or a removal of stream metadata, at half the cost. The
// change does not appear in Changes, and neither it nor any earlier change of the transaction can
// be undone afterwards.
func (tx *Tx) EditStreamMetaNoUndo(it *Item, edit *ElementEdit) {
	tx.cellOf(it, Stream)
	tx.batch.requireFormat(streamMetaFormat)
	s, k, rev := tx.store, tx.store.collection(it.collectionHandle), tx.Revision()
	e, removes := Element{OrderKey: edit.OrderKey, Name: edit.Name, Value: edit.Value, RevMain: rev.Main, RevSub: rev.Sub},
		edit.Kind == EditRemove
	var at ranked.TreePosition
	var old *Element
	if s.elementTrees.Seek(k.secondaryTree, e.OrderKey, e.Name, &at) {
		old = &at.Entry
	} else if removes {
		return
	}
	change := s.nextChange(k, rev)
	s.supersedeElement(it.collectionHandle, k, old, &change, removes, true)
	s.oldElement(s.newestOldElement(k)).keyCellAtChange = uint32(it.KeyHandle)
	tx.unlistedChangeCount++
	if removes {
		tx.writeElementRemoval(&change, &e, true)
		s.countMetaChange(k, nil, old, true)
		s.elementTrees.DeleteAt(&k.secondaryTree, &at)
	} else {
		tx.writeElement(&change, &e, true)
		s.countMetaChange(k, &e, old, old != nil)
		s.elementTrees.PutAt(&k.secondaryTree, &at, &e)
	}
}
