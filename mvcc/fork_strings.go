package mvcc

import "bytes"

// A long string that a fork makes becomes a draft. That needs no new kind of row: the draft is a short string of zeros, and each of its edits
// is a patch, with the offset as Major. The first edit has the last byte, so the string never moves. Pages of zeros are left out.
//
// A long string that a fork takes is only held, and looks cold in the fork. A request that changes it in place runs in apply, where that is
// cheap.

// draftPiece is the length of an edit at most. To apply it takes about a millisecond.
const draftPiece = 256 << 10

// lentString is a long string of the real store.
type lentString struct {
	*HeldValue
	whole []byte // a copy, if a command has needed one
}

// lendString gives a cell the value of a real item. The real store's lock is held, and may be released meanwhile.
func (f *Fork) lendString(c *cell, real View, it Item) {
	value := &lentString{}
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
	if f.loaded += it.Len; f.loaded > stringMax {
		panic(ErrNoFork)
	}
	whole, gaps := s.sparse()
	f.real.tellGaps(whole, gaps)
	s.whole = whole
	return whole
}

// isZero reports whether the first page of b has only zeros.
func isZero(b []byte) bool { return bytes.HasPrefix(zeros[:], b[:min(len(b), sparsePage)]) }

// longString makes a draft of a string. The cost of its patches stands for its number of elements.
func (o *outcome) longString(w *Write, it *Item) {
	if it.Cold || !o.f.o.LongStrings {
		panic(ErrNoFork)
	}
	d := Draft{Type: String, value: it.Value}
	for e := range d.patches {
		w.Elements += len(e.Value) + patchCost
	}
	w.Kind, w.Draft = WriteDraft, len(o.drafts)
	o.drafts = append(o.drafts, d)
}

// patches is Edits for a string.
func (d Draft) patches(yield func(*Edit) bool) {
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

// adoptString is Write for the draft of a string.
func (tx *Tx) adoptString(w *Write, ks Keyspace, draft []byte) bool {
	from, ok := tx.Lookup(DraftSpace, draft)
	if ok = ok && from.Type == String && int(from.patches) == w.Elements && ks != DraftSpace; ok {
		tx.Move(DraftSpace, draft, ks, w.Key, w.Attr)
	}
	return ok
}
