// Package replyqueue holds the replies of a session on their way to its socket, and bounds how many
// it may have requested at a time. It starts no goroutine, and only the session's loop uses it.
package replyqueue

import (
	"github.com/redoubt-db/redoubt/clients/internal/pieces"
	"github.com/redoubt-db/redoubt/resp"
)

// Queue holds the replies of a session that its transport does not have yet, in order. An
// offset counts the bytes since the connection was opened, so it stays valid while replies are
// added and sent:
//
//	| sent            | long                  | buf           |
//	0                 sentBytes                               End()
type Queue struct {
	sentBytes int64
	// long has the pieces of long replies, which are never copied, and the replies before them.
	// Invariant: if it is not empty, neither is buf once the current reply is complete.
	long   pieces.Queue
	buf    []byte
	Spares *Spares // of the session's loop

	// exemptEnd is the offset up to which replies reveal no write, and so need not wait for a sync.
	exemptEnd int64
	// NeverExempt is set once the client has turned replies off. It may then take any later reply
	// as the acknowledgement of its writes.
	NeverExempt bool

	provisional []*Provisional // that are not sent, in order
}

// Writer is the part of a transport that takes replies.
type Writer interface {
	Write(b []byte) (int, error)
	Give(piece []byte)
}

func (q *Queue) IsEmpty() bool { return len(q.buf) == 0 }

// SentBytes is the offset of the first reply that the transport does not have.
func (q *Queue) SentBytes() int64 { return q.sentBytes }

// BufferedBytes is the size of the replies after the last long one.
func (q *Queue) BufferedBytes() int { return len(q.buf) }

func (q *Queue) BufferCapacity() int { return cap(q.buf) }

func (q *Queue) LongBytes() int { return q.long.Len() }

// End returns the offset after the last reply.
func (q *Queue) End() int64 { return q.sentBytes + int64(q.long.Len()+len(q.buf)) }

func (q *Queue) Add(v resp.Value, proto resp.Protocol) { q.buf = v.Append(q.buffer(), proto) }

func (q *Queue) AddEncoded(reply []byte) { q.buf = append(q.buffer(), reply...) }

// AddOwned is AddEncoded for bytes that the queue may keep.
func (q *Queue) AddOwned(reply []byte) {
	if q.IsEmpty() {
		q.buf = reply
		return
	}
	q.AddEncoded(reply)
}

// AddPieces takes the beginning of a long reply. The caller then adds its last piece.
func (q *Queue) AddPieces(beginning [][]byte) {
	q.long.Give(q.buf)
	q.buf = nil
	for _, piece := range beginning {
		q.long.Give(piece)
	}
}

func (q *Queue) buffer() []byte {
	if q.buf == nil {
		return q.Spares.Get()
	}
	return q.buf
}

// ExemptFrom lets the replies from an offset on leave before a sync, unless earlier ones wait.
func (q *Queue) ExemptFrom(start int64) {
	if !q.NeverExempt && start == max(q.sentBytes, q.exemptEnd) {
		q.exemptEnd = q.End()
	}
}

// MayRevealWrites reports whether the replies have to wait for a sync that is in progress.
func (q *Queue) MayRevealWrites() bool { return !q.IsEmpty() && q.End() > q.exemptEnd }

func (q *Queue) send(end int64, to Writer) (writes, bytes int64) {
	start := q.sentBytes
	for ; q.sentBytes < end && q.long.Len() > 0; writes++ {
		piece := q.long.Take(int(end - q.sentBytes))
		q.sentBytes += int64(len(piece))
		to.Give(piece)
	}
	if n := min(int(end-q.sentBytes), len(q.buf)); n > 0 {
		buf := q.buf // a write that fails may Discard the queue
		to.Write(buf[:n])
		q.buf, q.sentBytes = buf[:copy(buf, buf[n:])], q.sentBytes+int64(n)
		writes++
	}
	if q.IsEmpty() && cap(q.buf) > KeepMax {
		q.Spares.Put(q.buf)
		q.buf = nil
	}
	return writes, q.sentBytes - start
}

// Discard drops the replies of a closed session.
func (q *Queue) Discard() { q.long, q.buf, q.provisional = pieces.Queue{}, nil, nil }
