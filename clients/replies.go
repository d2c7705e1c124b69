package clients

import (
	"bytes"
	"cmp"
	"slices"
	"sync/atomic"

	"github.com/redoubt-db/redoubt/clients/internal/diagnose"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
)

// This file passes the replies of a completed batch to their sessions. Everything except
// Service.deliver runs on the session's loop.

// replyDelivery is a completed batch on its way to the loops whose sessions wait for it.
type replyDelivery struct {
	batch        *sm.LocalBatch
	errReply     resp.Value // None if the batch was applied
	pendingLoops atomic.Int32
}

// deliver posts a completed batch to the loops whose sessions wait for it.
func (svc *Service) deliver(local *sm.LocalBatch, errReply resp.Value) {
	svc.admission.release(local, errReply.IsNone())
	defer svc.admission.wake()
	var concerned []*loop
	for i := range local.Ops {
		if s := sessionOf(local.Ops[i].ReplyReceiver); s != nil && !slices.Contains(concerned, s.loop) {
			concerned = append(concerned, s.loop)
		} else if s == nil && local.Ops[i].Relayed != nil {
			svc.node.Shards.Relay(local.Ops[i].Relayed, nil)
		}
	}
	if len(concerned) == 0 {
		svc.writer.Recycle(local)
		return
	}
	d := &replyDelivery{batch: local, errReply: errReply}
	d.pendingLoops.Store(int32(len(concerned)))
	svc.applyNotifications.deliver(d, concerned)
}

// sessionOf returns the session that gets the reply to an op with this owner, or nil if there is
// none.
func sessionOf(owner any) *Session {
	switch o := owner.(type) {
	case *Session:
		return o
	case *mutedReplyOwner:
		return o.session
	case *waiter:
		return o.session
	case droppedStores:
		return o.session
	}
	return nil
}

// deliver hands this loop's sessions their replies, in order.
func (l *loop) deliver(d *replyDelivery) {
	l.writesInFlight = 0
	l.recordBatch(d.batch)
	out, start := d.batch.EncodedReplies, 0
	failed, aborted := !d.errReply.IsNone(), false
	for i := range d.batch.Ops {
		op := &d.batch.Ops[i]
		end := op.ReplyEndOffset
		var reply []byte
		if !failed {
			reply = out[start:end]
			start = end
			if aborted {
				reply, aborted = errExecAbort.Encode(op.Proto), false
			} else if op.Kind == sm.OpReply {
				reply, aborted = redirectQueued(d.batch, i, reply)
			}
		}
		if op.Kind == sm.OpWithdrawn {
			if s := sessionOf(op.ReplyReceiver); s != nil && s.loop == l {
				l.deliverWithdrawn(d.batch, i)
			}
			continue
		}
		switch o := op.ReplyReceiver.(type) {
		case *Session:
			if o.loop == l {
				l.deliverTo(o, op, reply, d, false)
			}
		case *mutedReplyOwner:
			if o.session.loop == l {
				l.deliverTo(o.session, op, reply, d, true)
			}
		case *waiter:
			if o.session.loop == l {
				o.handleResult(op, reply, d.errReply)
			}
		case droppedStores:
			if o.session.loop == l && isRejected(op, d.errReply) {
				o.onRejected(op)
			}
		}
	}
	l.endTally()
	if d.pendingLoops.Add(-1) == 0 {
		l.svc.writer.Recycle(d.batch)
	}
}

func (l *loop) deliverTo(s *Session, op *sm.LocalOp, reply []byte, d *replyDelivery, mute bool) {
	if collectRejected(s, op, d.errReply) {
		return
	}
	if refusal := refuseOutdatedRead(s, op); !refusal.IsNone() && d.errReply.IsNone() {
		d = &replyDelivery{errReply: refusal}
	}
	if s.closed || !d.errReply.IsNone() || mute && op.DeferredRead == nil {
		op.Unpin()
	}
	if op.LargeState != nil {
		s.deliverLarge(op, reply, d, mute)
		return
	}
	if op.DeferredRead != nil && d.errReply.IsNone() {
		s.deferRead(op, mute)
		return
	}
	if op.Kind == sm.OpRequest && op.Spec == nil {
		l.publishersOfMulti = publishersOf(s, op)
		s.multiDone(op, s.beginMultiReply(op, reply, mute || !d.errReply.IsNone()))
		l.passReply(s, op, reply, d, mute)
		s.endMultiReply()
		return
	}
	l.passLongReply(s, op, reply, d, mute)
}

// passLongReply is passReply for a command whose reply may begin with pieces.
func (l *loop) passLongReply(s *Session, op *sm.LocalOp, reply []byte, d *replyDelivery, mute bool) {
	if op.LongReply == nil {
		l.passReply(s, op, reply, d, mute)
		return
	}
	s.beginMultiReply(op, reply, mute || !d.errReply.IsNone())
	l.passReply(s, op, reply, d, mute)
	s.endMultiReply()
}

func (l *loop) passReply(s *Session, op *sm.LocalOp, reply []byte, d *replyDelivery, mute bool) {
	if !d.errReply.IsNone() {
		reply = failureOf(op, d.errReply).Append(nil, s.proto)
		if op.Kind == sm.OpReply {
			reply = op.ReadyReplies[0]
		}
		if isOutageError(d.errReply) {
			onOutage(s)
		}
	} else if op.Spec != nil {
		l.recordWrite(s, op, len(reply) > 0 && reply[0] == '-')
		if l.svc.wantsSample(&l.svc.largeReplyLog, len(reply)) {
			s.noteSize(&l.svc.largeReplyLog, l.writeTally.cmd, op.Args, len(reply))
		}
		if stats := l.svc.stats.Slots.Load(); stats != nil {
			diagnose.CountReply(stats, op.Spec, op.Args, op.RunNanos, len(reply))
		}
	}
	if op.IsOverwritten {
		reply = l.svc.admission.confirmOverwritten(s, op, reply)
	}
	countsError := op.Kind != sm.OpReply && op.LongReply == nil // otherwise it was counted when it was built, or is the tail of a reply
	if countsError && !mute && !s.closed && len(reply) > 0 && reply[0] == '-' {
		s.countError(op.Spec, reply[1:])
	}
	if op.Relayed == nil || !relay(s, op, reply, mute) {
		s.takeReply(reply, op.Rev, mute)
	}
}

// failureOf returns the reply to an op whose batch has failed. Knowing that a batch was applied
// does not reveal whether an op in it was rolled back, skipped or rejected.
func failureOf(op *sm.LocalOp, err resp.Value) resp.Value {
	s := sessionOf(op.ReplyReceiver)
	if (op.IsBoundedAttempt || op.InWriteChain || s != nil && mayBeRejected(s)) && bytes.Equal(err.Text(), commit.ReplyLost.Text()) {
		return commit.OutcomeUnknown
	}
	return err
}

// takeReply takes one reply of a batch. It keeps a long one without a copy.
func (s *Session) takeReply(reply []byte, rev uint64, mute bool) {
	s.pending.writes--
	if rev > s.lastWriteRev {
		s.lastWriteRev = rev
	}
	if s.closed {
		return
	}
	if !mute {
		if s.pending.reads > 0 { // earlier reads were deferred
			s.appendDeferred(readOp{session: s, replyIsReady: true, readyReply: slices.Clone(reply)})
			return
		}
		if len(reply) > 0 && reply[0] == '-' && s.closeOnOverflow(bytes.TrimSpace(reply[1:])) {
			return
		}
		if len(reply) >= sm.OwnedReplyMin {
			if reply = s.queueLongReply(resp.Raw(reply).Pieces(s.proto)); s.closed {
				return
			}
		}
		s.replies.AddEncoded(reply)
		s.recordReply(len(reply))
		s.loop.sendEarly(s)
	}
	s.loop.markDirty(s)
}

// sendEarly sends a session's replies before the event ends if they are many, so that their buffer
// need not grow. Those of a client with a cache wait for its invalidations: see tracking_order.go.
func (l *loop) sendEarly(s *Session) {
	if s.replies.BufferedBytes() >= readFlushBytes {
		l.sendNow(s)
	}
}

func (l *loop) sendNow(s *Session) {
	if s.clientCache == nil && !l.withhold(s) {
		s.send(s.replies.End())
		if !s.closed {
			s.checkOutput()
		}
	}
}

// deferRead takes a read that apply has deferred. It runs on the pool, against the state at its
// position in the log.
func (s *Session) deferRead(op *sm.LocalOp, mute bool) {
	s.pending.writes--
	if s.closed {
		return
	}
	s.appendDeferred(s.deferredReadOp(op, mute))
}

func (s *Session) deferredReadOp(op *sm.LocalOp, mute bool) readOp {
	// Apply defers a command that the client has sent, or a GET for the long reply of a write.
	e := cmp.Or(s.svc.commands.BySpec[op.Spec], s.svc.commands.Get)
	deferred := readOp{session: s, cmd: e, args: op.Args, db: op.DB, proto: op.Proto, discardReply: mute,
		noTouch:     op.NoTouch,
		logPosition: op.DeferredRead.Position, pinnedKeys: op.DeferredRead.PinnedKeys}
	return detach(&deferred)
}

// beginMultiReply returns the start of a transaction's reply. The pieces of a long reply are sent
// like deferred reads, each when the client has read the previous one.
func (s *Session) beginMultiReply(op *sm.LocalOp, reply []byte, mute bool) []byte {
	if op.LongReply == nil {
		return reply
	}
	for i, piece := range op.LongReply.Pieces {
		if !mute && !s.closed {
			s.subscriptions.deferMessages = true
			s.output.waitingPieceBytes += len(piece)
			s.appendDeferred(readOp{session: s, replyIsReady: true, ownsReply: true, readyReply: piece})
			if read := op.LongReply.DeferredReadsByPiece[i]; read != nil {
				deferred := s.deferredReadOp(read, false)
				deferred.countedInStats = true
				s.appendDeferred(deferred)
			}
		}
	}
	return op.LongReply.Pieces[0]
}

// endMultiReply sends the messages that waited for the end of a long reply.
func (s *Session) endMultiReply() {
	switch {
	case !s.subscriptions.deferMessages || s.closed:
	case s.pending.reads == 0:
		s.sendDeferredMessages()
	default:
		s.appendDeferred(readOp{session: s, replyIsReady: true, onReply: func(resp.Value) bool {
			s.sendDeferredMessages()
			return true
		}})
	}
}
