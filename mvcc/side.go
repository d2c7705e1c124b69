package mvcc

import (
	"fmt"

	"github.com/redoubt-db/redoubt/mvcc/internal/ranked"
)

// A stream has more than its entries: its last id, its groups, and their pending entries. Those are elements of a second tree, the side, so
// that the first tree has entries alone, from its first element to its last. Changes of the side are changes of the collection like any other:
// they have revisions, count for the key's version, and can be seen by views of the past.

// PutSide adds an element to the side of a stream, or supersedes the one in its place. It copies e, whose strings may alias the element that
// is superseded. It ignores Main and Sub.
func (tx *Tx) PutSide(it *Item, e Element) {
	c, k := tx.cellOf(it, Stream), tx.s.sideOf(it.coll)
	tx.takes(1, len(e.Name)+len(e.Value))
	tx.b.needFormat(sideFormat)
	var at ranked.Spot
	had := tx.s.forest.Seek(k.scores, e.Major, e.Name, &at)
	u := tx.noteElement(it.coll, k, &e, &at.Entry, had)
	u.side = true
	tx.recordElement(it.coll, k, &e, u)
	tx.s.forest.PutAt(&k.scores, &at, &e)
	tx.changed(ChangeElementPut, it.Ref, c, u)
}

// DeleteSide removes an element from the side of a stream; false if it is not there. Only the place of e matters.
func (tx *Tx) DeleteSide(it *Item, e Element) bool {
	c, k := tx.cellOf(it, Stream), tx.s.sideOf(it.coll)
	var at ranked.Spot
	if !tx.s.forest.Seek(k.scores, e.Major, e.Name, &at) {
		return false
	}
	tx.takes(1, len(e.Name)+at.Entry.Len())
	u := tx.noteElement(it.coll, k, &Element{Major: e.Major, Name: e.Name}, &at.Entry, true)
	u.side = true
	tx.recordElementGone(it.coll, k, u)
	tx.s.forest.DeleteAt(&k.scores, &at)
	tx.changed(ChangeElementDelete, it.Ref, c, u)
	return true
}

// takeBackSide undoes the newest change of the side of a stream.
func (tx *Tx) takeBackSide(k *collection, n *elementUndo) {
	if !n.had {
		tx.s.forest.Delete(&k.scores, n.major, n.name)
		return
	}
	tx.s.forest.Put(&k.scores, &n.old)
}

// SideNow returns the present side of a stream, whatever the view. If the key is deleted, it is the side as it was then.
func (v View) SideNow(it Item) Tree { return Tree{f: v.s.forest, root: v.s.collection(it.coll).scores} }

// OwnRevision returns the newest change of the key itself, without those of its elements: when it was made, renamed, or given a deadline. The
// item must be of the present.
func (v View) OwnRevision(it Item) Revision {
	if it.Ref == 0 {
		panic(fmt.Sprintf("mvcc: key %q of the past is asked for its own revision", it.Key))
	}
	return v.s.cell(uint32(it.Ref)).mod()
}

// sideRemover returns a function that removes the records of the collection's second tree, or nil if that tree has no records.
func (b *Batch) sideRemover(k *collection) func(e *Element) {
	if Type(k.typ) != Stream {
		return nil
	}
	return func(e *Element) { b.remove('r', Revision{e.Main, e.Sub}) }
}

// elementCount returns how many elements of a collection have records.
func (x *index) elementCount(k *collection) int {
	n := x.forest.Len(k.root)
	if Type(k.typ) == Stream {
		n += x.forest.Len(k.scores)
	}
	return n
}

// EditSideForGood is Edit for a put or a removal on the side of a stream, at half the cost. It is not among Changes, and neither it nor an
// earlier change of the transaction can be undone afterwards.
func (tx *Tx) EditSideForGood(it *Item, edit *Edit) {
	tx.cellOf(it, Stream)
	tx.b.needFormat(sideFormat)
	s, k, rev := tx.s, tx.s.collection(it.coll), tx.Revision()
	e, removes := Element{Major: edit.Major, Name: edit.Name, Value: edit.Value, Main: rev.Main, Sub: rev.Sub}, edit.Kind == EditRemove
	var at ranked.Spot
	var old *Element
	if s.forest.Seek(k.scores, e.Major, e.Name, &at) {
		old = &at.Entry
	} else if removes {
		return
	}
	k.changes++
	s.endElement(it.coll, k, old, rev, removes)
	s.elementPast(k.past).cell = uint32(it.Ref)
	k.modMain, k.modSub = rev.Main, rev.Sub
	if tx.unlisted++; removes {
		tx.writeElementGone(k, &e, true, rev)
		s.forest.DeleteAt(&k.scores, &at)
	} else {
		tx.writeElement(k, &e, true, rev)
		s.forest.PutAt(&k.scores, &at, &e)
	}
}
