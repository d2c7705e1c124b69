package resp

import "slices"

// A long reply is stored in pieces. A single slice would be copied each time it grows. Go cannot
// interrupt a copy, so the garbage collector, and with it the whole program, would have to wait for
// the copy to finish.
const (
	pieceBytes = 512<<10 - pieceSlack
	pieceSlack = 1 << 10  // extra capacity for headers and numbers after pieceBytes
	aliasMin   = 32 << 10 // shorter Raw values are copied into a piece
)

// Pieces is like Encode, for a reply of any length. It returns at least one piece, and each has at
// most about half a megabyte. The pieces may alias Raw values, but no other strings of v.
func (v Value) Pieces(p Protocol) [][]byte {
	r := Reply{proto: p}
	r.put(v, true)
	pieces := make([][]byte, 0, len(r.finishedPieces)+1)
	for _, piece := range r.finishedPieces {
		pieces = append(pieces, piece.bytes())
	}
	if len(r.buf) > 0 || len(pieces) == 0 {
		pieces = append(pieces, r.buf)
	}
	return pieces
}

// BulkFrom adds a bulk string of n bytes. read fills dst with the bytes from an offset on. It
// panics as Bulk does.
func (r *Reply) BulkFrom(n int, read func(dst []byte, at int)) {
	if r.Most > 0 && r.Len()+int64(n) > r.Most {
		panic(ErrTooLong)
	}
	r.buf = AppendHeader(r.buf, '$', n)
	r.fill(n, read)
	r.buf = append(r.buf, '\r', '\n')
}

func (r *Reply) longBulk(b []byte) {
	r.buf = AppendHeader(r.buf, '$', len(b))
	r.write(b)
	r.buf = append(r.buf, '\r', '\n')
}

func (r *Reply) put(v Value, alias bool) {
	switch v.kind {
	case kindArray, kindSet, kindPush, kindMap, kindJoined:
		r.nextPieceIfFull()
		r.buf = v.appendListHead(r.buf, r.proto)
		for _, item := range v.list() {
			r.put(item, alias)
		}
	case kindBulk:
		if b := v.bytes(); len(r.buf)+len(b) > pieceBytes {
			r.longBulk(b)
		} else {
			r.buf = AppendBulk(r.buf, b)
		}
	case kindRaw:
		if !alias || v.numberOrLen < aliasMin {
			r.write(v.bytes())
			return
		}
		for piece := range slices.Chunk(v.bytes(), pieceBytes+pieceSlack) {
			r.finishPiece(piece)
		}
		r.finishPiece(nil)
	default:
		r.nextPieceIfFull()
		r.buf = v.Append(r.buf, r.proto)
	}
}

func (r *Reply) write(b []byte) { r.fill(len(b), func(dst []byte, at int) { copy(dst, b[at:]) }) }

func (r *Reply) fill(n int, read func(dst []byte, at int)) {
	r.nextPieceIfFull()
	for at := 0; at < n; r.nextPieceIfFull() {
		from, some := len(r.buf), min(n-at, pieceBytes-len(r.buf))
		r.buf = slices.Grow(r.buf, some)[:from+some]
		read(r.buf[from:], at)
		at += some
	}
}

// nextPieceIfFull starts the next piece if the current one is full.
func (r *Reply) nextPieceIfFull() {
	if len(r.buf) >= pieceBytes {
		r.finishPiece(make([]byte, 0, pieceBytes+pieceSlack))
	}
}

func (r *Reply) finishPiece(next []byte) {
	if len(r.buf) > 0 {
		r.finishedPieces, r.finishedBytes = append(r.finishedPieces, Raw(r.buf)), r.Len()
	}
	r.buf = next
}
