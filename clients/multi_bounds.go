package clients

import (
	"time"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/resp"
)

// The session commands of a transaction run on this node before the block goes into the log, so its budget of steps does not cover them. But
// 20,000 times COMMAND DOCS would hold the event loop for minutes, and their replies would take gigabytes.
const (
	slotsFree     = 16                     // slow commands that run however long they take
	slotsLoopMax  = 500 * time.Millisecond // that further ones may hold the loop
	slotsMany     = 1000                   // from here on, the time of late replies counts too
	slotsBytesMax = 64 << 20               // of their replies
)

var errSlots = resp.Error("ERR the commands of this transaction that ask the server itself take too long or reply too much: send them outside MULTI")

// slotCosts is what the session commands of a transaction have taken so far. Times are monotonic nanoseconds.
type slotCosts struct {
	slow, bytes int
	began, loop int64
}

// admits reports whether the next command may run. Fast ones always may: without its SELECT, a block would write to another database.
func (c *slotCosts) admits(e *entry, now int64) bool {
	if e.Flags&command.Fast != 0 {
		return true
	}
	if c.slow++; c.slow == 1 {
		c.began = now
	}
	took := c.loop
	if c.slow > slotsMany {
		took = now - c.began
	}
	return c.bytes <= slotsBytesMax && (c.slow <= slotsFree || took <= int64(slotsLoopMax))
}
