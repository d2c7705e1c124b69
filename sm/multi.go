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
func (x *batchExecutor) multi(tx *keyspace.Tx, op *LocalOp) error {
	from := 0 // where the reply begins
	if op != nil {
		from = len(x.local.EncodedReplies)
	}
	holds := true
	for n := x.decoder.count(guardSizeMin); n > 0; n-- {
		g := x.decoder.guard()
		if x.decoder.malformed {
			return errDamaged
		}
		// on a scratch store, the guards are checked when the result is applied
		holds = holds && (x.machine.runsOnScratchStore || tx.Holds(&g))
	}
	ops := x.decoder.count(opSizeMin)
	if x.decoder.malformed {
		return errDamaged
	}
	if op != nil {
		if holds {
			x.local.EncodedReplies = resp.AppendHeader(x.local.EncodedReplies, '*', ops)
		} else {
			x.local.EncodedReplies = resp.NullArray().Append(x.local.EncodedReplies, op.Proto)
		}
	}
	slot := 0
	x.multiMayHaveWritten = false
	atomicLimits := tx.Since(keyspace.SemanticsOfRelease4) // in earlier versions, a limit was also just the reply to its op
	tx.BeginMulti()
	x.readCall.StepBudget.Reset(x.space.MultiSteps())
	for range ops {
		kind := x.decoder.byte()
		switch {
		case x.decoder.malformed:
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
		if op != nil && (len(x.local.EncodedReplies)-from >= pieceBytes || x.deferredRead != nil) {
			x.flushReplyPiece(op, from)
		}
	}
	limit := x.writeLimitErr
	if limit == nil && !x.multiMayHaveWritten { // only the reply has to be discarded, so other members need not know
		limit = x.readLimitErr
	}
	if atomicLimits && limit != nil {
		if x.rollBackRequest(tx, op, from); op != nil {
			x.local.EncodedReplies = command.ExecAbort(command.ErrorReply(limit)).Append(x.local.EncodedReplies, op.Proto)
		}
	}
	return nil
}

// rollBackRequest rolls back the current request, and discards its reply, which begins at from.
func (x *batchExecutor) rollBackRequest(tx *keyspace.Tx, op *LocalOp, from int) {
	tx.DiscardAttempt()
	if op != nil {
		op.Unpin()
		x.local.EncodedReplies, op.LongReply, op.InvalidatedChanges, op.MultiCommandNanos = x.local.EncodedReplies[:from], nil, 0, nil
	}
}

// flushReplyPiece moves the reply so far, which begins at from, out of EncodedReplies, since
// EncodedReplies would copy it each time it grows. If the transaction has written nothing yet, it
// briefly releases the store's lock for readers.
func (x *batchExecutor) flushReplyPiece(op *LocalOp, from int) {
	if op.LongReply == nil {
		op.LongReply = &LongReply{DeferredReadsByPiece: map[int]*LocalOp{}}
	}
	if x.deferredRead != nil {
		op.LongReply.DeferredReadsByPiece[len(op.LongReply.Pieces)], x.deferredRead = x.deferredRead, nil
	}
	op.LongReply.Pieces = append(op.LongReply.Pieces, slices.Clone(x.local.EncodedReplies[from:]))
	x.local.EncodedReplies = x.local.EncodedReplies[:from]
	if !x.multiMayHaveWritten {
		x.unlock()
		x.lock()
	}
}

// runQueued runs the next op of a MULTI block, or skips it.
func (x *batchExecutor) runQueued(tx *keyspace.Tx, op *LocalOp, run bool) error {
	var db uint32
	db, x.args = x.decoder.command(x.args[:0])
	if x.decoder.malformed {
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
	before := len(x.local.EncodedReplies)
	x.local.EncodedReplies = v.Append(x.local.EncodedReplies, op.Proto)
	x.multiReplyBytes += len(x.local.EncodedReplies) - before
	if x.machine.o.MonotonicNanos != nil {
		op.MultiCommandNanos = append(op.MultiCommandNanos, x.lap())
	}
	return nil
}

// appendReadyReply appends a reply that the server has built.
func (x *batchExecutor) appendReadyReply(op *LocalOp, i int) {
	if i >= len(op.ReadyReplies) {
		panic(fmt.Sprintf("sm: a MULTI block of batch %d has more slots than the %d replies it came with",
			x.header.Number, len(op.ReadyReplies)))
	}
	x.local.EncodedReplies = append(x.local.EncodedReplies, op.ReadyReplies[i]...)
}
