package mvcc

import "bytes"

// A long string that a scratch store creates becomes a staged key. That needs no new kind of row:
// the staged key starts as a short string of zeros, and each of its edits is a patch, with the
// offset as Major. The first edit writes the last byte, so the string never moves. Pages of zeros
// are omitted.
//
// A long string that a scratch store imports is only pinned, and appears cold in the scratch store.
// To change it in place or to rename it, the scratch store has to copy it, and the whole string is
// written to the real store again.

// rewriteBytesPerWeight is how many bytes of a string may be rewritten per unit of
// ScratchOptions.SmallWeightMax, even if only a few of them change.
const rewriteBytesPerWeight = 1 << 10

// stagedEditBytesMax is the maximum length of an edit. Applying one takes about a millisecond.
const stagedEditBytesMax = 256 << 10

// borrowedString is a long string of the real store.
type borrowedString struct {
	*PinnedValue
	whole []byte // a copy, if a command has needed one
	cell  uint32 // the cell for which it was imported
}

// borrowString gives a cell the value of an item of the real store. The real store's lock is held,
// and may be released temporarily.
func (f *ScratchStore) borrowString(ref uint32, real View, it Item) {
	c, value := f.Store.cell(ref), &borrowedString{cell: ref}
	if it.Cold {
		f.real.Pause().during(func() { value.whole = orFallBack(real.Load(it)) })
		value.PinnedValue = &PinnedValue{value: value.whole}
	} else {
		value.PinnedValue = real.PinValue(it)
	}
	f.Store.setCold(c, it.Len, Revision{Sub: uint32(len(f.strings))}) // the row is its index
	f.strings = append(f.strings, value)
}

// Pinned returns the value of a string that is cold in the scratch store, without copying it.
func (f *ScratchStore) Pinned(it *Item) *PinnedValue { return f.strings[it.row.Sub].PinnedValue }

// loadString returns the value of a string that is cold in the scratch store.
func (f *ScratchStore) loadString(it *Item) []byte {
	s := f.strings[it.row.Sub]
	if s.whole != nil {
		return s.whole
	}
	f.Batch.tx.allowance.NoteAllocation(it.Len)
	whole, gaps := s.sparse()
	f.real.notifyGaps(whole, gaps)
	s.whole = whole
	return whole
}

// isZero reports whether the first page of b has only zeros.
func isZero(b []byte) bool { return bytes.HasPrefix(zeros[:], b[:min(len(b), sparsePage)]) }

// CheckStringRewrite panics with ErrCopyTooLarge if a string of the real store is too long to be
// written again.
func (f *ScratchStore) CheckStringRewrite(length int) {
	if !f.o.CopyAll && length/rewriteBytesPerWeight > f.o.SmallWeightMax {
		panic(ErrCopyTooLarge)
	}
}

// ownString gives a cold cell a copy of its value, which can then be changed in place.
func (f *ScratchStore) ownString(c *cell, whole []byte) {
	s := f.Store
	f.CheckStringRewrite(len(whole))
	f.Batch.tx.allowance.NoteAllocation(len(whole))
	f.strings[s.valueRow(c).Sub].whole = nil
	s.freeValue(c)
	s.setValue(c, whole, Revision{})
}

// stageString returns a StagedKey for a long string.
func (f *ScratchStore) stageString(it *Item) StagedKey {
	if !f.o.LongStrings {
		panic(ErrNeedsRealStore)
	}
	d := StagedKey{Type: it.Type, value: it.Value}
	if it.Cold {
		f.CheckStringRewrite(it.Len)
		d.value = f.loadString(it)
	}
	for e := range d.stringEdits {
		d.patches += len(e.Value) + patchCost
	}
	return d
}

// stringEdits is Edits for a string.
func (d StagedKey) stringEdits(yield func(*Edit) bool) {
	last := len(d.value) - 1
	more := yield(&Edit{Kind: EditPut, Major: uint64(last), Value: d.value[last:]})
	for from, to := 0, 0; more && from < last; from = max(to, from+sparsePage) {
		for to = from; to < last && to-from < stagedEditBytesMax && !isZero(d.value[to:]); {
			to = min(to+sparsePage, last)
		}
		more = to == from || yield(&Edit{Kind: EditPut, Major: uint64(from), Value: d.value[from:to]})
	}
}

// MakeStagedValue creates the staged key for a type with one value.
func (tx *Tx) MakeStagedValue(key []byte, t Type, deadline int64) {
	tx.Put(StagingSpace, key, Attr{Type: t, Deadline: deadline}, zeros[:])
}
