package sm

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
)

// This file applies the requests that a large one becomes; package large tells their order.

// Large is the part of a LocalOp for a request that may be large.
type Large struct {
	Fork *Fork // for a result: the fork that has its reply

	// Set by the Machine:
	Undone  bool   // the trial was too large, the result was out of date, or the op was skipped. It has no effect and no reply
	Skipped bool   // an earlier request of its chain was undone
	Request []byte // a copy of the request that was skipped, or whose trial was undone
}

// large applies a request of one of the kinds in drafts_codec.go.
func (x *execution) large(tx *keyspace.Tx, op *LocalOp) error {
	if !tx.Since(keyspace.SemanticsOfDrafts) || x.kind > requestGiveUp && !tx.Since(keyspace.SemanticsOfRelease4) {
		return fmt.Errorf("%w: request of kind %d before its semantics version", errDamaged, x.kind)
	}
	switch x.kind {
	case requestTrial:
		return x.trial(tx, op)
	case requestRemoval:
		if x.d.byte() != requestCommand {
			return errDamaged
		}
		tx.SpillAsItGoes(x.announcer(op))
		return x.dispatch(tx, op, requestCommand)
	}
	switch job := x.d.uint64(); x.kind {
	case requestHold:
		keys := x.d.seen()
		tx.KeepDrafts(job)
		tx.RenewLock(job)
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
	case requestLock:
		x.lockDatabase(tx, op, job)
	case requestChunk:
		if n, chunk := x.d.number(), x.d.bytes(); !x.d.bad {
			tx.PutChunk(job, n, chunk)
		}
	case requestResult, requestLongResult:
		x.result(tx, op, job)
	case requestGiveUp:
		tx.DropDrafts(job)
		tx.Unlock(job)
		x.m.tellHeld(job, nil, false)
	}
	if x.d.bad {
		return errDamaged
	}
	return nil
}

func (x *execution) lockDatabase(tx *keyspace.Tx, op *LocalOp, job uint64) {
	db := x.d.uvarint()
	if x.d.bad || db > databaseMax && db != mvcc.AllDatabases {
		x.d.fail()
		return
	}
	granted := int64(0)
	if tx.LockDatabase(job, uint32(db)) {
		granted = 1
	}
	if x.m.o.HeldDatabase != nil {
		x.m.o.HeldDatabase(job, uint32(db))
	}
	if op != nil {
		x.local.Out = resp.Int(granted).Append(x.local.Out, op.Proto)
	}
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
	// Only a fork can tell whether a limit is real, or a default for the log.
	x.undone = tx.TooLarge() || x.limit != nil && tx.Since(keyspace.SemanticsOfRelease4)
	if x.endTrialReads(tx, op); err != nil || !x.undone {
		return err
	}
	if x.undo(tx, op, replies); op != nil {
		op.Large = &Large{Undone: true, Request: bytes.Clone(x.d.b[from:x.d.at])}
	}
	return nil
}

// exceedsTrialReplies fails a trial whose reads return long strings, and reports whether it has. In
// apply, a reply that is too long could not undo the writes of its block, since only one member
// makes replies. But all members know the lengths.
func (x *execution) exceedsTrialReplies(tx *keyspace.Tx, spec *command.Spec) bool {
	if !spec.ReturnsStrings() || tx.TrialSteps() == 0 || !tx.Since(keyspace.SemanticsOfRelease4) {
		return false
	}
	for _, at := range spec.Keys.Positions(nil, x.args) {
		x.strings += int64(tx.StringLen(x.args[at]))
	}
	exceeds := x.strings > tx.TrialReplyBytes()
	if exceeds {
		tx.FailTrial()
	}
	return exceeds
}

// result ends a request that ran on a fork.
func (x *execution) result(tx *keyspace.Tx, op *LocalOp, job uint64) {
	watched := true
	for n := x.d.count(guardSizeMin); n > 0 && !x.d.bad; n-- {
		g := x.d.guard()
		watched = watched && tx.Holds(&g)
	}
	r := x.d.result(x.kind == requestLongResult)
	if x.d.bad {
		return
	}
	accepted := watched && tx.Admit(job, &r) && tx.Accept(job, &r)
	if accepted && op != nil {
		for _, tell := range op.Large.Fork.effects {
			tell(op)
		}
		x.m.reportEarlyReads(op, &op.Large.Fork.reads)
	}
	whole := !accepted || x.performChunks(tx, op, job, &r)
	undone := watched && !accepted
	if !accepted || r.Chunks == 0 { // otherwise none is left
		tx.DropDrafts(job)
	}
	tx.Unlock(job)
	x.m.tellHeld(job, nil, undone)
	switch {
	case op == nil:
	case undone:
		op.Large.Undone = true
	case !watched:
		x.local.Out = resp.NullArray().Append(x.local.Out, op.Proto)
	case !whole:
		x.local.Out = command.ErrorReply(errInternal).Append(x.local.Out, op.Proto)
	default:
		f := op.Large.Fork
		x.local.Out, op.Long = append(x.local.Out, f.reply...), f.long
		x.m.reportFinalReads(op, &f.reads, tx.Changes())
		x.tellBlocked(op, f.blocked)
	}
}

// performChunks makes the changes in the chunks of an accepted result. Each chunk is freed with
// the undo notes of its changes before the next one, so nothing can be rolled back.
//
// It returns false if a chunk did not fit the store. Admit has checked all that the fork depended
// on, so that would be a bug. All members go on alike then, since the entry would stop them again
// at each start.
func (x *execution) performChunks(tx *keyspace.Tx, op *LocalOp, job uint64, r *keyspace.Result) (whole bool) {
	whole = true
	for n := range r.Chunks {
		d := decoder{b: tx.TakeChunk(job, len(r.Drafts)+n)}
		if effects := d.effects(); d.bad || !tx.Perform(job, &effects, true) {
			whole = false
		}
		tx.Spill(x.announcer(op))
	}
	if !whole && x.m.o.Panicked != nil {
		x.m.o.Panicked("a large request", "a part of its result does not fit the keys", nil)
	}
	return whole
}

// announcer returns the function that passes on the changes that a request spills.
func (x *execution) announcer(op *LocalOp) func([]mvcc.Change) {
	return func(changes []mvcc.Change) {
		if x.announce(changes, op); op != nil {
			op.Told = 0
		}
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
