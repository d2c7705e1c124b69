package sm

import (
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// This file moves long reads out of apply: see keyspace.PinnedKeys.

// quickReplyMax is how many bytes of a reply an event loop or apply builds. That takes about a
// millisecond.
const quickReplyMax = 2 << 20

// blockReadSteps is how many steps the reads of a MULTI block may take in apply. Its further reads
// are deferred unless they take constant time.
const blockReadSteps = 2_000_000

// tooLongFor returns the error of a read that exceeds its limit. If that was only quickReplyMax,
// the read has to run again elsewhere.
func tooLongFor(view *keyspace.View, hurried bool) error {
	if hurried {
		view.DeferRead()
	}
	return errReplyTooLong
}

// readOrPin runs the read in x.read for op. If that takes too long, it returns pinned keys for a
// later run instead of a reply.
func (x *batchExecutor) readOrPin(spec *command.Spec, op *LocalOp) (resp.Value, *keyspace.PinnedKeys) {
	x.view.DeferLongScans = op.DeferLongReads && spec.Flags&command.LongRead == 0
	x.view.DeferDiskReads = x.view.DeferLongScans && !x.machine.runsOnScratchStore && namesItsKeys(spec)
	v := x.runReadFor(op, spec)
	if x.view.Need()&keyspace.NeedLong == 0 {
		return v, nil
	}
	if pinned := x.pinKeys(spec); pinned != nil {
		return resp.None, pinned
	}
	x.view.AllowLongReads()
	return x.runReadFor(op, spec), nil
}

// pinKeys pins the keys of the read in x.readCall for a later run. It returns nil if that is not
// possible.
func (x *batchExecutor) pinKeys(spec *command.Spec) *keyspace.PinnedKeys {
	if !namesItsKeys(spec) {
		return nil
	}
	args := x.readCall.From(0)
	return x.view.PinKeys(args, spec.Keys.Positions(nil, args))
}

// namesItsKeys reports whether a read uses only keys that are among its arguments. Only such a read
// can be taken out of apply.
func namesItsKeys(spec *command.Spec) bool {
	return !spec.Keys.None() && spec.KeyPatterns == nil
}

// queuedRead runs a read of a MULTI block, or defers it and leaves a gap in the reply.
func (x *batchExecutor) queuedRead(spec *command.Spec, op *LocalOp) resp.Value {
	var v resp.Value
	var pinned *keyspace.PinnedKeys
	if op.DeferLongReads && spec.Flags&(command.Fast|command.LongRead) == 0 && x.readCall.StepBudget.Spent() > blockReadSteps {
		pinned = x.pinKeys(spec)
	}
	if pinned == nil {
		v, pinned = x.readOrPin(spec, op)
	}
	if pinned != nil {
		x.deferRead(op, spec, x.args, pinned)
	}
	return v
}

// deferRead makes a deferred read build the reply to the current command. That read has the limits
// of a standalone read.
func (x *batchExecutor) deferRead(op *LocalOp, spec *command.Spec, args [][]byte, pinned *keyspace.PinnedKeys) {
	x.deferredRead = &LocalOp{Kind: OpRead, Proto: op.Proto, Spec: spec, Args: x.local.CopyArgs(args), DeferredRead: &DeferredRead{
		PinnedKeys: pinned,
	}}
}

// DeferString implements command.ReplyDeferrer.
func (x *batchExecutor) DeferString(key []byte, length int) bool {
	if length <= quickReplyMax || x.currentOp == nil || !x.currentOp.DeferLongReads {
		return false
	}
	args, view := [][]byte{[]byte("GET"), key}, x.writeCall.Tx.View()
	view.Reuse(x.writeCall.Tx.Loaded())
	if pinned := view.PinKeys(args, []int{1}); pinned != nil {
		pinned.LookupsCounted = true
		x.deferRead(x.currentOp, x.machine.o.CommandTable.Lookup(args[0]), args, pinned)
	}
	return x.deferredRead != nil
}

// Unpin releases the keys of the op's deferred reads. Call it if they will never run.
func (op *LocalOp) Unpin() {
	if op.DeferredRead != nil {
		op.DeferredRead.PinnedKeys.Drop()
	}
	if op.LongReply != nil {
		for _, read := range op.LongReply.DeferredReadsByPiece {
			read.Unpin()
		}
	}
}
