package mvcc

import (
	"encoding/binary"
	"fmt"
	"unsafe"

	"github.com/redoubt-db/redoubt/mvcc/internal/ranked"
	"github.com/redoubt-db/redoubt/mvcc/internal/slab"
)

// A trim removes any number of elements from one end of a list or stream in one change. It costs
// the same for a million elements as for a few: the tree is split, and one small record holds the
// position. The removed elements become a separate collection, which only the old version of that
// change refers to. Compaction empties it in steps before it frees the old version, so the trim's
// record stays on disk as long as the record of any element that it hides.

// oldTrim is the old version that a trim leaves in history.
type oldTrim struct {
	oldElement
	removed uint32 // the collection of the removed elements
}

func (h *heap) oldTrim(ref uint32) *oldTrim { return (*oldTrim)(h.historySlab.Pointer(slab.Ref(ref))) }

// trimUndo holds the state that a rollback restores.
type trimUndo struct {
	whole ranked.Root // a clone of the tree as it was
	mod   Revision    // the collection's mod revision before the trim
}

// Trim removes the first n elements of a list or stream, or the last n if last is true, in one
// change. The item must have at least n elements.
func (tx *Tx) Trim(it *Item, last bool, n int) {
	c, k := tx.cellAndCollection(it, positionalType(it.Type))
	count := tx.s.forest.Len(k.root)
	at := n - 1 // the rank of the removed element next to the remaining ones
	if last {
		at = count - n
	}
	e, ok := tx.s.forest.At(k.root, at)
	if !ok || n < 1 || n > count {
		panic(fmt.Sprintf("mvcc: a cut of %d elements of key %q at %v, which has %d", n, it.Key, tx.Revision(), count))
	}
	tx.charge(1, len(e.Name))
	if f := tx.s.scratch; f != nil {
		f.trim(it.coll, k, last, n)
		return
	}
	tx.b.requireFormat(trimFormat)
	e.Name = tx.copyBytes(e.Name)
	tx.addUndo(undoTrim, it.coll).element = len(tx.trims)
	tx.trims = append(tx.trims, trimUndo{tx.s.forest.Clone(k.root), k.mod()})

	rev := tx.Revision()
	k.changes++
	tx.s.recordTrim(it.coll, k, tx.s.splitOff(k, last, n), rev)
	k.modMain, k.modSub = rev.Main, rev.Sub
	from := tx.beginRow(rev)
	tx.buf = appendTrim(tx.buf, k, &e, last, n, rev)
	tx.addRow(rev, from)
	tx.addElementChange(ChangeElementDelete, it.Ref, c, &elementUndo{major: e.Major, name: e.Name})
}

// splitOff removes n elements from one end of a collection's tree and returns them as a tree.
func (x *index) splitOff(k *collection, last bool, n int) ranked.Root {
	if !last {
		return x.forest.Split(&k.root, n)
	}
	stays := x.forest.Split(&k.root, x.forest.Len(k.root)-n)
	off := k.root
	k.root = stays
	return off
}

// recordTrim records that the change at to trimmed elements from a collection.
func (x *index) recordTrim(handle uint32, k *collection, off ranked.Root, to Revision) {
	removed := x.newCollection(Type(k.typ), to)
	h := x.collection(removed)
	h.root = off
	h.flags |= collBound
	k.flags |= collTrimmed | collCold  // historical views need the removed elements, whose values may be offloaded
	if n := x.forest.Len(off); n > 0 { // an estimate, since counting would take time for each element
		share := float64(n) / float64(n+x.forest.Len(k.root))
		x.moveColdBytes(handle, removed, int64(share*float64(x.cold.byCollection[handle])))
	}
	x.noteCollectionDeleted(removed, to)
	made := uint32(x.historySlab.Alloc(int(unsafe.Sizeof(oldTrim{}))))
	x.oldTrim(made).removed = removed
	x.addOldElement(made, handle, k, oldIsElement|oldRemoved|oldAbsent|oldIsTrim, Revision{}, recordOverhead, to)
}

// rollBackTrim undoes a trim, which is the collection's newest change.
func (tx *Tx) rollBackTrim(u *undo) {
	s := tx.s
	k, n := s.collection(u.ref), &tx.trims[u.element]
	s.forest.Release(&k.root)
	k.root = n.whole
	off := s.oldTrim(k.history).removed
	s.undoCollectionDeleted()
	s.moveColdBytes(off, u.ref, s.cold.byCollection[off])
	s.forest.Release(&s.collection(off).root)
	s.freeCollection(off)
	tx.unrecordChange(k, n.mod)
	tx.trims = tx.trims[:u.element]
}

// discardTrimUndos frees the trees that only a rollback would need.
func (tx *Tx) discardTrimUndos() {
	for i := range tx.trims {
		tx.s.forest.Discard(&tx.trims[i].whole)
	}
	tx.trims = tx.trims[:0]
}

// emptyTrimmed frees at most max of the elements that an oldTrim retains, and returns how many. It
// returns 0 for any other kind of old version.
func (b *Batch) emptyTrimmed(ref uint32, max int) int {
	s := b.s
	if s.oldVersion(ref).flags&oldIsTrim == 0 {
		return 0
	}
	removed := s.oldTrim(ref).removed
	n := s.forest.TakeFirst(&s.collection(removed).root, max, b.elementRemover(removed))
	s.deletedElementsFreed += uint64(n)
	return n
}

// freeTrimmed frees the collection of removed elements, which must be empty.
func (b *Batch) freeTrimmed(ref uint32) {
	s := b.s
	e := s.deletedColls.pop()
	s.deletedElementsFreed, s.deletedBytesFreed = e.elements, e.bytes
	p := s.oldTrim(ref)
	s.moveColdBytes(p.removed, p.owner, s.cold.byCollection[p.removed]) // the error of recordTrim's estimate
	s.freeCollection(p.removed)
}

// replayTrim repeats a trim on the elements that startup has found so far.
func (x *index) replayTrim(p *replayer, r *record, rev Revision) error {
	handle, k := x.ensureCollection(&p.collections, r.attr.Type, r.collection)
	if Type(k.typ) != r.attr.Type || r.changes <= k.changes {
		return errRecord
	}
	k.changes = r.changes
	n, found := x.forest.Rank(k.root, r.element.Major, r.element.Name)
	last := r.flags&flagLast != 0
	switch {
	case last:
		n = x.forest.Len(k.root) - n
	case found:
		n++
	}
	if n > 0 || rev.Main > x.compacted {
		x.recordTrim(handle, k, x.splitOff(k, last, n), rev)
		x.oldElement(k.history).cell = p.collections.cells[p.collections.at]
	} else {
		x.advanceBase(k, rev, true)
	}
	k.modMain, k.modSub = rev.Main, rev.Sub
	return nil
}

// addTrimmed adds the elements that a later trim removed, as far as the view can see them.
func (r *rebuild) addTrimmed(ref uint32) error {
	s := r.s
	off := Tree{f: s.forest, root: s.collection(s.oldTrim(ref).removed).root}
	if r.pause != nil { // compaction may empty it meanwhile
		off = Tree{s.forest, s.forest.Clone(off.root), &pin{pause: r.pause}}
		defer s.releaseTrees(off.root)
	}
	off.Ascend(0, func(e *Element) bool {
		if e.Main <= r.main {
			r.put(e, false)
		}
		return !r.tooLarge()
	})
	switch {
	case r.main < s.compacted:
		return ErrCompacted
	case r.tooLarge():
		return ErrRebuildTooLarge
	}
	return nil
}

// appendTrim appends the record of a trim at rev that removed n elements. e is the removed element
// next to the remaining ones.
func appendTrim(dst []byte, k *collection, e *Element, last bool, n int, rev Revision) []byte {
	flags := byte(0)
	if last {
		flags = flagLast
	}
	dst = appendElementPosition(appendElementHead(append(dst, recordFormat, kindTrim, flags), k, rev), k, e)
	return binary.AppendUvarint(dst, uint64(n))
}
