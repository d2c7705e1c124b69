package replica

import (
	"errors"
	"time"

	"github.com/lni/dragonboat/v4"
)

// errRetryRead means that the read was refused and has to be retried.
var errRetryRead = errors.New("replica: read turned away")

// pendingRead is a call of ReadIndex that waits until this node may read.
type pendingRead struct {
	state       *dragonboat.RequestState // nil if the request was refused and has to be retried
	leader      *Leader                  // the leader at the time of the request
	requestedAt time.Time                // zero until the clock was first read for it, which is seldom necessary
	done        func(error)
}

// ReadIndex calls done(nil) when this node has applied everything that was committed on any node
// when ReadIndex was called. Reads of the local machine are then linearizable. done is called
// exactly once, from another goroutine or before ReadIndex returns, and must not block. It gets
// ErrNoQuorum after Options.ReadTimeout, and ErrClosed when the replica closes.
//
// Without a lease a call costs a round trip, for any number of reads. So event loops call it once
// per iteration.
func (r *Replica) ReadIndex(done func(error)) {
	switch {
	case r.IsSingleNode():
		done(nil)
	case r.hasPeers() && !r.opts.useStockReadIndex:
		r.readTracker.Read(done)
	default:
		r.readThroughRaft(done)
	}
}

// readThroughRaft is ReadIndex by dragonboat's protocol, which works with members of any version.
func (r *Replica) readThroughRaft(done func(error)) {
	item := pendingRead{leader: r.leader.Load(), done: done}
	item.state, _ = r.requestReadIndex() // if it is refused, awaitReads retries
	if !r.pendingReads.push(item) {
		done(ErrClosed)
	}
}

// requestReadIndex does not use INodeUser's ReadIndex, which does not wake Raft's goroutine, so
// that a read would wait for the next tick.
func (r *Replica) requestReadIndex() (*dragonboat.RequestState, error) {
	r.raftCallGate.RLock()
	defer r.raftCallGate.RUnlock()
	if r.raftCallGate.closed {
		return nil, ErrClosed
	}
	return r.nodeHost.ReadIndex(shardID, r.raftTimeout(r.opts.ReadTimeout))
}

// awaitReads completes reads in the order of their requests, which is the order of the answers.
// When one is not answered in time, the reads after it stop waiting for it, and all are polled; see
// overdueReads.
func (r *Replica) awaitReads() {
	poll := time.NewTicker(pollInterval)
	defer poll.Stop()
	overdue := overdueReads{replica: r}
	var items []pendingRead
	for {
		clear(items)
		items = r.pendingReads.take(items[:0])
		for i := range items {
			err := r.awaitRead(&items[i], &overdue, poll.C)
			if err == errRetryRead {
				overdue.add(items[i:])
				break
			}
			r.singleNode.onReadResult(err)
			items[i].done(err)
		}
		if len(items) > 0 && len(overdue.reads) == 0 {
			continue
		}
		var retryTick <-chan time.Time
		if len(overdue.reads) > 0 {
			retryTick = poll.C
		}
		select {
		case <-r.pendingReads.wake:
		case <-retryTick:
			overdue.poll()
		case <-r.stop:
			overdue.close()
			for _, item := range r.pendingReads.close() {
				item.done(ErrClosed)
			}
			return
		}
	}
}

// awaitRead waits until this node may read, by our own clock. dragonboat's clock stands still while
// the goroutine that drives it waits for the disk.
func (r *Replica) awaitRead(item *pendingRead, overdue *overdueReads, poll <-chan time.Time) error {
	if item.state == nil {
		return errRetryRead
	}
	for {
		select {
		case result := <-item.state.AppliedC():
			return readOutcome(item.state, result)
		default:
		}
		select {
		case result := <-item.state.AppliedC():
			return readOutcome(item.state, result)
		case <-poll:
			overdue.poll()
			if r.isOverdue(item, time.Now()) { // a ticker that was not read for long delivers an old time
				return errRetryRead
			}
		case <-r.stop:
			return ErrClosed
		}
	}
}

// isOverdue reports whether the answer is overdue.
func (r *Replica) isOverdue(item *pendingRead, now time.Time) bool {
	if item.requestedAt.IsZero() {
		item.requestedAt = now
	}
	return now.Sub(item.requestedAt) > readRetryInterval || item.leader != r.leader.Load()
}

func readOutcome(state *dragonboat.RequestState, result dragonboat.RequestResult) error {
	state.Release()
	if !result.Completed() {
		return errRetryRead
	}
	return nil
}
