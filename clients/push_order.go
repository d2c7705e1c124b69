package clients

import (
	"github.com/redoubt-db/redoubt/clients/internal/peers"
	"github.com/redoubt-db/redoubt/clients/internal/waits"
)

// A write is acknowledged before all members have applied it. Still, the messages and invalidations
// that it causes must precede the reply to any request that is sent afterwards:
//
//	the request is              its reply follows them, since it
//	a write                     has a later position in the log
//	a change of subscriptions   has one too: scope_pubsub.go
//	a read                      passes no entry that may cause one: push_preview.go
//	anything else, as PING      waits like a read, but not for long: waitForMessages

// postPushes is post for a function that sends messages or invalidations.
func (l *loop) postPushes(send func()) {
	l.postedPushes.Add(1)
	l.post(func() {
		send()
		l.postedPushes.Add(-1)
	})
}

// isCurrent reports whether all acknowledged writes are applied, and this loop's sessions have
// their pushes. If not, the callback of a ReadIndex can post a function that runs when both hold.
func (l *loop) isCurrent() bool { return l.reads.IsCurrent() && l.postedPushes.Load() == 0 }

// getsPushes reports whether writes of any key may send something to the client.
func getsPushes(s *Session) bool { return s.clientCache != nil || s.isSubscriber() }

// followsPushes reports whether a read must wait for the pushes of other writes. A plain read
// whose reply is not cached need not wait for invalidations. With BCAST, any reply may be cached.
func (op *readOp) followsPushes() bool {
	s := op.session
	return op.clientCache != nil || s.isSubscriber() || s.clientCache != nil && (op.cmd == nil || s.clientCache.Broadcast())
}

// waitForMessages returns why a subscriber waits before a command that would be answered at once,
// or None. e is nil if the command is unknown. Such commands need no quorum, so the wait is
// bounded.
func waitForMessages(s *Session, e *commandEntry) waits.Reason {
	c, svc := &s.readConfirmation, s.svc
	isTransaction := s.transaction.queued != nil || e != nil && e.FullName == "multi"
	switch {
	case !isTransaction && e != nil && (!e.IsSession() || changesSubscriptions(e)),
		isTransaction && s.pending.count() > 0, // a pipeline of transactions must not stop at each
		c.commandOffset <= max(c.caughtUpOffset, c.confirmedOffset), !svc.groupScope.inForce():
		return waits.None
	case s.loop.isCurrent() || !svc.replica.Leader().Known || isCaughtUp(s):
		c.caughtUpOffset = c.receivedOffset
		return waits.None
	case s.pending.count() > 0:
		return waits.EarlierReplies
	}
	end, offset := beginWait(s, waits.PendingMessages), c.receivedOffset
	awaitReadIndex(s, peers.CallTimeMax, func(err error) {
		end(func() {
			if c.caughtUpOffset = offset; err == nil {
				c.confirmedOffset = offset
			}
		})
	})
	return waits.PendingMessages
}
