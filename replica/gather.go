package replica

import "time"

// Defaults of gathering.
const (
	defaultGatherFraction = 1
	defaultGatherMax      = time.Millisecond
	gatherRequestsMin     = 8  // with fewer requests, no client is made to wait
	gatherSkipMax         = 64 // batches without gathering after it failed several times
)

// BatchDelay makes batches larger when clients wait for one reply before they send the next
// request.
//
// Take 50 such clients. When a batch of 25 is decided, 25 requests of the other clients are
// waiting. If they are proposed at once, they make a batch of 25, and so on forever: each batch
// serves half of the clients. If they are delayed for the few microseconds in which the first 25
// send their next requests, the batch has 50, and twice as many requests share the cost of a
// commit.
//
// The wait is at most a fraction of a commit's duration. After an unsuccessful wait there is none
// for a while.
type BatchDelay struct {
	CommitTimeFraction float64       // of the measured duration of a commit; negative: never wait
	DelayMax           time.Duration // and never longer than this
}

// batchDelayer decides when the open batch is large enough. It is guarded by its
// batcher's mu.
type batchDelayer struct {
	BatchDelay
	averageCommitTime time.Duration // moving average
	syncsInBackground bool          // the log is synced in the background
	expectedRequests  int           // requests that should be in the open batch soon
	waitDeadline      time.Duration // deadline for those requests
	timerArmed        bool
	timer             *time.Timer
	batchesToSkip     int // decided batches until the next attempt
	fruitlessWaits    int
}

func (d *batchDelayer) init(o BatchDelay, wake func()) {
	d.BatchDelay = o
	orElse(&d.CommitTimeFraction, defaultGatherFraction)
	orElse(&d.DelayMax, defaultGatherMax)
	if d.CommitTimeFraction > 0 {
		d.timer = time.AfterFunc(time.Hour, wake)
		d.timer.Stop()
	}
}

// measure records how long a commit took.
func (d *batchDelayer) measure(commit time.Duration) {
	d.averageCommitTime += (commit - d.averageCommitTime) / 8
}

// begin starts to gather. The clients of n requests have their replies now, and open requests of
// other clients are waiting.
func (d *batchDelayer) begin(n, open int, now time.Duration) {
	d.expectedRequests = 0
	if d.CommitTimeFraction <= 0 {
		return
	}
	if d.batchesToSkip > 0 {
		d.batchesToSkip--
		return
	}
	if n+open < gatherRequestsMin {
		return
	}
	d.expectedRequests = n + open - (n+open)/8
	// half of the requests are written to disk while the other half is read, so neither the clients
	// nor this node are idle
	if d.syncsInBackground {
		d.expectedRequests = (n + open) / 2
	}
	d.waitDeadline = now + min(d.DelayMax, time.Duration(float64(d.averageCommitTime)*d.CommitTimeFraction))
	d.timerArmed = false
}

// enough reports whether a batch of that many requests should be proposed. If not, it sets a timer
// for the next check.
func (d *batchDelayer) enough(requests int, now time.Duration) bool {
	switch {
	case d.expectedRequests == 0:
		return true
	case requests >= d.expectedRequests:
		d.fruitlessWaits = 0
		d.expectedRequests = 0
		return true
	case now >= d.waitDeadline:
		d.fruitlessWaits = min(d.fruitlessWaits+1, 6)
		d.batchesToSkip = min(1<<d.fruitlessWaits, gatherSkipMax)
		d.expectedRequests = 0
		return true
	}
	if !d.timerArmed {
		d.timerArmed = true
		d.timer.Reset(d.waitDeadline - now)
	}
	return false
}

func (d *batchDelayer) stop() {
	if d.timer != nil {
		d.timer.Stop()
	}
}
