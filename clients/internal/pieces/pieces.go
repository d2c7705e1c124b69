// Package pieces queues the bytes that wait for a socket. Long replies arrive in pieces and are not
// joined, because an event loop has no time to copy them.
package pieces

import "bytes"

// joinMax is the length up to which written bytes are added to the last piece.
const joinMax = 256 << 10

// Queue holds bytes in order. The zero value is empty.
type Queue struct {
	buffers    [][]byte
	totalBytes int
}

// Len returns the number of bytes.
func (q *Queue) Len() int { return q.totalBytes }

// Give adds a piece, which then belongs to the queue, with its capacity.
func (q *Queue) Give(piece []byte) {
	if len(piece) > 0 {
		q.buffers, q.totalBytes = append(q.buffers, piece), q.totalBytes+len(piece)
	}
}

// Write adds a copy of b.
func (q *Queue) Write(b []byte) {
	last := len(q.buffers) - 1
	if last < 0 || len(q.buffers[last])+len(b) > joinMax {
		q.Give(bytes.Clone(b))
		return
	}
	q.buffers[last], q.totalBytes = append(q.buffers[last], b...), q.totalBytes+len(b)
}

// Take removes the first piece, or at most limit bytes of it, and gives them to the caller. The
// queue must not be empty.
func (q *Queue) Take(limit int) []byte {
	piece := q.buffers[0]
	if len(piece) > limit {
		piece, q.buffers[0] = piece[:limit:limit], piece[limit:]
	} else {
		q.buffers[0], q.buffers = nil, q.buffers[1:]
	}
	q.totalBytes -= len(piece)
	return piece
}
