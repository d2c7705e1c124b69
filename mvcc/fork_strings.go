package mvcc

import "bytes"

// A long string that a fork makes becomes a draft. That needs no new kind of row: the draft is a short string of zeros, and each of its edits
// is a patch, with the offset as Major. The first edit has the last byte, so the string never moves. Pages of zeros are left out.
//
// A long string that a fork takes is only held, and looks cold in the fork. To change it in place
// or to rename it, the fork has to copy it, and the real store gets all of it again.

// rewrittenOfChange is how many bytes of a string a fork rewrites for each of ForkOptions.Few, even
// if only a few of them change.
const rewrittenOfChange = 1 << 10

// draftPiece is the length of an edit at most. To apply it takes about a millisecond.
const draftPiece = 256 << 10

// lentString is a long string of the real store.
type lentString struct {
	*HeldValue
	whole []byte // a copy, if a command has needed one
	home  uint32 // the cell for which it was taken
}

// lendString gives a cell the value of a real item. The real store's lock is held, and may be released meanwhile.
func (f *Fork) lendString(ref uint32, real View, it Item) {
	c, value := f.Store.cell(ref), &lentString{home: ref}
	if it.Cold {
		f.real.Pause().during(func() { value.whole = orNoFork(real.Load(it)) })
		value.HeldValue = &HeldValue{value: value.whole}
	} else {
		value.HeldValue = real.HoldValue(it)
	}
	f.Store.setCold(c, it.Len, Revision{Sub: uint32(len(f.strings))}) // the row is its index
	f.strings = append(f.strings, value)
}

// Held returns the value of a string that is cold in the fork, without a copy.
func (f *Fork) Held(it *Item) *HeldValue { return f.strings[it.row.Sub].HeldValue }

// loadString returns the value of a string that is cold in the fork.
func (f *Fork) loadString(it *Item) []byte {
	s := f.strings[it.row.Sub]
	if s.whole != nil {
		return s.whole
	}
	f.Batch.tx.allowance.Allocates(it.Len)
	whole, gaps := s.sparse()
	f.real.tellGaps(whole, gaps)
	s.whole = whole
	return whole
}

// isZero reports whether the first page of b has only zeros.
func isZero(b []byte) bool { return bytes.HasPrefix(zeros[:], b[:min(len(b), sparsePage)]) }

// MayRewriteString panics with ErrCopyTooLarge if a string of the real store is too long to be
// written again.
func (f *Fork) MayRewriteString(length int) {
	if !f.o.CopyAll && length/rewrittenOfChange > f.o.Few {
		panic(ErrCopyTooLarge)
	}
}

// ownString gives a cold cell a copy of its value, which can then be changed in place.
func (f *Fork) ownString(c *cell, whole []byte) {
	s := f.Store
	f.MayRewriteString(len(whole))
	f.Batch.tx.allowance.Allocates(len(whole))
	f.strings[s.valueRow(c).Sub].whole = nil
	s.freeValue(c)
	s.setValue(c, whole, Revision{})
}

// stringDraft makes a draft of a long string.
func (f *Fork) stringDraft(it *Item) Draft {
	if !f.o.LongStrings {
		panic(ErrNoFork)
	}
	d := Draft{Type: String, value: it.Value}
	if it.Cold {
		f.MayRewriteString(it.Len)
		d.value = f.loadString(it)
	}
	for e := range d.stringEdits {
		d.patches += len(e.Value) + patchCost
	}
	return d
}

// stringEdits is Edits for a string.
func (d Draft) stringEdits(yield func(*Edit) bool) {
	last := len(d.value) - 1
	more := yield(&Edit{Kind: EditPut, Major: uint64(last), Value: d.value[last:]})
	for from, to := 0, 0; more && from < last; from = max(to, from+sparsePage) {
		for to = from; to < last && to-from < draftPiece && !isZero(d.value[to:]); {
			to = min(to+sparsePage, last)
		}
		more = to == from || yield(&Edit{Kind: EditPut, Major: uint64(from), Value: d.value[from:to]})
	}
}

// MakeStringDraft begins the draft of a string.
func (tx *Tx) MakeStringDraft(key []byte, deadline int64) {
	tx.Put(DraftSpace, key, Attr{Type: String, Deadline: deadline}, zeros[:])
}
