// Package outbox queues the messages for another shard, and notifies their publishers. It has no
// sockets, clocks or goroutines.
package outbox

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/keyspace"
)

const (
	queuedBytesMax  = 32 << 20 // further messages are dropped
	requestBytesMax = 1 << 20  // a batch is never divided
	messageOverhead = 64
)

// Batch has the messages of one request of a client.
type Batch struct {
	list      []keyspace.PubSubMessage
	bytes     int
	at        time.Time
	done      func(receivers []int64)
	receivers []int64      // updated atomically
	awaited   atomic.Int32 // the queues for which it waits, and its creator
}

// NewBatch returns a batch that its creator must release. done may be nil.
func NewBatch(list []keyspace.PubSubMessage, now time.Time, done func(receivers []int64)) *Batch {
	b := &Batch{list: list, at: now, done: done, receivers: make([]int64, len(list))}
	for _, m := range list {
		b.bytes += len(m.Channel) + len(m.Payload) + messageOverhead
	}
	b.awaited.Store(1)
	return b
}

// Release calls done if the batch waits for nothing else.
func (b *Batch) Release() {
	if b.awaited.Add(-1) == 0 && b.done != nil {
		b.done(b.receivers)
	}
}

// Queue has the batches for one shard, of which one sender takes some at a time. Any goroutine may
// use it.
type Queue struct {
	mu        sync.Mutex // a batch's done is called with it
	batches   []*Batch
	bytes     int
	inFlight  int // the first batches
	isAwaited map[*Batch]bool
	isOverdue bool // publishers do not wait until the sender has caught up
}

// Add appends a batch, and reports whether the caller has to start a sender.
func (q *Queue) Add(b *Batch, isWorthWaiting bool) (needsSender bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.bytes >= queuedBytesMax && (q.isOverdue || !isWorthWaiting || b.done == nil) {
		return false
	}
	if isWorthWaiting && !q.isOverdue && b.done != nil {
		if q.isAwaited == nil {
			q.isAwaited = map[*Batch]bool{}
		}
		q.isAwaited[b] = true
		b.awaited.Add(1)
	}
	q.batches, q.bytes = append(q.batches, b), q.bytes+b.bytes
	return len(q.batches) == 1
}

// Next ends the request in flight, and returns the messages of the next one and the time of the
// first. receivers has a number for each earlier message, or is nil. If Next returns no messages,
// the sender exits.
func (q *Queue) Next(receivers []int64) (list []keyspace.PubSubMessage, since time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	hasSucceeded := receivers != nil
	for _, b := range q.batches[:q.inFlight] {
		counts := receivers[:min(len(receivers), len(b.list))]
		if receivers, q.bytes = receivers[len(counts):], q.bytes-b.bytes; q.isAwaited[b] {
			for i, n := range counts {
				atomic.AddInt64(&b.receivers[i], n)
			}
			delete(q.isAwaited, b)
			b.Release()
		}
	}
	clear(q.batches[:q.inFlight])
	if q.batches, q.inFlight = q.batches[q.inFlight:], 0; len(q.batches) == 0 {
		q.batches, q.isAwaited, q.isOverdue = nil, nil, false
		return nil, since
	}
	for size := 0; q.inFlight < len(q.batches) && size < requestBytesMax; q.inFlight++ {
		list, size = append(list, q.batches[q.inFlight].list...), size+q.batches[q.inFlight].bytes
	}
	if hasSucceeded && q.isOverdue && q.inFlight == len(q.batches) {
		q.isOverdue = false
		return list, q.batches[q.inFlight-1].at
	}
	return list, q.batches[0].at
}

// NewestInFlight returns the time of the last message that Next has returned.
func (q *Queue) NewestInFlight() time.Time {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.batches[q.inFlight-1].at
}

// StopWaiting releases the publishers. Their messages stay in the queue.
func (q *Queue) StopWaiting() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for b := range q.isAwaited {
		b.Release()
	}
	q.isAwaited, q.isOverdue = nil, len(q.batches) > 0
}
