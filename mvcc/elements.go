package mvcc

import (
	"bytes"
	"fmt"
	"slices"
)

// Make gives key an empty collection of the type in a, and supersedes what the key had. The caller has to add elements, since a key with an
// empty collection is live.
func (tx *Tx) Make(ks Keyspace, key []byte, a Attr) Item {
	if !a.Type.HasElements() {
		panic(fmt.Sprintf("mvcc: a collection of type %d", a.Type))
	}
	tx.takes(1, len(key))
	ref, c, _ := tx.next(ks, key, a)
	handle := tx.s.newCollection(a.Type, c.mod())
	c.value, c.valueLen = uint64(handle), 0
	c.flags &^= cellCold
	tx.note(undoMake, handle)
	tx.writePut(c, c.mod())
	return tx.s.item(ref, c)
}

// elementUndo says how to take back the change of an element.
type elementUndo struct {
	major uint64 // its place
	name  []byte
	old   Element  // as it was, if had is true
	side  bool     // it is on the side of a stream
	had   bool     // it was there before
	is    bool     // it is there now
	mod   Revision // newest change of the collection before this one
}

// was returns the element as it was, or nil if it did not exist.
func (u *elementUndo) was() *Element {
	if u.had {
		return &u.old
	}
	return nil
}

// PutElement adds an element to the collection of a live key, or supersedes the one in its place. It reports whether it added one. It ignores
// Main and Sub of e, and Major where that is a hash. It copies e, whose strings may alias the element that is superseded.
func (tx *Tx) PutElement(ref Ref, e Element) (added bool) {
	if e.Cold != 0 {
		panic(fmt.Sprintf("mvcc: element %q at %v without its value, which is on disk", e.Name, tx.Revision()))
	}
	tx.takes(1, len(e.Name)+len(e.Value))
	s := tx.s
	c, handle, k := tx.collection(ref)
	at := tx.seekElement(handle, k, e.Major, e.Name)
	e.Major = at.major
	u := tx.noteElement(handle, k, &e, &at.place.Entry, at.had)
	tx.recordElement(handle, k, &e, u)
	k.count(u.was(), &e)
	s.putSecond(k, &e, &u.old, u.had)
	s.forest.PutAt(&k.root, &at.place, &e)
	tx.changed(ChangeElementPut, ref, c, u)
	return !u.had
}

// recordElement writes the record of an element that is put, and gives the element the record's revision.
func (tx *Tx) recordElement(handle uint32, k *collection, e *Element, u *elementUndo) {
	if f := tx.s.fork; f != nil {
		f.record(handle, k, EditPut, u.side, e)
		return
	}
	rev := tx.Revision()
	u.is = true
	k.changes++
	tx.s.endElement(handle, k, u.was(), rev, false)
	e.Main, e.Sub = rev.Main, rev.Sub
	k.modMain, k.modSub = rev.Main, rev.Sub
	tx.writeElement(k, e, u.side, rev)
}

// writeElement notes the row of an element that is put.
func (tx *Tx) writeElement(k *collection, e *Element, side bool, rev Revision) {
	if size := len(e.Name) + len(e.Value); apart(tx.buf, size) {
		tx.addRowApart(rev, appendElement(appendRowKey(make([]byte, 0, size+rowRoom), 'r', rev), k, e, side, rev))
		return
	}
	from := tx.beginRow(rev)
	tx.buf = appendElement(tx.buf, k, e, side, rev)
	tx.addRow(rev, from)
}

// DeleteElement removes an element from the collection of a live key; false if it is not there. Only the place of e matters. The collection
// may be empty afterwards: the caller deletes the key with its last element if its type requires that.
func (tx *Tx) DeleteElement(ref Ref, e Element) bool {
	c, handle, k := tx.collection(ref)
	at := tx.seekElement(handle, k, e.Major, e.Name)
	if !at.had {
		return false
	}
	tx.takes(1, len(e.Name)+at.place.Entry.Len())
	u := tx.removeSought(handle, k, at)
	tx.s.dropSecond(k, &u.old)
	tx.changed(ChangeElementDelete, ref, c, u)
	return true
}

// recordElementGone writes the record of an element that is removed.
func (tx *Tx) recordElementGone(handle uint32, k *collection, u *elementUndo) {
	if f := tx.s.fork; f != nil {
		f.record(handle, k, EditRemove, u.side, &Element{Major: u.major, Name: u.name})
		return
	}
	rev := tx.Revision()
	k.changes++
	tx.s.endElement(handle, k, &u.old, rev, true)
	k.modMain, k.modSub = rev.Main, rev.Sub
	tx.writeElementGone(k, &u.old, u.side, rev)
}

func (tx *Tx) writeElementGone(k *collection, e *Element, side bool, rev Revision) {
	from := tx.beginRow(rev)
	tx.buf = appendElementGone(tx.buf, k, e, side, rev)
	tx.addRow(rev, from)
}

func (tx *Tx) collection(ref Ref) (*cell, uint32, *collection) {
	c := tx.s.validCell(ref)
	if c == nil || !c.collection() {
		panic(fmt.Sprintf("mvcc: handle %d at %v is no live collection", ref, tx.Revision()))
	}
	return c, c.handle(), tx.s.elementsOf(c.handle())
}

// noteElement notes the element as it is before the change, if it exists, and gives e a name that stays valid.
func (tx *Tx) noteElement(handle uint32, k *collection, e, old *Element, had bool) *elementUndo {
	tx.note(undoElement, handle).element = len(tx.elements)
	tx.elements = extend(tx.elements)
	u := &tx.elements[len(tx.elements)-1]
	u.had, u.is, u.side, u.mod = had, false, false, k.mod()
	u.major, u.name = e.Major, tx.keep(e.Name)
	if had {
		u.old = *old
		u.old.Name, u.old.Value = u.name, tx.keep(old.Value)
	}
	e.Name = u.name
	return u
}

// keep returns a copy of b that stays valid until the next transaction.
func (tx *Tx) keep(b []byte) []byte {
	if apart(tx.kept, len(b)) && tx.s.fork == nil {
		return slices.Clip(bytes.Clone(b))
	}
	from := len(tx.kept)
	tx.kept = append(roomFor(tx.kept, len(b)), b...)
	return tx.kept[from:len(tx.kept):len(tx.kept)]
}

// changed adds the change of an element that was recorded just now.
func (tx *Tx) changed(kind ChangeKind, ref Ref, c *cell, u *elementUndo) {
	if f := tx.s.fork; f != nil {
		f.changed()
		return
	}
	n := tx.change(kind, Keyspace(c.keyspace))
	n.Ref, n.Key, n.Existed = ref, tx.s.key(c), true
	c.attrInto(&n.Old)
	c.attrInto(&n.New)
	n.Major, n.Name, n.Side = u.major, u.name, u.side
	tx.s.elementPast(tx.s.collection(c.handle()).past).cell = uint32(ref)
}

// takeBackElement undoes the newest change of an element.
func (tx *Tx) takeBackElement(u *undo) {
	s := tx.s
	n := &tx.elements[u.element]
	k := s.collection(u.ref)
	if n.side {
		tx.takeBackSide(k, n)
		tx.unrecordElement(k, n)
		return
	}
	now, _ := s.forest.Find(k.root, n.major, n.name)
	now.Name, now.Value = n.name, bytes.Clone(now.Value)
	switch {
	case n.is && n.had:
		k.count(&now, &n.old)
		s.putElement(k, &n.old, &now, true)
	case n.is:
		k.count(&now, nil)
		s.dropElement(k, &now)
	default:
		k.count(nil, &n.old)
		s.putElement(k, &n.old, nil, false)
	}
	tx.unrecordElement(k, n)
}

// unrecordElement takes back what recordElement or recordElementGone noted for the newest change of an element.
func (tx *Tx) unrecordElement(k *collection, n *elementUndo) {
	tx.unrecordChange(k, n.mod)
	tx.elements = tx.elements[:len(tx.elements)-1]
}

// unrecordChange gives a collection back the revision it had before its newest change, whose past goes.
func (tx *Tx) unrecordChange(k *collection, mod Revision) {
	s := tx.s
	k.changes--
	k.modMain, k.modSub = mod.Main, mod.Sub
	made := s.pasts.popBack()
	k.past = s.elementPast(made).next
	s.freePast(made)
}
