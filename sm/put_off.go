package sm

import (
	"strings"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// This file takes long reads out of apply: see keyspace.KeptKeys.

// quickReplyMax is how many bytes of a reply an event loop or apply makes. That takes about a millisecond.
const quickReplyMax = 2 << 20

// blockReadSteps is how many steps the reads of a MULTI block take in apply. Its further reads are
// deferred unless they take constant time.
const blockReadSteps = 2_000_000

// tooLongFor returns the error of a read that exceeds its limit. If that was only quickReplyMax, the read has to run again elsewhere.
func tooLongFor(view *keyspace.View, hurried bool) error {
	if hurried {
		view.PutOff()
	}
	return errReplyTooLong
}

// readOrKeep runs the read in x.read for op. If that takes long, it returns the keys for a later run instead of a reply.
func (x *execution) readOrKeep(spec *command.Spec, op *LocalOp) (resp.Value, *keyspace.KeptKeys) {
	x.view.Quick = op.Patient && spec.Flags&command.Long == 0
	v := x.runReadFor(op, spec)
	if x.view.Need()&keyspace.NeedLong == 0 {
		return v, nil
	}
	if kept := x.keepKeys(spec); kept != nil {
		return resp.None, kept
	}
	x.view.TakeTime()
	return x.runReadFor(op, spec), nil
}

// keepKeys keeps the keys of the read in x.read for a later run. It returns nil if that is not possible.
func (x *execution) keepKeys(spec *command.Spec) *keyspace.KeptKeys {
	if !namesItsKeys(spec) {
		return nil
	}
	args := x.read.From(0)
	return x.view.Keep(args, spec.Keys.Positions(nil, args))
}

// namesItsKeys reports whether a read uses only keys that are among its arguments. Only such a read can be taken out of apply.
func namesItsKeys(spec *command.Spec) bool {
	return !spec.Keys.None() && !strings.HasPrefix(spec.Name, "SORT")
}

// queuedRead runs a read of a MULTI block, or leaves a gap in the reply for it.
func (x *execution) queuedRead(spec *command.Spec, op *LocalOp) resp.Value {
	var v resp.Value
	var kept *keyspace.KeptKeys
	if op.Patient && spec.Flags&(command.Fast|command.Long) == 0 && x.read.Budget.Spent() > blockReadSteps {
		kept = x.keepKeys(spec)
	}
	if kept == nil {
		v, kept = x.readOrKeep(spec, op)
	}
	if kept != nil {
		x.leaveGap(op, spec, x.args, kept)
	}
	return v
}

// leaveGap has a read make the reply to the present command later. It has the limits of a read on its own.
func (x *execution) leaveGap(op *LocalOp, spec *command.Spec, args [][]byte, kept *keyspace.KeptKeys) {
	x.gap = &LocalOp{Kind: OpRead, Proto: op.Proto, Spec: spec, Args: x.local.CopyArgs(args), Late: &LateRead{Kept: kept}}
}

// KeepString implements command.Later.
func (x *execution) KeepString(key []byte, length int) bool {
	if length <= quickReplyMax || x.op == nil || !x.op.Patient {
		return false
	}
	args, view := [][]byte{[]byte("GET"), key}, x.write.Tx.View()
	view.Reuse(x.write.Tx.Loaded())
	if kept := view.Keep(args, []int{1}); kept != nil {
		kept.Looked = true
		x.leaveGap(x.op, x.m.o.Table.Lookup(args[0]), args, kept)
	}
	return x.gap != nil
}

// DropKept releases the keys of the op's reads that were put off, if nobody will run them.
func (op *LocalOp) DropKept() {
	if op.Late != nil {
		op.Late.Kept.Drop()
	}
	if op.Long != nil {
		for _, read := range op.Long.Reads {
			read.DropKept()
		}
	}
}
