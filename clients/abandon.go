package clients

import (
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/clients/internal/sockets"
	"github.com/redoubt-db/redoubt/clients/internal/waits"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/internal/interruption"
	"github.com/redoubt-db/redoubt/shards"
	"github.com/redoubt-db/redoubt/sm"
)

// This file takes back what a client has left behind: all of it after an interruption (see
// interruptions.go), and a blocking pop at any time. Package commit asks before each proposal.

// departureState says how a client has left. Any goroutine may read its atomic fields.
type departureState struct {
	hasEnded    atomic.Bool // its input has
	isAbandoned atomic.Bool
	// gaveUpBefore is the number of the member's first return after the client has given up, or 0
	// if it has not: see interruption.Watch.Returns. The session may be closed by then.
	gaveUpBefore atomic.Uint64

	evictions *abandonedKeys // nil unless some are due
}

func (d *departureState) hasGivenUp() bool { return d.gaveUpBefore.Load() != 0 }

// noteDeparture is called when a client stops sending. It may have done so long ago, if the session
// is settling.
func noteDeparture(s *Session) {
	wasEnded := s.departure.hasEnded.Swap(true)
	silence := time.Duration(s.svc.mono() - s.info.LastUsedNanos.Load())
	switch {
	case s.waits.Has(waits.Interruption) && s.sharding.proxy == nil:
		abandon(s)
	case !wasEnded && silence >= interruption.GaveUpMin:
		noteGivingUp(s)
	}
}

// hasGivenUp also asks the kernel, since the session may not be reading.
func hasGivenUp(s *Session) bool {
	if s.departure.hasGivenUp() {
		return true
	}
	peer := sockets.PeerOf(s.conn)
	return peer.HasEnded && peer.Silence() >= interruption.GaveUpMin && !s.input.closed && s.replyMode != replyOff
}

// noteGivingUp is called for a client that has waited, and then left.
func noteGivingUp(s *Session) {
	if s.replyMode == replyOff {
		return
	}
	s.departure.gaveUpBefore.CompareAndSwap(0, s.svc.writer.Interruptions().Returns()+1)
	s.sharding.sender.ReportGivingUp()
	if s.waits.Has(waits.Interruption) {
		abandon(s)
	}
}

// isOpWithdrawn is commit.Writer.IsWithdrawn. Any goroutine may call it.
func isOpWithdrawn(op *sm.LocalOp) bool {
	switch o := op.ReplyReceiver.(type) {
	case *Session:
		return withdrawsWrites(o)
	case *mutedReplyOwner:
		return withdrawsWrites(o.session)
	case *waiter:
		return withdrawsPop(o.session)
	}
	return false
}

func withdrawsWrites(s *Session) bool {
	if s.departure.isAbandoned.Load() {
		return true
	}
	gaveUpBefore := s.departure.gaveUpBefore.Load()
	return gaveUpBefore != 0 && s.svc.writer.Interruptions().Returns() >= gaveUpBefore
}

// withdrawsPop reports whether nobody would get the elements. Those for a silent member would be
// lost if its client has moved on.
func withdrawsPop(s *Session) bool {
	if s.departure.hasEnded.Load() || s.departure.isAbandoned.Load() {
		return true
	}
	if proxy := s.sharding.proxy; proxy != nil && proxy.link != nil && proxy.link.isSilent() {
		return true
	}
	return sockets.PeerOf(outerConn(s)).HasEnded
}

// abandon makes a session run nothing more, and closes it soon. The rest of its input cannot be
// read here, since the caller may be using the loop's buffer.
func abandon(s *Session) {
	if s.closed || s.departure.isAbandoned.Swap(true) {
		return
	}
	s.waits.Begin(waits.Interruption)
	s.loop.post(func() { closeAbandoned(s) })
}

func closeAbandoned(s *Session) {
	if s.closed {
		return
	}
	if s.svc.writer.Evicts() {
		readAhead(s, backlogMax)
		evictWaitingWrites(s)
	}
	if s.pending.writes+s.input.unparsedBytes()+s.conn.UnreadBytes() > 0 {
		s.svc.stats.AbandonedPipelines.Add(1)
	}
	s.close()
}

// deliverWithdrawn is deliverTo for op i, which is an sm.OpWithdrawn of one of the loop's sessions.
func (l *loop) deliverWithdrawn(batch *sm.LocalBatch, i int) {
	op := batch.Ops[i] // a copy, since other loops read the kind
	op.Kind = sm.OpRequest
	if wa, isWaiter := op.ReplyReceiver.(*waiter); isWaiter {
		wa.onWithdrawn(&op)
		return
	}
	s := sessionOf(op.ReplyReceiver)
	if s.svc.writer.Evicts() {
		for db, args := range batch.WithdrawnCommands(i) {
			evictWrittenKeys(s, db, asSent(args))
		}
	}
	_, isMuted := op.ReplyReceiver.(*mutedReplyOwner)
	l.deliverTo(s, &op, nil, &replyDelivery{errReply: commit.NoQuorum}, isMuted)
}

// onWithdrawn ends the connection without a reply. A member that has forwarded the command learns
// that it has not run.
func (wa *waiter) onWithdrawn(op *sm.LocalOp) {
	if op.LargeState != nil {
		wa.handleLargeResult(op, commit.NoQuorum)
	}
	if !wa.done {
		wa.session.startDrain(drainReplies)
		wa.finish(shards.Withdrawn.Encode(wa.proto), 0, true)
	}
}
