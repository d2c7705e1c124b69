package sm

import (
	"fmt"
	"slices"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// multi runs a MULTI block. If a guard fails, none of its ops runs. A Redis error becomes the reply
// to its op, and the later ops still run. An exceeded limit rolls back the whole block.
func (x *execution) multi(tx *keyspace.Tx, op *LocalOp) error {
	from := 0 // where the reply begins
	if op != nil {
		from = len(x.local.Out)
	}
	holds := true
	for n := x.d.count(guardSizeMin); n > 0; n-- {
		g := x.d.guard()
		if x.d.bad {
			return errDamaged
		}
		holds = holds && (x.m.onScratch || tx.Holds(&g)) // on a scratch store, the guards are checked when the result is applied
	}
	ops := x.d.count(opSizeMin)
	if x.d.bad {
		return errDamaged
	}
	if op != nil {
		if holds {
			x.local.Out = resp.AppendHeader(x.local.Out, '*', ops)
		} else {
			x.local.Out = resp.NullArray().Append(x.local.Out, op.Proto)
		}
	}
	slot := 0
	x.wrote, x.stringBytes = false, 0
	atomicLimits := tx.Since(keyspace.SemanticsOfRelease4) // in earlier versions, a limit was also just the reply to its op
	tx.BeginMulti()
	x.read.Budget.Reset(x.space.MultiSteps())
	for range ops {
		kind := x.d.byte()
		switch {
		case x.d.bad:
			return errDamaged
		case kind == opSlot:
			if holds && op != nil {
				x.appendReadyReply(op, slot)
			}
			slot++
		case kind == opCommand:
			if err := x.runQueued(tx, op, holds && !(atomicLimits && x.writeLimitErr != nil)); err != nil {
				return err
			}
		default:
			return fmt.Errorf("sm: op of kind %d, which is unknown: %w", kind, ErrNewer)
		}
		if op != nil && (len(x.local.Out)-from >= pieceBytes || x.deferredRead != nil) {
			x.flushReplyPiece(op, from)
		}
	}
	limit := x.writeLimitErr
	if limit == nil && !x.wrote { // only the reply has to be discarded, so other members need not know
		limit = x.readLimitErr
	}
	if atomicLimits && limit != nil {
		if x.rollBackRequest(tx, op, from); op != nil {
			x.local.Out = command.ExecAbort(command.ErrorReply(limit)).Append(x.local.Out, op.Proto)
		}
	}
	return nil
}

// rollBackRequest rolls back the current request, and discards its reply, which begins at from.
func (x *execution) rollBackRequest(tx *keyspace.Tx, op *LocalOp, from int) {
	tx.DiscardAttempt()
	if op != nil {
		op.Unpin()
		x.local.Out, op.LongReply, op.NotifiedChanges, op.QueuedNanos = x.local.Out[:from], nil, 0, nil
	}
}

// flushReplyPiece moves the reply so far, which begins at from, out of Out, since Out would copy it
// each time it grows. If the transaction has written nothing yet, it briefly releases the store's
// lock for readers.
func (x *execution) flushReplyPiece(op *LocalOp, from int) {
	if op.LongReply == nil {
		op.LongReply = &LongReply{Reads: map[int]*LocalOp{}}
	}
	if x.deferredRead != nil {
		op.LongReply.Reads[len(op.LongReply.Pieces)], x.deferredRead = x.deferredRead, nil
	}
	op.LongReply.Pieces = append(op.LongReply.Pieces, slices.Clone(x.local.Out[from:]))
	x.local.Out = x.local.Out[:from]
	if !x.wrote {
		x.unlock()
		x.lock()
	}
}

// runQueued runs the next op of a MULTI block, or skips it.
func (x *execution) runQueued(tx *keyspace.Tx, op *LocalOp, run bool) error {
	var db uint32
	db, x.args = x.d.command(x.args[:0])
	if x.d.bad {
		return errDamaged
	}
	if !run || tx.AttemptTooLarge() {
		return nil
	}
	tx.Select(db)
	v, err := x.command(tx, op)
	if err != nil || op == nil {
		return err
	}
	before := len(x.local.Out)
	x.local.Out = v.Append(x.local.Out, op.Proto)
	x.replyBytes += len(x.local.Out) - before
	if x.m.o.Mono != nil {
		op.QueuedNanos = append(op.QueuedNanos, x.lap())
	}
	return nil
}

// appendReadyReply appends a reply that the server has built.
func (x *execution) appendReadyReply(op *LocalOp, i int) {
	if i >= len(op.ReadyReplies) {
		panic(fmt.Sprintf("sm: a MULTI block of batch %d has more slots than the %d replies it came with",
			x.h.Number, len(op.ReadyReplies)))
	}
	x.local.Out = append(x.local.Out, op.ReadyReplies[i]...)
}
