package mvcc

import (
	"bytes"

	"github.com/redoubt-db/redoubt/mvcc/internal/ranked"
)

// Nobody reads the history of a staged key, and its parts are never rolled back. So its elements
// get only records and tree entries. Only the last element of a run is an ordinary change, and it
// represents the others: the change feed learns from it that they belong to a staged key, and it
// causes the deadlines of fields to be registered.

// FillStaged applies a prefix of the edits to a staged key, and returns the remaining edits. It
// cannot be undone.
func (tx *Tx) FillStaged(it *Item, edits []Edit) (rest []Edit) {
	n := 0
	for n < len(edits) && edits[n].isPlainPut(it.Type) {
		n++
	}
	switch {
	case n < 2:
		return edits
	case layout(it.Type) == ranked.Positional:
		return edits[tx.pushRun(it, edits[:n-1]):]
	}
	tx.putRun(it, edits[:n-1])
	return edits[n-1:]
}

// unlistedElement writes the record of an edit, which is the next change of k, and returns its
// element.
func (tx *Tx) unlistedElement(k *collection, edit *Edit) Element {
	rev := tx.Revision()
	e := Element{Major: edit.Major, Name: edit.Name, Value: edit.Value, Deadline: edit.Deadline, Main: rev.Main, Sub: rev.Sub}
	k.changes++
	tx.writeElement(k, &e, false, rev)
	tx.unlisted++
	return e
}

// putRun puts named elements all at once, as startup does.
func (tx *Tx) putRun(it *Item, edits []Edit) {
	run, counted := &tx.run, *tx.s.collection(it.coll)
	run.handle, run.cell, run.noHistory = it.coll, uint32(it.Ref), true
	for i := range edits {
		e := tx.unlistedElement(&counted, &edits[i])
		e.Major = tx.s.hash.name(e.Name)
		run.bulk.Add(&e)
		run.changes = append(run.changes, counted.changes)
	}
	tx.s.replayRun(run)
}

// pushRun appends positional elements, as long as each comes after all others. It returns how many
// it appended.
func (tx *Tx) pushRun(it *Item, edits []Edit) (n int) {
	s, k := tx.s, tx.s.collection(it.coll)
	last, some := s.forest.End(k.root, true)
	for ; n < len(edits); n++ {
		if edit := &edits[n]; some && (edit.Major < last.Major || edit.Major == last.Major && bytes.Compare(edit.Name, last.Name) <= 0) {
			break
		}
		last, some = tx.unlistedElement(k, &edits[n]), true
		s.forest.Push(&k.root, true, &last)
		k.modMain, k.modSub, k.history = last.Main, last.Sub, 0
		s.advanceBase(k, k.mod(), false)
	}
	return n
}

// isPlainPut reports whether the edit puts an element that is valid for a collection of that type
// and is not stream metadata.
func (e *Edit) isPlainPut(t Type) bool {
	return e.Kind == EditPut && !e.Meta && t.accepts(e.Value, e.Deadline)
}

// isStagedElement reports whether an old version belongs to an element of a staged key.
func (x *index) isStagedElement(ref uint32) bool {
	return x.oldVersion(ref).flags&oldIsElement != 0 && Keyspace(x.cell(x.oldElement(ref).cell).keyspace) == StagingSpace
}
