package budget

import (
	"cmp"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// writeTimeMax is how long the writes in flight may take to apply.
	writeTimeMax = 100 * time.Millisecond
	// opBytes is the memory of an operation in a batch, without its request.
	opBytes = 256

	// commitPercent is the share of the clients' timeout that the writes in flight may take.
	commitPercent = 30
	// reducedBytesMin still makes batches that are worth their sync.
	reducedBytesMin = 128 << 10
	// rateIntervalMin is the time over which a rate is measured, unless a commit takes longer.
	rateIntervalMin = 250 * time.Millisecond
	// fastestHold is for how long a fast commit shows what the disks and links can do.
	fastestHold = 10 * time.Second
)

// Work is an amount of writes.
type Work struct{ RequestBytes, Ops int }

// Bytes returns the memory that the writes take in their batches.
func (w Work) Bytes() int64 { return int64(w.RequestBytes + w.Ops*opBytes) }

// Writes counts the writes that are in flight: submitted, and without an outcome. Any goroutine may
// use it.
//
// On slow links or disks, BytesMax may take longer to commit than the clients wait, and then no
// reply is in time. So while they give up, the limit is what the group commits in a part of their
// timeout. The rate counts as at least half its peak since then, or a limit that lowers the rate
// would go on to lower itself.
type Writes struct {
	BytesMax int64

	bytes, ops   atomic.Int64
	reducedBytes atomic.Int64 // the limit, or 0
	commitNanos  atomic.Int64

	mu                 sync.Mutex    // no other lock is taken while it is held
	fastest            time.Duration // of the recent commits
	fastestAt          int64
	intervalStartAt    int64 // 0 while no client gives up
	intervalBytes      int64
	peakRate, meanRate float64 // bytes per nanosecond
}

// Add counts writes that were submitted.
func (w *Writes) Add(work Work) {
	w.bytes.Add(work.Bytes())
	w.ops.Add(int64(work.Ops))
}

// Release is called when their outcome is known.
func (w *Writes) Release(work Work) { w.Add(Work{-work.RequestBytes, -work.Ops}) }

// Committed records how long some writes were in flight. timeout is that of Queue.Timeout.
func (w *Writes) Committed(work Work, took, timeout time.Duration, now int64) {
	w.commitNanos.Store(int64(took))
	w.mu.Lock()
	defer w.mu.Unlock()
	if took <= w.fastest || w.fastestAt == 0 || timeout == 0 && time.Duration(now-w.fastestAt) > fastestHold {
		w.fastest, w.fastestAt = took, now
	}
	if timeout == 0 || w.intervalStartAt == 0 {
		if w.intervalStartAt, w.intervalBytes, w.peakRate, w.meanRate = now, 0, 0, 0; timeout == 0 {
			w.intervalStartAt = 0
		}
		w.reducedBytes.Store(0)
		return
	}
	w.intervalBytes += work.Bytes()
	if length := time.Duration(now - w.intervalStartAt); length >= max(2*rateIntervalMin, took) {
		rate := float64(w.intervalBytes) / float64(length)
		w.peakRate, w.meanRate = max(w.peakRate, rate), (3*cmp.Or(w.meanRate, rate)+rate)/4
		w.intervalStartAt, w.intervalBytes = now, 0
		// Fewer bytes cannot shorten the round trips of distant members.
		if target := max(timeout*commitPercent/100, 3*w.fastest); took > target || w.reducedBytes.Load() != 0 {
			w.reducedBytes.Store(max(int64(max(w.meanRate, w.peakRate/2)*float64(target)), reducedBytesMin))
		}
	}
}

// CommitTime returns how long the last writes were in flight.
func (w *Writes) CommitTime() time.Duration { return time.Duration(w.commitNanos.Load()) }

// Limit returns the amount in flight from which further writes wait.
func (w *Writes) Limit() int64 { return min(cmp.Or(w.reducedBytes.Load(), w.BytesMax), w.BytesMax) }

// Bytes returns the memory of the writes in flight.
func (w *Writes) Bytes() int64 { return w.bytes.Load() }

// IsFull reports whether further writes have to wait. staged is about to be submitted. Nothing
// waits while nothing is in flight, so a request of any size gets through.
func (w *Writes) IsFull(staged Work, applyNanosPerOp int64) bool {
	return w.bytes.Load()+staged.Bytes() >= w.Limit() || (w.ops.Load()+int64(staged.Ops))*applyNanosPerOp >= int64(writeTimeMax)
}
