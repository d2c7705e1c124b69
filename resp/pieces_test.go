package resp

import (
	"bytes"
	"testing"
)

// Pieces and Reply make the same bytes as Append, in short pieces, wherever a piece ends.
func TestLongRepliesInPieces(t *testing.T) {
	text := bytes.Repeat([]byte("0123456"), pieceBytes/2)
	lengths := []int{0, aliasMin, len(text)}
	for n := pieceBytes - 40; n < pieceBytes+5; n += 3 {
		lengths = append(lengths, n)
	}
	for _, n := range lengths {
		p := RESP2 + Protocol(n%2)
		rest := []Value{Map(Int(7), Set(Null(), Double(1.5))), Raw(AppendBulk(nil, text[:n])), Bulk(text[:9])}
		v := Array(append([]Value{Bulk(text[:n])}, rest...)...)
		var r Reply
		r.Reset(p)
		r.Array(4)
		r.Bulk(text[:n])
		r.Put(Joined(rest...))
		want := v.Append(nil, p)
		if !bytes.Equal(r.Value().Append(nil, p), want) || r.Len() != int64(len(want)) {
			t.Errorf("a Reply with strings of %d bytes differs", n)
		}
		for _, pieces := range [][][]byte{v.Pieces(p), r.Value().Pieces(p)} {
			for _, piece := range pieces {
				if len(piece) == 0 || len(piece) > pieceBytes+pieceSlack {
					t.Errorf("strings of %d bytes: a piece of %d", n, len(piece))
				}
				clear(piece[len(piece):cap(piece)]) // its owner may append to it
			}
			if !bytes.Equal(bytes.Join(pieces, nil), want) {
				t.Errorf("the pieces with strings of %d bytes differ", n)
			}
		}
	}
}
