package keyspace

import (
	"bytes"
	"slices"

	"github.com/redoubt-db/redoubt/mvcc"
)

// addToString is AddToDraft for a string. It skips edits that do not fit, which Accept notices.
func (tx *Tx) addToString(key []byte, edits []mvcc.Edit) {
	if _, ok := tx.mv.Lookup(mvcc.DraftSpace, key); !ok {
		tx.mv.MakeStringDraft(key, tx.counted+draftLife)
	}
	for _, e := range edits {
		if it, _ := tx.mv.Lookup(mvcc.DraftSpace, key); it.Type == mvcc.String && e.Major < dumpBytesMax {
			tx.mv.PatchLong(mvcc.DraftSpace, key, it.Attr, tx.Value(it), int(e.Major), e.Value)
		}
	}
}

// text returns the value of a string, for Len and Read only. On a fork it does not copy a long one.
func (tx *Tx) text(it mvcc.Item) Text {
	if f := tx.Fork(); f != nil && it.Cold {
		return Text{held: f.Held(&it)}
	}
	return Text{plain: tx.Value(it)}
}

// inPieces returns the result of the operation. n is the length of the longest text. Pieces stay in the processor's cache, and those with only
// zeros take no memory. The budget, which may be nil, has paid already, and only lets a fork be aborted.
func (op BitOp) inPieces(texts []Text, n int, b *Budget) []byte {
	pieces, out := make([][]byte, len(texts)), mvcc.Zeros(n)
	result := make([]byte, min(n, textPiece))
	for at := 0; at < n; at += textPiece {
		texts, pieces = withoutEnded(texts, pieces, at)
		for i, t := range texts {
			from, to := min(at, t.Len()), min(at+textPiece, t.Len())
			if b != nil && b.fork != nil {
				b.checkFork(int64((to - from) / bytesOfStep))
			}
			if t.held == nil {
				pieces[i] = t.plain[from:to]
			} else {
				pieces[i] = slices.Grow(pieces[i][:0], to-from)[:to-from]
				t.Read(pieces[i], from)
			}
		}
		result = result[:min(textPiece, n-at)]
		clear(result)
		if op.into(result, pieces); bytes.Count(result, []byte{0}) < len(result) {
			copy(out[at:], result)
		}
	}
	return out
}

// withoutEnded drops the texts that end before an offset, with their pieces. It leaves the first text and one that has ended, since no operation
// depends on how many more there are.
func withoutEnded(texts []Text, pieces [][]byte, at int) ([]Text, [][]byte) {
	n, some := 1, false
	for i := 1; i < len(texts); i++ {
		if ended := texts[i].Len() <= at; !ended || !some {
			texts[n], pieces[n], some = texts[i], pieces[i], some || ended
			n++
		}
	}
	return texts[:n], pieces[:n]
}
