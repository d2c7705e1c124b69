package sm

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
)

// This file applies the requests that a large one becomes; package large tells their order.

// Large is the part of a LocalOp for a request that may be large.
type Large struct {
	Fork *Fork // for a result: the fork that has its reply

	Undone  bool   // set by the Machine: the trial was too large, or the result was out of date. The op has no effect and no reply
	Request []byte // set by the Machine: a copy of the request whose trial was undone
}

// large applies a request of one of the kinds in drafts_codec.go.
func (x *execution) large(tx *keyspace.Tx, op *LocalOp) error {
	if !tx.Since(keyspace.SemanticsOfDrafts) {
		return fmt.Errorf("%w: request of kind %d before its semantics version", errDamaged, x.kind)
	}
	if x.kind == requestTrial {
		return x.trial(tx, op)
	}
	switch job := x.d.uint64(); x.kind {
	case requestHold:
		keys := x.d.seen()
		tx.KeepDrafts(job)
		x.m.tellHeld(job, keys, true)
	case requestPart:
		for n := x.d.count(1); n > 0 && !x.d.bad; n-- {
			draft, t := x.d.number(), mvcc.Type(x.d.byte())
			if x.edits = x.d.edits(x.edits[:0]); x.d.bad || !t.HasElements() && (t != mvcc.String || !tx.Since(keyspace.SemanticsOfLongStrings)) {
				return errDamaged
			}
			tx.AddToDraft(job, draft, t, x.edits)
			clear(x.edits)
		}
	case requestResult:
		x.result(tx, op, job)
	case requestGiveUp:
		tx.DropDrafts(job)
		x.m.tellHeld(job, nil, false)
	}
	if x.d.bad {
		return errDamaged
	}
	return nil
}

// trial runs a request, and undoes it if it is too large.
func (x *execution) trial(tx *keyspace.Tx, op *LocalOp) (err error) {
	tx.Try(int64(x.d.number()), int64(x.d.number()))
	from, replies := x.d.at, 0
	if op != nil {
		replies = len(x.local.Out)
	}
	x.deferCachedReads = true
	switch x.kind = x.d.byte(); x.kind {
	case requestCommand:
		x.queue = false
		err = x.single(tx, op)
	case requestMulti:
		if t := tx.Slots(); t == nil || !x.refusesMulti(t, op) {
			err = x.multi(tx, op)
		}
	default:
		err = errDamaged
	}
	x.endTrialReads(tx, op)
	if err != nil || !tx.TooLarge() {
		return err
	}
	tx.Forget()
	if op != nil {
		op.DropKept()
		x.local.Out, op.Long = x.local.Out[:replies], nil
		op.Large = &Large{Undone: true, Request: bytes.Clone(x.d.b[from:x.d.at])}
	}
	return nil
}

// result ends a request that ran on a fork.
func (x *execution) result(tx *keyspace.Tx, op *LocalOp, job uint64) {
	watched := true
	for n := x.d.count(guardSizeMin); n > 0 && !x.d.bad; n-- {
		g := x.d.guard()
		watched = watched && tx.Holds(&g)
	}
	r := x.d.result()
	if x.d.bad {
		return
	}
	undone := watched && !tx.Accept(job, &r)
	tx.DropDrafts(job)
	x.m.tellHeld(job, nil, undone)
	switch {
	case op == nil:
	case undone:
		op.Large.Undone = true
	case !watched:
		x.local.Out = resp.NullArray().Append(x.local.Out, op.Proto)
	default:
		f := op.Large.Fork
		x.local.Out, op.Long = append(x.local.Out, f.reply...), f.long
		for _, tell := range f.effects {
			tell(op)
		}
		x.m.reportForkReads(op, &f.reads, tx.Changes())
		x.tellBlocked(op, f.blocked)
	}
}

func (m *Machine) tellHeld(job uint64, keys []mvcc.Seen, held bool) {
	if m.o.Held != nil {
		m.o.Held(job, keys, held)
	}
}

// withoutDrafts removes the changes of drafts from those of a committed request.
func (m *Machine) withoutDrafts(changes []mvcc.Change) []mvcc.Change {
	shown := slices.DeleteFunc(changes, func(c mvcc.Change) bool { return c.Keyspace == mvcc.DraftSpace })
	if m.o.Drafted != nil {
		m.o.Drafted(len(changes) - len(shown))
	}
	return shown
}
