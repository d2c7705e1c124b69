package clients

import (
	"time"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/resp"
)

// The session commands of a transaction run on this node before the transaction goes into the log,
// so its step budget does not cover them. But 20,000 COMMAND DOCS would block the event loop for
// minutes, and their replies would take gigabytes.
const (
	execSlowAlwaysAllowed = 16                     // slow commands that run however long they take
	execLoopTimeMax       = 500 * time.Millisecond // how long further slow commands may block the loop
	execWallTimeAfter     = 1000                   // beyond this many slow commands, the time of deferred replies counts too
	execReplyBytesMax     = 64 << 20               // total size of their replies
)

var errExecTooCostly = resp.Error("ERR the commands of this transaction that ask the server itself take too long or reply too much: " +
	"send them outside MULTI")

// execCosts is what the session commands of a transaction have used so far. Times are monotonic
// nanoseconds.
type execCosts struct {
	slowCommandCount, replyBytes int
	startNanos, loopNanos        int64
}

// admits reports whether the next command may run. Fast commands always may: without its SELECT, a
// transaction would write to another database.
func (c *execCosts) admits(e *commandEntry, now int64) bool {
	if e.Flags&command.Fast != 0 {
		return true
	}
	c.slowCommandCount++
	if c.slowCommandCount == 1 {
		c.startNanos = now
	}
	took := c.loopNanos
	if c.slowCommandCount > execWallTimeAfter {
		took = now - c.startNanos
	}
	return c.replyBytes <= execReplyBytesMax && (c.slowCommandCount <= execSlowAlwaysAllowed || took <= int64(execLoopTimeMax))
}
