package core

import "time"

// ReadLocal finishes without an error when this member has applied the writes that it has received,
// or has waited too long for that: see readindex.Tracker.ReadLocal.
func (c *Core) ReadLocal(now time.Duration, done func(error)) {
	c.now = now
	if c.closed {
		c.finish(done, nil)
		return
	}
	c.tracker.ReadLocal(done)
}
