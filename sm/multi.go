package sm

import (
	"fmt"
	"slices"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// multi runs a MULTI block. If a guard is broken, none of its ops runs. An error of Redis is the
// reply to its op, and the later ones run. A limit rolls back the whole block.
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
		holds = holds && (x.m.forked || tx.Holds(&g)) // a fork leaves the guards to its result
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
	x.wrote, x.strings = false, 0
	whole := tx.Since(keyspace.SemanticsOfRelease4) // earlier, a limit was the reply to an op too
	tx.BeginBlock()
	x.read.Budget.Reset(x.space.BlockSteps())
	for range ops {
		kind := x.d.byte()
		switch {
		case x.d.bad:
			return errDamaged
		case kind == opSlot:
			if holds && op != nil {
				x.slot(op, slot)
			}
			slot++
		case kind == opCommand:
			if err := x.queued(tx, op, holds && !(whole && x.limit != nil)); err != nil {
				return err
			}
		default:
			return fmt.Errorf("sm: op of kind %d, which is unknown: %w", kind, ErrNewer)
		}
		if op != nil && (len(x.local.Out)-from >= pieceBytes || x.gap != nil) {
			x.piece(op, from)
		}
	}
	limit := x.limit
	if limit == nil && !x.wrote { // to discard the reply is all there is to do, so other members need not know
		limit = x.readLimit
	}
	if whole && limit != nil {
		if x.undo(tx, op, from); op != nil {
			x.local.Out = command.ExecAbort(command.ErrorReply(limit)).Append(x.local.Out, op.Proto)
		}
	}
	return nil
}

// undo rolls back the present request, and discards its reply, which begins at from.
func (x *execution) undo(tx *keyspace.Tx, op *LocalOp, from int) {
	tx.Forget()
	if op != nil {
		op.DropKept()
		x.local.Out, op.Long, op.Told = x.local.Out[:from], nil, 0
	}
}

// piece moves the reply so far, which begins at from, out of Out, since Out would copy it each time it grows. If the transaction has written nothing yet,
// readers get the store's lock meanwhile.
func (x *execution) piece(op *LocalOp, from int) {
	if op.Long == nil {
		op.Long = &LongReply{Reads: map[int]*LocalOp{}}
	}
	if x.gap != nil {
		op.Long.Reads[len(op.Long.Pieces)], x.gap = x.gap, nil
	}
	op.Long.Pieces = append(op.Long.Pieces, slices.Clone(x.local.Out[from:]))
	x.local.Out = x.local.Out[:from]
	if !x.wrote {
		x.unlock()
		x.lock()
	}
}

// queued runs the next op of a MULTI block, or skips it.
func (x *execution) queued(tx *keyspace.Tx, op *LocalOp, run bool) error {
	var db uint32
	db, x.args = x.d.command(x.args[:0])
	if x.d.bad {
		return errDamaged
	}
	if !run || tx.TooLarge() {
		return nil
	}
	tx.Select(db)
	v, err := x.command(tx, op)
	if err != nil || op == nil {
		return err
	}
	before := len(x.local.Out)
	x.local.Out = v.Append(x.local.Out, op.Proto)
	x.replied += len(x.local.Out) - before
	return nil
}

// slot appends a reply that the server has made.
func (x *execution) slot(op *LocalOp, i int) {
	if i >= len(op.Ready) {
		panic(fmt.Sprintf("sm: a MULTI block of batch %d has more slots than the %d replies it came with", x.h.Number, len(op.Ready)))
	}
	x.local.Out = append(x.local.Out, op.Ready[i]...)
}
