package replica

import "time"

// Defaults of gathering.
const (
	defaultGatherFraction = 1
	defaultGatherMax      = time.Millisecond
	gatherLeast           = 8  // requests; with fewer clients nobody is made to wait
	gatherSkipMax         = 64 // batches without gathering after it failed several times
)

// Gather makes batches larger when clients wait for one reply before they send the next request.
//
//	50 such clients; a batch of 25 decides; 25 requests of the others wait.
//	Proposed at once, those make a batch of 25, and so on for ever: each batch
//	waits for half of the clients. Held back for the few microseconds in which
//	the first 25 send their next requests, it is a batch of 50, and the price of
//	a commit is shared by twice as many.
//
// The wait is a fraction of a commit's time at most. After a wait in vain there is none for a while.
type Gather struct {
	Fraction float64       // of the measured time of a commit; negative: never hold
	Max      time.Duration // and never longer than this
}

// gatherer decides when the open batch is large enough. It is guarded by its
// batcher's mu.
type gatherer struct {
	Gather
	commit   time.Duration // moving average
	beside   bool          // the log is synced beside
	expected int           // requests that should be in the open batch soon
	until    time.Duration // do not wait for them longer
	armed    bool
	timer    *time.Timer
	skip     int // decided batches until the next attempt
	misses   int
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

// measure notes how long a commit took.
func (g *gatherer) measure(commit time.Duration) { g.commit += (commit - g.commit) / 8 }

// begin starts to gather. The clients of n requests have their replies now, and open requests of other clients are waiting.
func (g *gatherer) begin(n, open int, now time.Duration) {
	g.expected = 0
	if g.Fraction <= 0 {
		return
	}
	if g.skip > 0 {
		g.skip--
		return
	}
	if n+open < gatherLeast {
		return
	}
	g.expected = n + open - (n+open)/8
	if g.beside { // half of the requests are written to the disk while the other half is read, so neither the clients nor this node stand still
		g.expected = (n + open) / 2
	}
	g.until = now + min(g.Max, time.Duration(float64(g.commit)*g.Fraction))
	g.armed = false
}

// enough reports whether a batch of that many requests should be proposed. If not, it arranges for another look in time.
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
