package keyspace

import (
	"fmt"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/redoubt-db/redoubt/mvcc"
)

const (
	// textQuickMax is how many bytes of a string an event loop or apply may walk over. That takes about a millisecond.
	textQuickMax = 4 << 20

	textPiece = 32 << 10 // bytes that a walk takes at once; they stay in the processor's cache
)

// Text is a string of any length, for reading. It is valid as long as its view. If the view pauses, it is read without the lock.
type Text struct {
	v     *View
	plain []byte
	held  *mvcc.HeldValue // instead of plain
}

// Text is String for a command that may read much of it.
func (v *View) Text(key []byte) (t Text, ok bool, err error) {
	it, ok := v.Lookup(key)
	if !ok {
		return Text{v: v}, false, nil
	}
	if it.Type != mvcc.String {
		return Text{v: v}, false, ErrWrongType
	}
	v.noteUse(it)
	return v.text(it), true, nil
}

func (v *View) text(it mvcc.Item) Text {
	switch {
	case v.kept != nil:
		return Text{v: v, held: v.kept.keys[string(it.Key)].value}
	case !v.Pauses || it.Cold:
		return Text{v: v, plain: v.Peek(it)}
	case it.Len < mvcc.HeldLeast:
		return Text{v: v, plain: v.stay(it.Value)}
	}
	h, value := v.holdings(), v.mv.HoldValue(it)
	h.values = append(h.values, value)
	return Text{v: v, held: value}
}

// Len returns the length in bytes.
func (t Text) Len() int {
	if t.held != nil {
		return t.held.Len()
	}
	return len(t.plain)
}

// Read fills dst with the bytes from an offset on. There must be that many.
func (t Text) Read(dst []byte, at int) {
	if t.held != nil {
		t.held.Read(dst, at)
	} else {
		copy(dst, t.plain[at:])
	}
}

// sparseLeast is the length from which the copy of a text leaves out its gaps.
const sparseLeast = 64 << 20

// Bytes returns all of the text in one slice.
func (t Text) Bytes() (b []byte) {
	if t.held == nil {
		return t.plain
	}
	t.v.Unlocked(func() {
		if t.Len() >= sparseLeast {
			b = t.held.Sparse()
			return
		}
		b = make([]byte, t.Len())
		t.held.Read(b, 0)
	})
	return b
}

// each calls fn with the bytes from..to in pieces, until fn returns false. A hurried view notes NeedLong if that takes too long.
func (t Text) each(from, to int, fn func(piece []byte, at int) bool) {
	t.v.Unlocked(func() {
		var piece []byte
		for at := from; at < to; at += len(piece) {
			if at > from && t.tooLong(to-from) {
				return
			}
			if n := min(textPiece, to-at); t.held == nil {
				piece = t.plain[at : at+n]
			} else {
				piece = slices.Grow(piece[:0], n)[:n]
				t.held.Read(piece, at)
			}
			if !fn(piece, at) {
				return
			}
		}
	})
}

func (t Text) tooLong(n int) bool {
	if n <= textQuickMax || !t.v.Hurried() {
		return false
	}
	t.v.PutOff()
	return true
}

// eachBits is each for the bits from..to, both included. fn gets the number of the piece's first bit, and the range within the piece.
func (t Text) eachBits(from, to int64, fn func(piece []byte, base, from, to int64) bool) {
	if from > to {
		return
	}
	t.each(int(from/8), int(to/8)+1, func(piece []byte, at int) bool {
		base := int64(at) * 8
		return fn(piece, base, max(from-base, 0), min(to-base, int64(len(piece))*8-1))
	})
}

// CountBits is the function CountBits for a text.
func (t Text) CountBits(from, to int64) (n int64) {
	t.eachBits(from, to, func(piece []byte, _, from, to int64) bool {
		n += CountBits(piece, from, to)
		return true
	})
	return n
}

// FirstBit is the function FirstBit for a text.
func (t Text) FirstBit(bit byte, from, to int64) int64 {
	pos := int64(-1)
	t.eachBits(from, to, func(piece []byte, base, from, to int64) bool {
		if at := FirstBit(piece, bit, from, to); at >= 0 {
			pos = base + at
		}
		return pos < 0
	})
	return pos
}

// Digest is the function Digest for a text.
func (t Text) Digest() []byte {
	if t.Len() <= textPiece {
		return Digest(t.Bytes())
	}
	sum := xxh3.New()
	t.each(0, t.Len(), func(piece []byte, _ int) bool {
		sum.Write(piece)
		return true
	})
	return fmt.Appendf(nil, "%0*x", digestLen, sum.Sum64())
}

// Fetch reads the long strings among some keys from disk, up to most bytes, and releases the lock meanwhile. The result is for View.Reuse, of a
// view that is made afterwards. That view reads again what has changed, or could not be read.
func (s *Space) Fetch(db uint32, args [][]byte, positions []int, most int64) []mvcc.Loaded {
	var values loaded
	for _, at := range positions[:min(len(positions), loadedMax)] {
		v := s.View(db, 0, 0, true)
		it, _ := v.mv.Lookup(v.ks, args[at])
		if _, again := values.find(&it); again || !it.Cold || it.Len < mvcc.LongString || int64(it.Len) > most {
			continue
		}
		most, v.Pauses = most-int64(it.Len), true
		v.Unlocked(func() {
			if b, err := v.mv.Load(it); err == nil {
				values.add(&it, b)
			}
		})
	}
	return values
}
