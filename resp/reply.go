package resp

import (
	"errors"
	"slices"
)

// Limits of a Reply.
const (
	replyRetainedMax = 1 << 20 // bytes of the largest buffer that is kept for the next reply
	bytesPerValue    = 24      // estimated bytes of a value, for the first allocation
)

// Reply builds a long reply by encoding it value by value. A tree of Values takes memory of its own
// first; for LRANGE of 600 items it takes twice the time. An aggregate begins with its number of
// values, and the caller must then add as many.
//
//	r.Reset(RESP3)
//	r.Map(1); r.Bulk("field"); r.Bulk("value")
//	return r.Value()
//
// The values are encoded for one protocol, so only a handler that knows the connection's protocol
// may use a Reply.
type Reply struct {
	// Most is the largest length of the reply in bytes; 0 means no limit. Bulk panics with
	// ErrTooLong instead of exceeding it.
	Most int64

	finishedPieces []Value // the pieces before buf: see pieces.go
	finishedBytes  int64   // their total length
	buf            []byte
	proto          Protocol
}

// ErrTooLong reports that a reply would exceed Reply.Most.
var ErrTooLong = errors.New("resp: reply is too long")

// Reset starts another reply. It reuses the buffer, so the Value of the previous reply is no longer
// valid.
func (r *Reply) Reset(p Protocol) {
	r.finishedPieces, r.finishedBytes = nil, 0
	r.proto, r.buf = p, r.buf[:0]
	if cap(r.buf) > replyRetainedMax {
		r.buf = nil
	}
}

// Value returns the reply, which is valid until Reset.
func (r *Reply) Value() Value {
	if r.finishedPieces == nil {
		return Raw(r.buf)
	}
	return Joined(append(slices.Clip(r.finishedPieces), Raw(r.buf))...)
}

// Array begins an array of n values.
func (r *Reply) Array(n int) { r.head('*', n) }

// Set begins a set of n values.
func (r *Reply) Set(n int) {
	if r.proto == RESP3 {
		r.head('~', n)
	} else {
		r.head('*', n)
	}
}

// Map begins a map of n pairs of values.
func (r *Reply) Map(n int) {
	if r.proto == RESP3 {
		r.head('%', n)
	} else {
		r.head('*', 2*n)
	}
}

func (r *Reply) head(mark byte, n int) {
	r.buf = AppendHeader(slices.Grow(r.buf, max(0, min(n*bytesPerValue, pieceBytes-len(r.buf)))), mark, n)
}

// Bulk adds a bulk string, which it copies.
func (r *Reply) Bulk(b []byte) {
	if r.Most > 0 && r.finishedBytes+int64(len(r.buf)+len(b)) > r.Most {
		panic(ErrTooLong)
	}
	if len(r.buf)+len(b) > pieceBytes {
		r.longBulk(b)
		return
	}
	r.buf = AppendBulk(r.buf, b)
}

// Put adds any value.
func (r *Reply) Put(v Value) { r.put(v, false) }

// Len returns how many bytes the reply has so far.
func (r *Reply) Len() int64 { return r.finishedBytes + int64(len(r.buf)) }

// Double adds a double.
func (r *Reply) Double(f float64) { r.buf = AppendDouble(r.buf, f, r.proto) }

// AppendBulk writes a bulk string.
func AppendBulk(dst, b []byte) []byte {
	switch n := len(b); {
	case n < 10:
		dst = append(dst, '$', '0'+byte(n), '\r', '\n')
	case n < 100:
		dst = append(dst, '$', '0'+byte(n/10), '0'+byte(n%10), '\r', '\n')
	default:
		dst = AppendHeader(dst, '$', n)
	}
	dst = append(dst, b...)
	return append(dst, '\r', '\n')
}
