// Package pieces queues the bytes that wait for a socket. Long replies arrive in pieces and are not
// joined, because an event loop has no time to copy them. Many sockets may wait for the same piece.
package pieces

import "bytes"

// joinMax is the length up to which written bytes are added to the last piece.
const joinMax = 256 << 10

// Queue holds bytes in order. The zero value is empty, and an empty queue holds no memory.
type Queue struct {
	buffers    [][]byte
	totalBytes int
	ownsLast   bool // the last piece is a copy, to which Write may append
}

// Len returns the number of bytes.
func (q *Queue) Len() int { return q.totalBytes }

// Give adds a piece, which nobody may change any more. The queue does not change it either.
func (q *Queue) Give(piece []byte) {
	if len(piece) > 0 {
		q.buffers, q.totalBytes, q.ownsLast = append(q.buffers, piece), q.totalBytes+len(piece), false
	}
}

// Write adds a copy of b.
func (q *Queue) Write(b []byte) {
	if last := len(q.buffers) - 1; q.ownsLast && len(q.buffers[last])+len(b) <= joinMax {
		q.buffers[last], q.totalBytes = append(q.buffers[last], b...), q.totalBytes+len(b)
	} else if len(b) > 0 {
		q.Give(bytes.Clone(b))
		q.ownsLast = true
	}
}

// First returns the first piece. The queue must not be empty.
func (q *Queue) First() []byte { return q.buffers[0] }

// Take removes and returns the first piece, or at most limit bytes of it. The caller must not
// change them. The queue must not be empty.
func (q *Queue) Take(limit int) []byte {
	piece := q.buffers[0]
	if len(piece) > limit {
		piece, q.buffers[0] = piece[:limit], piece[limit:]
	} else {
		q.buffers[0], q.buffers = nil, q.buffers[1:]
	}
	if q.totalBytes -= len(piece); q.totalBytes == 0 {
		*q = Queue{}
	}
	return piece[:len(piece):len(piece)]
}
