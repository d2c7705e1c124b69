package clients

import "slices"

// readIndexRequest is the ReadIndex request for one batch of reads.
type readIndexRequest struct {
	batch *readBatch // nil once the batch has run
	err   error      // the request failed, but the batch has to wait for an earlier one
}

// readIndexQueue holds the requests whose batches have not run yet, in the order in which they were
// sent. A pipelining client may have reads in several batches, so the batches must run in this
// order. The responses may arrive in another order, for example if there was no leader for the
// first request but there was one for the second.
type readIndexQueue struct{ requests []*readIndexRequest }

func (q *readIndexQueue) add(t *readBatch) *readIndexRequest {
	a := &readIndexRequest{batch: t}
	q.requests = append(q.requests, a)
	return a
}

// complete handles the response to a request, and runs the batches that can run now. If this node
// may answer a batch, it may also answer all earlier ones, because it has applied everything that
// was committed when they were requested.
//
//	requests 1 2 3 are in flight
//	2 succeeds: batches 1 and 2 run
//	1 succeeds: nothing is left to do
//	3 fails:    batch 3 runs with the error
func (q *readIndexQueue) complete(a *readIndexRequest, err error, run func(*readBatch, error)) {
	if a.batch == nil {
		return
	}
	a.err = err
	if err == nil {
		q.run(slices.Index(q.requests, a)+1, nil, run)
	}
	for len(q.requests) > 0 && q.requests[0].err != nil {
		q.run(1, q.requests[0].err, run)
	}
}

// runAll runs all batches. The caller has found that this node may read without a ReadIndex.
func (q *readIndexQueue) runAll(run func(*readBatch, error)) { q.run(len(q.requests), nil, run) }

func (q *readIndexQueue) run(n int, err error, run func(*readBatch, error)) {
	due := q.requests[:n]
	q.requests = q.requests[n:]
	for i, a := range due {
		t := a.batch
		a.batch, due[i] = nil, nil
		run(t, err)
	}
}
