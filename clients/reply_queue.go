package clients

import (
	"github.com/redoubt-db/redoubt/clients/internal/pieces"
	"github.com/redoubt-db/redoubt/resp"
)

// replyQueue holds the replies of a session that its transport does not have yet, in order. An
// offset counts the bytes since the connection was opened, so it stays valid while replies are
// added and sent:
//
//	| sent            | long                  | buf           |
//	0                 sentBytes                               end()
type replyQueue struct {
	sentBytes int64
	// long has the pieces of long replies, which are never copied, and the replies before them.
	// Invariant: if it is not empty, neither is buf once the current reply is complete.
	long   pieces.Queue
	buf    []byte
	spares *spareBuffers // of the session's loop

	// exemptEnd is the offset up to which replies reveal no write, and so need not wait for a sync.
	exemptEnd int64
	// neverExempt is set once the client has turned replies off. It may then take any later reply
	// as the acknowledgement of its writes.
	neverExempt bool
}

// replyWriter is the part of a clientTransport that takes replies.
type replyWriter interface {
	Write(b []byte) (int, error)
	Give(piece []byte)
}

func (q *replyQueue) isEmpty() bool { return len(q.buf) == 0 }

// bufferedBytes is the size of the replies after the last long one.
func (q *replyQueue) bufferedBytes() int { return len(q.buf) }

func (q *replyQueue) bufferCapacity() int { return cap(q.buf) }

func (q *replyQueue) longBytes() int { return q.long.Len() }

// end returns the offset after the last reply.
func (q *replyQueue) end() int64 { return q.sentBytes + int64(q.long.Len()+len(q.buf)) }

func (q *replyQueue) add(v resp.Value, proto resp.Protocol) { q.buf = v.Append(q.buffer(), proto) }

func (q *replyQueue) addEncoded(reply []byte) { q.buf = append(q.buffer(), reply...) }

// addOwned is addEncoded for bytes that the queue may keep.
func (q *replyQueue) addOwned(reply []byte) {
	if q.isEmpty() {
		q.buf = reply
		return
	}
	q.addEncoded(reply)
}

// addPieces takes the beginning of a long reply. The caller then adds its last piece.
func (q *replyQueue) addPieces(beginning [][]byte) {
	q.long.Give(q.buf)
	q.buf = nil
	for _, piece := range beginning {
		q.long.Give(piece)
	}
}

func (q *replyQueue) buffer() []byte {
	if q.buf == nil {
		return q.spares.get()
	}
	return q.buf
}

// exemptFrom lets the replies from an offset on leave before a sync, unless earlier ones wait.
func (q *replyQueue) exemptFrom(start int64) {
	if !q.neverExempt && start == max(q.sentBytes, q.exemptEnd) {
		q.exemptEnd = q.end()
	}
}

// mayRevealWrites reports whether the replies have to wait for a sync that is in progress.
func (q *replyQueue) mayRevealWrites() bool { return !q.isEmpty() && q.end() > q.exemptEnd }

// sendUpTo passes on the replies before an offset, and returns the number of writes and bytes.
func (q *replyQueue) sendUpTo(end int64, to replyWriter) (writes, bytes int64) {
	start := q.sentBytes
	for ; q.sentBytes < end && q.long.Len() > 0; writes++ {
		piece := q.long.Take(int(end - q.sentBytes))
		q.sentBytes += int64(len(piece))
		to.Give(piece)
	}
	if n := min(int(end-q.sentBytes), len(q.buf)); n > 0 {
		buf := q.buf // a write that fails may discard the queue
		to.Write(buf[:n])
		q.buf, q.sentBytes = buf[:copy(buf, buf[n:])], q.sentBytes+int64(n)
		writes++
	}
	if q.isEmpty() && cap(q.buf) > bufferKeepMax {
		q.spares.put(q.buf)
		q.buf = nil
	}
	return writes, q.sentBytes - start
}

// discard drops the replies of a closed session.
func (q *replyQueue) discard() { q.long, q.buf = pieces.Queue{}, nil }
