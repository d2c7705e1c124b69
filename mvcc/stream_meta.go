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
	c, k := tx.cellOf(it, Stream), tx.s.metaOf(it.coll)
	tx.charge(1, len(e.Name)+len(e.Value))
	tx.b.requireFormat(streamMetaFormat)
	var at ranked.Spot
	had := tx.s.forest.Seek(k.secondary, e.Major, e.Name, &at)
	u := tx.saveElementUndo(it.coll, k, &e, &at.Entry, had)
	u.meta = true
	tx.recordElement(it.coll, k, &e, u)
	tx.s.forest.PutAt(&k.secondary, &at, &e)
	tx.addElementChange(ChangeElementPut, it.Ref, c, u)
}

// DeleteStreamMeta removes a metadata element from a stream, and reports whether it existed. Only
// the position of e matters.
func (tx *Tx) DeleteStreamMeta(it *Item, e Element) bool {
	c, k := tx.cellOf(it, Stream), tx.s.metaOf(it.coll)
	var at ranked.Spot
	if !tx.s.forest.Seek(k.secondary, e.Major, e.Name, &at) {
		return false
	}
	tx.charge(1, len(e.Name)+at.Entry.Len())
	u := tx.saveElementUndo(it.coll, k, &Element{Major: e.Major, Name: e.Name}, &at.Entry, true)
	u.meta = true
	tx.recordElementRemoval(it.coll, k, u)
	tx.s.forest.DeleteAt(&k.secondary, &at)
	tx.addElementChange(ChangeElementDelete, it.Ref, c, u)
	return true
}

// rollBackStreamMeta undoes the newest change of a stream's metadata.
func (tx *Tx) rollBackStreamMeta(k *collection, n *elementUndo) {
	if !n.existed {
		tx.s.forest.Delete(&k.secondary, n.major, n.name)
		return
	}
	tx.s.forest.Put(&k.secondary, &n.old)
}

// CurrentStreamMeta returns a stream's current metadata, regardless of the view. For a deleted key
// it returns the metadata at the time of deletion.
func (v View) CurrentStreamMeta(it Item) Tree {
	return Tree{f: v.s.forest, root: v.s.collection(it.coll).secondary}
}

// OwnRevision returns the newest change of the key itself, ignoring its elements: when it was
// created, renamed, or given a deadline. The item must be the current version.
func (v View) OwnRevision(it Item) Revision {
	if it.Ref == 0 {
		panic(fmt.Sprintf("mvcc: key %q of the past is asked for its own revision", it.Key))
	}
	return v.s.cell(uint32(it.Ref)).mod()
}

// streamMetaRemover returns a function that removes the records of the collection's secondary tree,
// or nil if that tree has no records.
func (b *Batch) streamMetaRemover(k *collection) func(e *Element) {
	if !Type(k.typ).HasMeta() {
		return nil
	}
	return func(e *Element) { b.remove('r', Revision{e.Main, e.Sub}) }
}

// elementCount returns how many elements of a collection have records.
func (x *index) elementCount(k *collection) int {
	n := x.forest.Len(k.root)
	if Type(k.typ).HasMeta() {
		n += x.forest.Len(k.secondary)
	}
	return n
}

// EditStreamMetaNoUndo is Edit for a put or a removal of stream metadata, at half the cost. The
// change does not appear in Changes, and neither it nor any earlier change of the transaction can
// be undone afterwards.
func (tx *Tx) EditStreamMetaNoUndo(it *Item, edit *Edit) {
	tx.cellOf(it, Stream)
	tx.b.requireFormat(streamMetaFormat)
	s, k, rev := tx.s, tx.s.collection(it.coll), tx.Revision()
	e, removes := Element{Major: edit.Major, Name: edit.Name, Value: edit.Value, Main: rev.Main, Sub: rev.Sub}, edit.Kind == EditRemove
	var at ranked.Spot
	var old *Element
	if s.forest.Seek(k.secondary, e.Major, e.Name, &at) {
		old = &at.Entry
	} else if removes {
		return
	}
	k.changes++
	s.supersedeElement(it.coll, k, old, rev, removes)
	s.oldElement(k.history).cell = uint32(it.Ref)
	k.modMain, k.modSub = rev.Main, rev.Sub
	if tx.unlisted++; removes {
		tx.writeElementRemoval(k, &e, true, rev)
		s.forest.DeleteAt(&k.secondary, &at)
	} else {
		tx.writeElement(k, &e, true, rev)
		s.forest.PutAt(&k.secondary, &at, &e)
	}
}
