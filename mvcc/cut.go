package mvcc

import (
	"encoding/binary"
	"fmt"
	"unsafe"

	"github.com/redoubt-db/redoubt/mvcc/internal/ranked"
	"github.com/redoubt-db/redoubt/mvcc/internal/slab"
)

// A cut removes all elements at one end of a list or stream in one change. It costs no more for a million elements than for a few: the tree
// is split, and one small record names the place. The removed elements become a collection of their own, which only the past of that change
// holds. Compaction empties it in steps before it frees the past, so the record of the cut stays on disk as long as the record of any
// element that it hides.

// cutPast is the past of a cut.
type cutPast struct {
	elementPast
	off uint32 // the collection of the removed elements
}

func (h *heap) cutPast(ref uint32) *cutPast { return (*cutPast)(h.pastSlab.Pointer(slab.Ref(ref))) }

// cutUndo has the state to which a rollback returns.
type cutUndo struct {
	whole ranked.Root // a clone of the tree as it was
	mod   Revision    // of the collection before the cut
}

// Cut removes the first n elements of a list or stream, or the last n if last is true, in one change. The item must have at least n
// elements.
func (tx *Tx) Cut(it *Item, last bool, n int) {
	c, k := tx.ofItem(it, placed(it.Type))
	count := tx.s.forest.Len(k.root)
	at := n - 1 // the rank of the removed element that is next to those that stay
	if last {
		at = count - n
	}
	e, ok := tx.s.forest.At(k.root, at)
	if !ok || n < 1 || n > count {
		panic(fmt.Sprintf("mvcc: a cut of %d elements of key %q at %v, which has %d", n, it.Key, tx.Revision(), count))
	}
	tx.takes(1, len(e.Name))
	if f := tx.s.fork; f != nil {
		f.cut(it.coll, k, last, n)
		return
	}
	tx.b.needFormat(cutFormat)
	e.Name = tx.keep(e.Name)
	tx.note(undoCut, it.coll).element = len(tx.cuts)
	tx.cuts = append(tx.cuts, cutUndo{tx.s.forest.Clone(k.root), k.mod()})

	rev := tx.Revision()
	k.changes++
	tx.s.endCut(it.coll, k, tx.s.cutOff(k, last, n), rev)
	k.modMain, k.modSub = rev.Main, rev.Sub
	from := tx.beginRow(rev)
	tx.buf = appendCut(tx.buf, k, &e, last, n, rev)
	tx.addRow(rev, from)
	tx.changed(ChangeElementDelete, it.Ref, c, &elementUndo{major: e.Major, name: e.Name})
}

// cutOff removes n elements from one end of a collection's tree and returns them as a tree.
func (x *index) cutOff(k *collection, last bool, n int) ranked.Root {
	if !last {
		return x.forest.Split(&k.root, n)
	}
	stays := x.forest.Split(&k.root, x.forest.Len(k.root)-n)
	off := k.root
	k.root = stays
	return off
}

// endCut notes that a change at to cut elements off a collection.
func (x *index) endCut(handle uint32, k *collection, off ranked.Root, to Revision) {
	held := x.newCollection(Type(k.typ), to)
	h := x.collection(held)
	h.root = off
	h.flags |= collBound
	k.flags |= collCut | collCold // views of the past need the removed elements, whose values may be cooled
	x.endCollection(held, to)
	made := uint32(x.pastSlab.Alloc(int(unsafe.Sizeof(cutPast{}))))
	x.cutPast(made).off = held
	x.addElementPast(made, handle, k, pastElement|pastEnds|pastAbsent|pastCut, Revision{}, recordOverhead, to)
}

// takeBackCut undoes the newest change of a collection, a cut.
func (tx *Tx) takeBackCut(u *undo) {
	s := tx.s
	k, n := s.collection(u.ref), &tx.cuts[u.element]
	s.forest.Release(&k.root)
	k.root = n.whole
	off := s.cutPast(k.past).off
	s.unendCollection()
	s.forest.Release(&s.collection(off).root)
	s.freeCollection(off)
	tx.unrecordChange(k, n.mod)
	tx.cuts = tx.cuts[:u.element]
}

// forgetCuts frees the trees that only a rollback would need.
func (tx *Tx) forgetCuts() {
	for i := range tx.cuts {
		tx.s.forest.Discard(&tx.cuts[i].whole)
	}
	tx.cuts = tx.cuts[:0]
}

// emptyCut removes at most max of the elements that the past of a cut holds, and returns how many. It returns 0 for a past of another kind.
func (b *Batch) emptyCut(ref uint32, max int) int {
	s := b.s
	if s.past(ref).flags&pastCut == 0 {
		return 0
	}
	k := s.collection(s.cutPast(ref).off)
	n := s.forest.TakeFirst(&k.root, max, func(e *Element) { b.remove('r', Revision{e.Main, e.Sub}) })
	s.endedGone += uint64(n)
	return n
}

// freeCut frees the collection of removed elements, which must be empty.
func (b *Batch) freeCut(ref uint32) {
	s := b.s
	e := s.ends.pop()
	s.endedGone, s.endedFreed = e.elements, e.bytes
	s.freeCollection(s.cutPast(ref).off)
}

// replayCut repeats a cut on the elements that a start has found so far.
func (x *index) replayCut(p *replayer, r *record, rev Revision) error {
	handle, k := x.meetCollection(&p.met, r.attr.Type, r.collection)
	if Type(k.typ) != r.attr.Type || r.changes <= k.changes {
		return errRecord
	}
	k.changes = r.changes
	n, there := x.forest.Rank(k.root, r.element.Major, r.element.Name)
	last := r.flags&flagLast != 0
	switch {
	case last:
		n = x.forest.Len(k.root) - n
	case there:
		n++
	}
	if n > 0 || rev.Main > x.compacted {
		x.endCut(handle, k, x.cutOff(k, last, n), rev)
		x.elementPast(k.past).cell = p.met.cells[p.met.at]
	} else {
		x.passed(k, rev, true)
	}
	k.modMain, k.modSub = rev.Main, rev.Sub
	return nil
}

// addCut adds the elements that a later cut has removed, as far as the view sees them.
func (r *rebuild) addCut(ref uint32) error {
	s := r.s
	off := Tree{f: s.forest, root: s.collection(s.cutPast(ref).off).root}
	if r.pause != nil { // compaction may empty it meanwhile
		off = Tree{s.forest, s.forest.Clone(off.root), &hold{pause: r.pause}}
		defer s.handBack(off.root)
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
		return ErrPastTooLarge
	}
	return nil
}

// appendCut appends the record of a cut at rev that removed n elements. e is the removed element next to those that stay.
func appendCut(dst []byte, k *collection, e *Element, last bool, n int, rev Revision) []byte {
	flags := byte(0)
	if last {
		flags = flagLast
	}
	dst = appendElementPlace(appendElementHead(append(dst, recordFormat, kindCut, flags), k, rev), k, e)
	return binary.AppendUvarint(dst, uint64(n))
}
