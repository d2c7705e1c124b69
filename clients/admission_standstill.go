package clients

import (
	"time"

	"github.com/redoubt-db/redoubt/clients/internal/sockets"
	"github.com/redoubt-db/redoubt/internal/proxyheader"
)

// While the process is frozen, the kernel still receives requests, and then the end of their
// connections. Their clients have moved to another member, so an old SET would overwrite a newer
// value. So the time in the socket counts as a wait: such writes enter the queue, which drops what
// it may.
//
// A timer that looked for freezes would wake an idle node, and the loop could read before it fires.
// Instead, any gap in a loop's input may have been a standstill. The kernel then says, once for
// each session, whether its input has waited meanwhile.

// inputGap is the last time in which a loop has had no input for drop-abandoned-after.
type inputGap struct {
	endNanos       int64 // monotonic nanoseconds
	lastInputNanos int64
}

// checkStandstill is called for all input of a client, before that is parsed.
func (a *writeAdmission) checkStandstill(s *Session, now int64) {
	st, gap, stay := &s.admission, &s.loop.inputGap, a.svc.limits.Load().DropAbandonedAfter
	if stay == 0 {
		return
	}
	if time.Duration(now-gap.lastInputNanos) >= stay {
		gap.endNanos = now
	}
	if gap.lastInputNanos = now; st.checkedGapNanos == gap.endNanos || s.input.readPaused {
		return
	}
	age, silence, isReset := sockets.InputEndOf(s.conn)
	// A balancer leaves a silent member with a reset, whose time the kernel does not record. But
	// it also passes on the reset of a client that sends and closes with some input unread.
	hasGivenUp := silence >= stay || isReset && sockets.OriginOf(s.conn) == proxyheader.Relayed
	if !hasGivenUp || age-time.Duration(now-gap.endNanos) < stay {
		st.checkedGapNanos = gap.endNanos
		return
	}
	st.hasStayed, st.leftInStandstill, st.mayHaveLeftAtOnce = true, true, silence < stay
	// A shared connection always has a write in flight. In a cache, evictions can follow it.
	if a.svc.writer.Evicts() && !st.isWaiting && s.input.unparsedBytes() == 0 && s.pending.forwarded == 0 {
		st.hasBegun = false
	}
}
