package replica

import (
	"github.com/redoubt-db/redoubt/internal/buffers"
	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// A long batch collects its requests in the buffer that becomes its entry. The headers are written
// before them when it is first proposed:
//
//	unused | Raft's header | the machine's header | requests | unused
//
// Raft may read those bytes for as long as it likes. So a further proposal of the batch, whose
// headers differ, gets a copy.

const (
	headroomBytes = 128 // for both headers
	slackBytes    = 256 // for what callers append without announcing it, such as a client's name
)

// reserve makes space for size more bytes of requests. A batch probably grows to expectedSize.
func (b *Batch[L]) reserve(pool *buffers.Pool, size, expectedSize int) {
	length := len(b.EncodedRequests)
	if !buffers.IsWorthwhile(length+size) || b.buffer != nil && length+size+slackBytes <= cap(b.EncodedRequests) {
		return
	}
	next := pool.Get(headroomBytes + max(length+size, 2*length, expectedSize) + slackBytes)
	if next == nil {
		return
	}
	requests := append(next.Bytes[headroomBytes:headroomBytes], b.EncodedRequests...)
	b.releaseBuffer()
	b.EncodedRequests, b.shortRequests, b.buffer = requests, b.EncodedRequests, next
}

// releaseBuffer discards the requests if they have a buffer.
func (b *Batch[L]) releaseBuffer() {
	if b.buffer != nil {
		b.buffer.Release()
		b.EncodedRequests, b.buffer, b.isBufferShared = b.shortRequests, nil, false
	}
}

// entry returns a command for one proposal of a sealed batch, with a reference of its own.
func (b *Batch[L]) entry(pool *buffers.Pool) raftmsg.Entry {
	requests, start := b.EncodedRequests, headroomBytes-len(b.encodedHeader)-raftmsg.CommandHeaderLen
	// The requests have left the buffer if a caller has appended more than it announced.
	if b.isBufferShared || start < 0 || !b.buffer.Suits(len(requests)) || &requests[0] != &b.buffer.Bytes[headroomBytes] {
		return raftmsg.NewCommand(pool, b.encodedHeader, requests)
	}
	b.isBufferShared = true
	end := headroomBytes + len(requests)
	data := b.buffer.Bytes[start:end:end]
	copy(data[raftmsg.CommandHeaderLen:], b.encodedHeader)
	return raftmsg.Entry{Data: data, Buffer: b.buffer.Retain()}
}
