package mvcc

import (
	"bytes"

	"github.com/redoubt-db/redoubt/mvcc/internal/ranked"
)

// Nobody reads the past of a draft, and a part is never undone. So its elements get records and places in the trees, and nothing else. Only the
// last element of a run is an ordinary change. It stands for the others: by it the log of changes knows that they are of a draft, and the
// deadlines of fields are noted.

// FillDraft does Edit for the first of some edits of a draft, and returns the others. It cannot be undone.
func (tx *Tx) FillDraft(it *Item, edits []Edit) (rest []Edit) {
	n := 0
	for n < len(edits) && edits[n].isPlainPut(it.Type) {
		n++
	}
	switch {
	case n < 2:
		return edits
	case layout(it.Type) == ranked.Placed:
		return edits[tx.pushRun(it, edits[:n-1]):]
	}
	tx.putRun(it, edits[:n-1])
	return edits[n-1:]
}

// unlistedElement writes the record of an edit, which is the next change of k, and returns its element.
func (tx *Tx) unlistedElement(k *collection, edit *Edit) Element {
	rev := tx.Revision()
	e := Element{Major: edit.Major, Name: edit.Name, Value: edit.Value, Deadline: edit.Deadline, Main: rev.Main, Sub: rev.Sub}
	k.changes++
	tx.writeElement(k, &e, false, rev)
	tx.unlisted++
	return e
}

// putRun puts elements that have names as a start does, all at once.
func (tx *Tx) putRun(it *Item, edits []Edit) {
	run, counted := &tx.run, *tx.s.collection(it.coll)
	run.handle, run.cell, run.pastless = it.coll, uint32(it.Ref), true
	for i := range edits {
		e := tx.unlistedElement(&counted, &edits[i])
		e.Major = tx.s.hash.name(e.Name)
		run.bulk.Add(&e)
		run.changes = append(run.changes, counted.changes)
	}
	tx.s.replayRun(run)
}

// pushRun appends elements that have places, as long as each is behind all others. It returns how many.
func (tx *Tx) pushRun(it *Item, edits []Edit) (n int) {
	s, k := tx.s, tx.s.collection(it.coll)
	last, some := s.forest.End(k.root, true)
	for ; n < len(edits); n++ {
		if edit := &edits[n]; some && (edit.Major < last.Major || edit.Major == last.Major && bytes.Compare(edit.Name, last.Name) <= 0) {
			break
		}
		last, some = tx.unlistedElement(k, &edits[n]), true
		s.forest.Push(&k.root, true, &last)
		k.modMain, k.modSub, k.past = last.Main, last.Sub, 0
		s.passed(k, k.mod(), false)
	}
	return n
}

// isPlainPut reports whether the edit puts an element that fits a collection of that type, and not on the side.
func (e *Edit) isPlainPut(t Type) bool {
	return e.Kind == EditPut && !e.Side && t.HasElements() && (e.Deadline == 0 || t == Hash) && (t != ZSet || len(e.Value) == len(ScoreBytes(0)))
}

// ofDraft reports whether a past is that of an element of a draft.
func (x *index) ofDraft(ref uint32) bool {
	return x.past(ref).flags&pastElement != 0 && Keyspace(x.cell(x.elementPast(ref).cell).keyspace) == DraftSpace
}
