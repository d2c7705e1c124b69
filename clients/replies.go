package clients

import (
	"bytes"
	"slices"
	"sync/atomic"

	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
)

// This file passes the replies of a decided batch to their sessions. All but Service.deliver runs on the loop of the session.

// delivery is a decided batch on its way to the loops whose sessions wait for it.
type delivery struct {
	local *sm.Local
	err   resp.Value // none when applied
	loops atomic.Int32
}

// deliver posts a decided batch to the loops whose sessions wait for it.
func (svc *Service) deliver(local *sm.Local, fault resp.Value) {
	var concerned []*loop
	for i := range local.Ops {
		if s := sessionOf(local.Ops[i].Owner); s != nil && !slices.Contains(concerned, s.loop) {
			concerned = append(concerned, s.loop)
		}
	}
	if len(concerned) == 0 {
		svc.writer.Recycle(local)
		return
	}
	d := &delivery{local: local, err: fault}
	d.loops.Store(int32(len(concerned)))
	svc.posts.deliver(d, concerned)
}

// sessionOf returns the session that gets the reply to an op with this owner, or nil if there is none.
func sessionOf(owner any) *Session {
	switch o := owner.(type) {
	case *Session:
		return o
	case *muted:
		return o.s
	case *waiter:
		return o.s
	}
	return nil
}

// deliver hands this loop's sessions their replies, in order.
func (l *loop) deliver(d *delivery) {
	l.unanswered = 0
	out, start := d.local.Out, 0
	failed, aborted := !d.err.IsNone(), false
	for i := range d.local.Ops {
		op := &d.local.Ops[i]
		end := op.End
		var reply []byte
		if !failed {
			reply = out[start:end]
			start = end
			if aborted {
				reply, aborted = errExecAbort.Encode(op.Proto), false
			} else if op.Kind == sm.OpReply {
				reply, aborted = redirectQueued(d.local, i, reply)
			}
		}
		switch o := op.Owner.(type) {
		case *Session:
			if o.loop == l {
				l.deliverTo(o, op, reply, d, false)
			}
		case *muted:
			if o.s.loop == l {
				l.deliverTo(o.s, op, reply, d, true)
			}
		case *waiter:
			if o.s.loop == l {
				o.tried(op, reply, d.err)
			}
		}
	}
	l.endTally()
	if d.loops.Add(-1) == 0 {
		l.svc.writer.Recycle(d.local)
	}
}

func (l *loop) deliverTo(s *Session, op *sm.LocalOp, reply []byte, d *delivery, mute bool) {
	if s.closed || !d.err.IsNone() || mute && op.Late == nil {
		op.DropKept()
	}
	if op.Large != nil {
		s.deliverLarge(op, reply, d, mute)
		return
	}
	if op.Late != nil && d.err.IsNone() {
		s.putOff(op, mute)
		return
	}
	if op.Kind == sm.OpRequest && op.Spec == nil {
		s.multiDone(s.beginMultiReply(op, reply, mute || !d.err.IsNone()))
		l.passReply(s, op, reply, d, mute)
		s.endMultiReply()
		return
	}
	l.passLongReply(s, op, reply, d, mute)
}

// passLongReply is passReply for a command whose reply may begin with pieces.
func (l *loop) passLongReply(s *Session, op *sm.LocalOp, reply []byte, d *delivery, mute bool) {
	if op.Long == nil {
		l.passReply(s, op, reply, d, mute)
		return
	}
	s.beginMultiReply(op, reply, mute || !d.err.IsNone())
	l.passReply(s, op, reply, d, mute)
	s.endMultiReply()
}

func (l *loop) passReply(s *Session, op *sm.LocalOp, reply []byte, d *delivery, mute bool) {
	if !d.err.IsNone() {
		reply = failureOf(op, d.err).Append(nil, s.proto)
		if op.Kind == sm.OpReply {
			reply = op.Ready[0]
		}
	} else if op.Spec != nil {
		l.accountWrite(s, op, len(reply) > 0 && reply[0] == '-')
		if l.svc.weighs(&l.svc.largeReplies, len(reply)) {
			s.noteSize(&l.svc.largeReplies, l.tally.entry, op.Args, len(reply))
		}
		if stats := l.svc.stats.Slots.Load(); stats != nil {
			countReply(stats, op.Spec, op.Args, l.svc.writer.ApplyTime(), len(reply))
		}
	}
	counts := op.Kind != sm.OpReply && op.Long == nil // else it was counted when it was made, or is the end of a reply
	if counts && !mute && !s.closed && len(reply) > 0 && reply[0] == '-' {
		s.svc.stats.ErrorReply(reply[1:])
	}
	s.takeReply(reply, op.Rev, mute)
}

// failureOf returns the reply to an op whose batch has failed. That a batch was applied does not
// tell whether an op in it was undone or skipped.
func failureOf(op *sm.LocalOp, err resp.Value) resp.Value {
	if (op.Trial || op.Chained) && bytes.Equal(err.Text(), commit.ReplyLost.Text()) {
		return commit.OutcomeUnknown
	}
	return err
}

// takeReply takes one reply of a batch. It keeps a long one without a copy.
func (s *Session) takeReply(reply []byte, rev uint64, mute bool) {
	s.pendingWrites--
	if rev > s.lastRev {
		s.lastRev = rev
	}
	if s.closed {
		return
	}
	if !mute {
		if s.pendingReads > 0 { // put off before it
			s.answerAgain(readOp{s: s, ready: true, raw: slices.Clone(reply)})
			return
		}
		if len(reply) > 0 && reply[0] == '-' && s.overflows(bytes.TrimSpace(reply[1:])) {
			return
		}
		if len(reply) >= sm.OwnReply {
			if reply = s.takeLong(resp.Raw(reply).Pieces(s.proto)); s.closed {
				return
			}
		}
		s.out = append(s.room(), reply...)
		s.replied(len(reply))
	}
	s.loop.touch(s)
}

// putOff takes a read that its batch has put off. It runs off the loop, on the state at its place in the log.
func (s *Session) putOff(op *sm.LocalOp, mute bool) {
	s.pendingWrites--
	if s.closed {
		return
	}
	s.answerAgain(s.lateRead(op, mute))
}

func (s *Session) lateRead(op *sm.LocalOp, mute bool) readOp {
	late := readOp{s: s, entry: s.svc.bySpec[op.Spec], args: op.Args, db: op.DB, proto: op.Proto, mute: mute, quiet: op.Discreet, late: op.Late.Place, kept: op.Late.Kept}
	return detach(&late)
}

// beginMultiReply returns the beginning of a transaction's reply. The pieces of a long reply are sent like reads that were put off, each when the client has
// taken the one before.
func (s *Session) beginMultiReply(op *sm.LocalOp, reply []byte, mute bool) []byte {
	if op.Long == nil {
		return reply
	}
	for i, piece := range op.Long.Pieces {
		if !mute && !s.closed {
			s.subs.behind = true
			s.unsent.pieces += len(piece)
			s.answerAgain(readOp{s: s, ready: true, owned: true, raw: piece})
			if read := op.Long.Reads[i]; read != nil {
				late := s.lateRead(read, false)
				late.counted = true
				s.answerAgain(late)
			}
		}
	}
	return op.Long.Pieces[0]
}

// endMultiReply sends the messages that waited for the end of a long reply.
func (s *Session) endMultiReply() {
	switch {
	case !s.subs.behind || s.closed:
	case s.pendingReads == 0:
		s.hearBehind()
	default:
		s.answerAgain(readOp{s: s, ready: true, then: func(resp.Value) bool {
			s.hearBehind()
			return true
		}})
	}
}
