package members

import (
	"sync/atomic"
	"time"
)

// slewPerSecond is how far log time is moved toward wall time per second. That is too little to
// matter for a deadline, and still corrects an error of an hour in six weeks.
const slewPerSecond = int64(time.Millisecond)

// LogClock is this node's estimate of log time: the last time seen in the log, plus the monotonic
// time since then. The wall clock is read at startup, and afterwards the estimate only slews toward
// it. So a wall clock that jumps neither expires a key early nor brings one back. Any goroutine may
// use it.
type LogClock struct {
	WallClock func() time.Time // this machine's wall clock

	start              time.Time    // only its monotonic reading is used
	continuesGroupTime atomic.Bool  // the estimate continues from a running group, not from the time that was on disk at startup
	offsetNanos        atomic.Int64 // nanoseconds: estimate = monotonic + offset. Invariant: it decreases more slowly than time advances
}

// NewClock returns a clock that starts now. A nil wall is time.Now.
func NewClock(wall func() time.Time) *LogClock {
	if wall == nil {
		wall = time.Now
	}
	return &LogClock{start: time.Now(), WallClock: wall}
}

// Up returns the time since the process started.
func (c *LogClock) Up() time.Duration { return time.Since(c.start) }

// Mono is Up in nanoseconds.
func (c *LogClock) Mono() int64 { return int64(c.Up()) }

// Estimate returns log time as this node sees it, in milliseconds since the Unix epoch.
func (c *LogClock) Estimate() int64 { return c.Nanos() / int64(time.Millisecond) }

// Nanos is Estimate in nanoseconds.
func (c *LogClock) Nanos() int64 { return c.Mono() + c.offsetNanos.Load() }

// Observe takes log time from an applied entry, in milliseconds. It moves the estimate forward
// only.
func (c *LogClock) Observe(logTime int64) { c.advanceTo(logTime * int64(time.Millisecond)) }

// advanceTo moves the estimate forward to a time in nanoseconds.
func (c *LogClock) advanceTo(to int64) {
	atLeast := to - c.Mono()
	for {
		old := c.offsetNanos.Load()
		if atLeast <= old || c.offsetNanos.CompareAndSwap(old, atLeast) {
			return
		}
	}
}

// slew moves the estimate toward wall time, by as much as the time since the last call allows.
func (c *LogClock) slew(wall time.Time, since time.Duration) {
	allowed := int64(since.Seconds() * float64(slewPerSecond))
	gap := wall.UnixNano() - c.Nanos()
	c.offsetNanos.Add(max(-allowed, min(allowed, gap)))
}
