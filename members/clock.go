package members

import (
	"sync/atomic"
	"time"
)

// slewPerSecond is how far log time is moved toward wall time per second. That is too little to
// matter for a deadline, and still corrects an error of an hour in six weeks.
const slewPerSecond = int64(time.Millisecond)

// Clock is this node's estimate of log time: the last time seen in the log, plus the monotonic time
// since then. The wall clock is read at startup, and afterwards the estimate only slews toward it.
// So a wall clock that jumps neither expires a key early nor brings one back. Any goroutine may use
// it.
type Clock struct {
	Wall func() time.Time // this machine's wall clock

	start  time.Time    // only its monotonic reading is used
	live   atomic.Bool  // the estimate continues from a running group, not from the time that was on disk at startup
	offset atomic.Int64 // nanoseconds: estimate = monotonic + offset. Invariant: it decreases more slowly than time advances
}

// NewClock returns a clock that starts now. A nil wall is time.Now.
func NewClock(wall func() time.Time) *Clock {
	if wall == nil {
		wall = time.Now
	}
	return &Clock{start: time.Now(), Wall: wall}
}

// Up returns the time since the process started.
func (c *Clock) Up() time.Duration { return time.Since(c.start) }

// Mono is Up in nanoseconds.
func (c *Clock) Mono() int64 { return int64(c.Up()) }

// Estimate returns log time as this node sees it, in milliseconds since the Unix epoch.
func (c *Clock) Estimate() int64 { return c.Nanos() / int64(time.Millisecond) }

// Nanos is Estimate in nanoseconds.
func (c *Clock) Nanos() int64 { return c.Mono() + c.offset.Load() }

// Observe takes log time from an applied entry, in milliseconds. It moves the estimate forward
// only.
func (c *Clock) Observe(logTime int64) { c.advanceTo(logTime * int64(time.Millisecond)) }

// advanceTo moves the estimate forward to a time in nanoseconds.
func (c *Clock) advanceTo(to int64) {
	atLeast := to - c.Mono()
	for {
		old := c.offset.Load()
		if atLeast <= old || c.offset.CompareAndSwap(old, atLeast) {
			return
		}
	}
}

// slew moves the estimate toward wall time, by as much as the time since the last call allows.
func (c *Clock) slew(wall time.Time, since time.Duration) {
	allowed := int64(since.Seconds() * float64(slewPerSecond))
	gap := wall.UnixNano() - c.Nanos()
	c.offset.Add(max(-allowed, min(allowed, gap)))
}
