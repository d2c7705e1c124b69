package replica

import "time"

// Defaults of gathering.
const (
	defaultGatherFraction = 1
	defaultGatherMax      = time.Millisecond
	gatherRequestsMin     = 8  // with fewer requests, no client is made to wait
	gatherSkipMax         = 64 // batches without gathering after it failed several times
)

// Gather makes batches larger when clients wait for one reply before they send the next request.
//
// Take 50 such clients. When a batch of 25 is decided, 25 requests of the other clients are
// waiting. If they are proposed at once, they make a batch of 25, and so on forever: each batch
// serves half of the clients. If they are delayed for the few microseconds in which the first 25
// send their next requests, the batch has 50, and twice as many requests share the cost of a
// commit.
//
// The wait is at most a fraction of a commit's duration. After an unsuccessful wait there is none
// for a while.
type Gather struct {
	Fraction float64       // of the measured duration of a commit; negative: never wait
	Max      time.Duration // and never longer than this
}

// gatherer decides when the open batch is large enough. It is guarded by its
// batcher's mu.
type gatherer struct {
	Gather
	commitTime     time.Duration // moving average
	backgroundSync bool          // the log is synced in the background
	expected       int           // requests that should be in the open batch soon
	until          time.Duration // deadline for those requests
	armed          bool
	timer          *time.Timer
	skip           int // decided batches until the next attempt
	misses         int
}

func (g *gatherer) init(o Gather, wake func()) {
	g.Gather = o
	orElse(&g.Fraction, defaultGatherFraction)
	orElse(&g.Max, defaultGatherMax)
	if g.Fraction > 0 {
		g.timer = time.AfterFunc(time.Hour, wake)
		g.timer.Stop()
	}
}

// measure records how long a commit took.
func (g *gatherer) measure(commit time.Duration) { g.commitTime += (commit - g.commitTime) / 8 }

// begin starts to gather. The clients of n requests have their replies now, and open requests of
// other clients are waiting.
func (g *gatherer) begin(n, open int, now time.Duration) {
	g.expected = 0
	if g.Fraction <= 0 {
		return
	}
	if g.skip > 0 {
		g.skip--
		return
	}
	if n+open < gatherRequestsMin {
		return
	}
	g.expected = n + open - (n+open)/8
	// half of the requests are written to disk while the other half is read, so neither the clients
	// nor this node are idle
	if g.backgroundSync {
		g.expected = (n + open) / 2
	}
	g.until = now + min(g.Max, time.Duration(float64(g.commitTime)*g.Fraction))
	g.armed = false
}

// enough reports whether a batch of that many requests should be proposed. If not, it sets a timer
// for the next check.
func (g *gatherer) enough(requests int, now time.Duration) bool {
	switch {
	case g.expected == 0:
		return true
	case requests >= g.expected:
		g.misses = 0
		g.expected = 0
		return true
	case now >= g.until:
		g.misses = min(g.misses+1, 6)
		g.skip = min(1<<g.misses, gatherSkipMax)
		g.expected = 0
		return true
	}
	if !g.armed {
		g.armed = true
		g.timer.Reset(g.until - now)
	}
	return false
}

func (g *gatherer) stop() {
	if g.timer != nil {
		g.timer.Stop()
	}
}
