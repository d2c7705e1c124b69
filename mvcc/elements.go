package mvcc

import (
	"bytes"
	"fmt"
	"slices"
)

// Make gives key an empty collection of the type in a, and supersedes what the key had. The caller
// has to add elements, since a key with an empty collection is live.
func (tx *Tx) Make(ks Keyspace, key []byte, a Attr) Item {
	if !a.Type.HasElements() {
		panic(fmt.Sprintf("mvcc: a collection of type %d", a.Type))
	}
	tx.charge(1, len(key))
	ref, c, _ := tx.newVersion(ks, key, a)
	handle := tx.s.newCollection(a.Type, c.mod())
	c.value, c.valueLen = uint64(handle), 0
	c.flags &^= cellCold
	tx.addUndo(undoMake, handle)
	tx.writePut(c, c.mod())
	return tx.s.item(ref, c)
}

// elementUndo describes how to roll back the change of an element.
type elementUndo struct {
	major   uint64 // its position
	name    []byte
	old     Element  // the previous element, if existed is true
	meta    bool     // it is stream metadata
	existed bool     // it existed before the change
	exists  bool     // it exists after the change
	mod     Revision // newest change of the collection before this one
}

// previous returns the element before the change, or nil if it did not exist.
func (u *elementUndo) previous() *Element {
	if u.existed {
		return &u.old
	}
	return nil
}

// PutElement adds an element to the collection of a live key, or supersedes the one at its
// position. It reports whether it added one. It ignores e.Main and e.Sub, and e.Major if that is a
// hash. It copies e, whose strings may alias the superseded element.
func (tx *Tx) PutElement(ref Ref, e Element) (added bool) {
	if e.Cold != 0 {
		panic(fmt.Sprintf("mvcc: element %q at %v without its value, which is on disk", e.Name, tx.Revision()))
	}
	tx.charge(1, len(e.Name)+len(e.Value))
	s := tx.s
	c, handle, k := tx.collection(ref)
	at := tx.seekElement(handle, k, e.Major, e.Name)
	e.Major = at.major
	u := tx.saveElementUndo(handle, k, &e, &at.spot.Entry, at.found)
	tx.recordElement(handle, k, &e, u)
	k.countVolatile(u.previous(), &e)
	s.putSecondary(k, &e, &u.old, u.existed)
	s.forest.PutAt(&k.root, &at.spot, &e)
	tx.addElementChange(ChangeElementPut, ref, c, u)
	return !u.existed
}

// recordElement writes the record of an element that is put, and gives the element the record's
// revision.
func (tx *Tx) recordElement(handle uint32, k *collection, e *Element, u *elementUndo) {
	if f := tx.s.scratch; f != nil {
		f.record(handle, k, EditPut, u.meta, e)
		return
	}
	rev := tx.Revision()
	u.exists = true
	k.changes++
	tx.s.supersedeElement(handle, k, u.previous(), rev, false)
	e.Main, e.Sub = rev.Main, rev.Sub
	k.modMain, k.modSub = rev.Main, rev.Sub
	tx.writeElement(k, e, u.meta, rev)
}

// writeElement adds the row of an element that is put.
func (tx *Tx) writeElement(k *collection, e *Element, meta bool, rev Revision) {
	if size := len(e.Name) + len(e.Value); needsOwnBuffer(tx.buf, size) {
		tx.addSeparateRow(rev, appendElement(appendRowKey(make([]byte, 0, size+rowSlack), 'r', rev), k, e, meta, rev))
		return
	}
	from := tx.beginRow(rev)
	tx.buf = appendElement(tx.buf, k, e, meta, rev)
	tx.addRow(rev, from)
}

// DeleteElement removes an element from the collection of a live key, and reports whether it
// existed. Only the position of e matters. The collection may be empty afterwards: the caller
// deletes the key with its last element if the type requires that.
func (tx *Tx) DeleteElement(ref Ref, e Element) bool {
	c, handle, k := tx.collection(ref)
	at := tx.seekElement(handle, k, e.Major, e.Name)
	if !at.found {
		return false
	}
	tx.charge(1, len(e.Name)+at.spot.Entry.Len())
	u := tx.removeFound(handle, k, at)
	tx.s.dropSecondary(k, &u.old)
	tx.addElementChange(ChangeElementDelete, ref, c, u)
	return true
}

// recordElementRemoval writes the record of an element that is removed.
func (tx *Tx) recordElementRemoval(handle uint32, k *collection, u *elementUndo) {
	if f := tx.s.scratch; f != nil {
		f.record(handle, k, EditRemove, u.meta, &Element{Major: u.major, Name: u.name})
		return
	}
	rev := tx.Revision()
	k.changes++
	tx.s.supersedeElement(handle, k, &u.old, rev, true)
	k.modMain, k.modSub = rev.Main, rev.Sub
	tx.writeElementRemoval(k, &u.old, u.meta, rev)
}

func (tx *Tx) writeElementRemoval(k *collection, e *Element, meta bool, rev Revision) {
	from := tx.beginRow(rev)
	tx.buf = appendElementRemoval(tx.buf, k, e, meta, rev)
	tx.addRow(rev, from)
}

func (tx *Tx) collection(ref Ref) (*cell, uint32, *collection) {
	c := tx.s.validCell(ref)
	if c == nil || !c.collection() {
		panic(fmt.Sprintf("mvcc: handle %d at %v is no live collection", ref, tx.Revision()))
	}
	return c, c.handle(), tx.s.elementsOf(c.handle())
}

// saveElementUndo saves the element's state before the change, and gives e a copy of its name that
// stays valid.
func (tx *Tx) saveElementUndo(handle uint32, k *collection, e, old *Element, had bool) *elementUndo {
	tx.addUndo(undoElement, handle).element = len(tx.elements)
	tx.elements = extend(tx.elements)
	u := &tx.elements[len(tx.elements)-1]
	u.existed, u.exists, u.meta, u.mod = had, false, false, k.mod()
	u.major, u.name = e.Major, tx.copyBytes(e.Name)
	if had {
		u.old = *old
		u.old.Name, u.old.Value = u.name, tx.copyBytes(old.Value)
	}
	e.Name = u.name
	return u
}

// copyBytes returns a copy of b that stays valid until the next transaction.
func (tx *Tx) copyBytes(b []byte) []byte {
	if needsOwnBuffer(tx.saved, len(b)) && tx.s.scratch == nil {
		return slices.Clip(bytes.Clone(b))
	}
	from := len(tx.saved)
	tx.saved = append(ensureCapacity(tx.saved, len(b)), b...)
	return tx.saved[from:len(tx.saved):len(tx.saved)]
}

// addElementChange adds the element change that was just recorded to the transaction's Changes.
func (tx *Tx) addElementChange(kind ChangeKind, ref Ref, c *cell, u *elementUndo) {
	if f := tx.s.scratch; f != nil {
		f.finishElementChange()
		return
	}
	n := tx.addChange(kind, Keyspace(c.keyspace))
	n.Ref, n.Key, n.Existed = ref, tx.s.key(c), true
	c.attrInto(&n.Old)
	c.attrInto(&n.New)
	n.Major, n.Name, n.Meta = u.major, u.name, u.meta
	tx.s.oldElement(tx.s.collection(c.handle()).history).cell = uint32(ref)
}

// rollBackElement undoes the newest change of an element.
func (tx *Tx) rollBackElement(u *undo) {
	s := tx.s
	n := &tx.elements[u.element]
	k := s.collection(u.ref)
	if n.meta {
		tx.rollBackStreamMeta(k, n)
		tx.unrecordElement(k, n)
		return
	}
	if n.existed {
		s.countColdElement(u.ref, &n.old, 1)
	}
	now, _ := s.forest.Find(k.root, n.major, n.name)
	now.Name, now.Value = n.name, bytes.Clone(now.Value)
	switch {
	case n.exists && n.existed:
		k.countVolatile(&now, &n.old)
		s.putElement(k, &n.old, &now, true)
	case n.exists:
		k.countVolatile(&now, nil)
		s.dropElement(k, &now)
	default:
		k.countVolatile(nil, &n.old)
		s.putElement(k, &n.old, nil, false)
	}
	tx.unrecordElement(k, n)
}

// unrecordElement reverts recordElement or recordElementRemoval for the newest change of an
// element.
func (tx *Tx) unrecordElement(k *collection, n *elementUndo) {
	tx.unrecordChange(k, n.mod)
	tx.elements = tx.elements[:len(tx.elements)-1]
}

// unrecordChange restores a collection's mod revision from before its newest change, and frees the
// old version of that change.
func (tx *Tx) unrecordChange(k *collection, mod Revision) {
	s := tx.s
	k.changes--
	k.modMain, k.modSub = mod.Main, mod.Sub
	made := s.oldVersions.popBack()
	k.history = s.oldElement(made).next
	s.freeOldVersion(made)
}
