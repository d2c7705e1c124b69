package etcd

import (
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// A ReadIndex request costs as much as several calls. So if many reads were waiting when the last
// request completed, the next request is delayed until the same number is waiting. The delay is at
// most twice the duration of the last request: short on an idle machine, and longer when the CPUs
// are busy.
const (
	batchReadsMin = 4  // fewer are not worth waiting for
	batchReadsMax = 32 // more would save little
	batchWaitMax  = 3 * time.Millisecond
)

// readBatcher lets linearizable reads share ReadIndex requests. One request is in flight at a time,
// and it serves only reads that began before it was sent.
type readBatcher struct {
	readIndex func(done func(error)) // replica.Replica.ReadIndex

	mu          sync.Mutex
	inFlight    bool
	nextRequest *readIndexRequest // not sent yet; nil if no read is waiting for it
	targetReads int               // nextRequest is delayed until it has this many reads or the timer fires
	delayTimer  *time.Timer
}

type readIndexRequest struct {
	readCount int
	done      chan struct{}
	err       error
}

// join returns the request that will serve a read which begins now.
func (r *readBatcher) join() *readIndexRequest {
	r.mu.Lock()
	defer r.unlockAndSend()
	if r.nextRequest == nil {
		r.nextRequest = &readIndexRequest{done: make(chan struct{})}
	}
	r.nextRequest.readCount++
	return r.nextRequest
}

// unlockAndSend releases mu, and sends the next request if it is due.
func (r *readBatcher) unlockAndSend() {
	q := r.nextRequest
	if r.inFlight || q == nil || q.readCount < r.targetReads {
		r.mu.Unlock()
		return
	}
	if r.delayTimer != nil {
		r.delayTimer.Stop()
	}
	r.inFlight = true
	r.nextRequest = nil
	r.targetReads = 0
	r.delayTimer = nil
	r.mu.Unlock()
	sentAt := time.Now()
	r.readIndex(func(err error) { r.complete(q, err, time.Since(sentAt)) })
}

func (r *readBatcher) complete(q *readIndexRequest, err error, took time.Duration) {
	r.mu.Lock()
	defer r.unlockAndSend()
	r.inFlight = false
	if err != nil {
		q.err = rpctypes.ErrGRPCTimeout
	}
	close(q.done)
	waiting := q.readCount
	if r.nextRequest != nil {
		waiting += r.nextRequest.readCount
	}
	if waiting >= batchReadsMin {
		r.targetReads, r.delayTimer = min(waiting, batchReadsMax), time.AfterFunc(min(2*took, batchWaitMax), r.stopWaiting)
	}
}

func (r *readBatcher) stopWaiting() {
	r.mu.Lock()
	defer r.unlockAndSend()
	r.targetReads = 0
}
