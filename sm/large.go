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

// This file applies the requests into which a large request is split. Package large describes their
// order.

// LargeOpState is the part of a LocalOp for a request that may be large.
type LargeOpState struct {
	ScratchRun *ScratchRun // for a result: the run that holds its reply

	// Set by the Machine:
	RolledBack  bool   // the attempt was too large, the result was out of date, or the op was skipped. It has no effect and no reply
	Skipped     bool   // an earlier request of its chain was rolled back
	RequestCopy []byte // a copy of the request that was skipped, or whose attempt was rolled back
}

// large applies a request of one of the kinds in large_codec.go.
func (x *batchExecutor) large(tx *keyspace.Tx, op *LocalOp) error {
	if !tx.Since(keyspace.SemanticsOfStagedKeys) || x.requestKind > requestAbortJob && !tx.Since(keyspace.SemanticsOfRelease4) {
		return fmt.Errorf("%w: request of kind %d before its semantics version", errDamaged, x.requestKind)
	}
	switch x.requestKind {
	case requestAttempt:
		return x.boundedAttempt(tx, op)
	case requestRemoval:
		if x.decoder.byte() != requestCommand {
			return errDamaged
		}
		tx.SpillPeriodically(x.announcer(op))
		return x.dispatch(tx, op, requestCommand)
	}
	switch job := x.decoder.uint64(); x.requestKind {
	case requestLockKeys:
		keys := x.decoder.seen()
		tx.RenewStaged(job)
		tx.RenewLock(job)
		x.machine.notifyKeyLocks(job, keys, true)
	case requestPart:
		for n := x.decoder.count(1); n > 0 && !x.decoder.malformed; n-- {
			stagedKey, t := x.decoder.number(), mvcc.Type(x.decoder.byte())
			if x.edits = x.decoder.edits(x.edits[:0]); x.decoder.malformed || !t.HasElements() &&
				(!t.HasValue() || !tx.Since(keyspace.SemanticsOfLongStrings)) {
				return errDamaged
			}
			tx.AddToStaged(job, stagedKey, t, x.edits)
			clear(x.edits)
		}
	case requestLockDatabase:
		x.lockDatabase(tx, op, job)
	case requestChunk:
		if n, chunk := x.decoder.number(), x.decoder.bytes(); !x.decoder.malformed {
			tx.PutChunk(job, n, chunk)
		}
	case requestResult, requestLongResult:
		x.result(tx, op, job)
	case requestAbortJob:
		tx.DropStaged(job)
		tx.Unlock(job)
		x.machine.notifyKeyLocks(job, nil, false)
	}
	if x.decoder.malformed {
		return errDamaged
	}
	return nil
}

func (x *batchExecutor) lockDatabase(tx *keyspace.Tx, op *LocalOp, job uint64) {
	db := x.decoder.uvarint()
	if x.decoder.malformed || db > databaseMax && db != mvcc.AllDatabases {
		x.decoder.fail()
		return
	}
	granted := int64(0)
	if tx.LockDatabase(job, uint32(db)) {
		granted = 1
	}
	if x.machine.o.OnDatabaseLock != nil {
		x.machine.o.OnDatabaseLock(job, uint32(db))
	}
	if op != nil {
		x.local.EncodedReplies = resp.Int(granted).Append(x.local.EncodedReplies, op.Proto)
	}
}

// boundedAttempt runs a request, and rolls it back if it is too large.
func (x *batchExecutor) boundedAttempt(tx *keyspace.Tx, op *LocalOp) (err error) {
	tx.BeginAttempt(int64(x.decoder.number()), int64(x.decoder.number()))
	from, replies := x.decoder.offset, 0
	if op != nil {
		replies = len(x.local.EncodedReplies)
	}
	x.deferCachedReads = true
	switch x.requestKind = x.decoder.byte(); x.requestKind {
	case requestCommand:
		x.isMultiCommand = false
		err = x.singleCommand(tx, op)
	case requestMulti:
		if t := tx.Slots(); t == nil || !x.refusesMulti(t, op) {
			err = x.multi(tx, op)
		}
	default:
		err = errDamaged
	}
	// Only a run on a scratch store can tell whether a limit is real, or just the default for
	// apply.
	x.rolledBack = tx.AttemptTooLarge() || x.writeLimitErr != nil && tx.Since(keyspace.SemanticsOfRelease4)
	if x.reportAttemptReads(tx, op); err != nil || !x.rolledBack {
		return err
	}
	if x.rollBackRequest(tx, op, replies); op != nil {
		op.LargeState = &LargeOpState{RolledBack: true, RequestCopy: bytes.Clone(x.decoder.b[from:x.decoder.offset])}
	}
	return nil
}

// exceedsAttemptReplies fails a bounded attempt whose reads return long strings, and reports
// whether it has. In apply, a reply that is too long could not roll back the writes of its MULTI
// block, since only one member builds replies. But all members know the lengths.
func (x *batchExecutor) exceedsAttemptReplies(tx *keyspace.Tx, spec *command.Spec) bool {
	if spec.Flags&command.ReturnsStrings == 0 || tx.AttemptSteps() == 0 || !tx.Since(keyspace.SemanticsOfRelease4) {
		return false
	}
	for _, at := range spec.Keys.Positions(nil, x.args) {
		x.multiReadStringBytes += int64(tx.StringLen(x.args[at]))
	}
	exceeds := x.multiReadStringBytes > tx.AttemptReplyBytes()
	if exceeds {
		tx.FailAttempt()
	}
	return exceeds
}

// result applies the result of a request that ran on a scratch store.
func (x *batchExecutor) result(tx *keyspace.Tx, op *LocalOp, job uint64) {
	guardsHold := true
	for n := x.decoder.count(guardSizeMin); n > 0 && !x.decoder.malformed; n-- {
		g := x.decoder.guard()
		guardsHold = guardsHold && tx.Holds(&g)
	}
	r := x.decoder.result(x.requestKind == requestLongResult)
	if x.decoder.malformed {
		return
	}
	accepted := guardsHold && tx.ValidateResult(job, &r) && tx.ApplyResult(job, &r)
	if accepted && op != nil {
		for _, effect := range op.LargeState.ScratchRun.localSideEffects {
			effect(op)
		}
		x.machine.reportEarlyReads(op, &op.LargeState.ScratchRun.cachedReads)
	}
	complete := !accepted || x.performChunks(tx, op, job, &r)
	rolledBack := guardsHold && !accepted
	if !accepted || r.EffectChunkCount == 0 { // otherwise performChunks has consumed them all
		tx.DropStaged(job)
	}
	tx.Unlock(job)
	x.machine.notifyKeyLocks(job, nil, rolledBack)
	switch {
	case op == nil:
	case rolledBack:
		op.LargeState.RolledBack = true
	case !guardsHold:
		x.local.EncodedReplies = resp.NullArray().Append(x.local.EncodedReplies, op.Proto)
	case !complete:
		x.local.EncodedReplies = command.ErrorReply(errInternal).Append(x.local.EncodedReplies, op.Proto)
	default:
		f := op.LargeState.ScratchRun
		x.local.EncodedReplies, op.LongReply = append(x.local.EncodedReplies, f.reply...), f.longReply
		x.machine.reportFinalReads(op, &f.cachedReads, tx.Changes())
		x.notifyBlocked(op, f.blocked)
	}
}

// performChunks applies the changes in the chunks of an accepted result. Each chunk is freed
// together with the undo records of its changes before the next one, so nothing can be rolled back.
//
// It returns false if a chunk did not match the store. Admit has checked everything that the run
// depended on, so that would be a bug. All members then continue in the same way, since the entry
// would otherwise stop them again at each startup.
func (x *batchExecutor) performChunks(tx *keyspace.Tx, op *LocalOp, job uint64, r *keyspace.ScratchResult) (complete bool) {
	complete = true
	for n := range r.EffectChunkCount {
		d := decoder{b: tx.TakeChunk(job, len(r.StagedKeys)+n)}
		if effects := d.effects(); d.malformed || !tx.ApplyEffects(job, &effects, true) {
			complete = false
		}
		tx.Spill(x.announcer(op))
	}
	if !complete && x.machine.o.OnPanic != nil {
		x.machine.o.OnPanic("a large request", "a part of its result does not fit the keys", nil)
	}
	return complete
}

// announcer returns the function that passes on the changes that a request spills.
func (x *batchExecutor) announcer(op *LocalOp) func([]mvcc.Change) {
	return func(changes []mvcc.Change) {
		if x.announce(changes, op); op != nil {
			op.InvalidatedChanges = 0
		}
	}
}

func (m *Machine) notifyKeyLocks(job uint64, keys []mvcc.ReadSetKey, locked bool) {
	if m.o.OnKeyLocks != nil {
		m.o.OnKeyLocks(job, keys, locked)
	}
}

// withoutStagedKeys removes the changes of staged keys from those of a committed request.
func (m *Machine) withoutStagedKeys(changes []mvcc.Change) []mvcc.Change {
	shown := slices.DeleteFunc(changes, func(c mvcc.Change) bool { return c.Keyspace == mvcc.StagingSpace })
	if m.o.OnStagedChanges != nil {
		m.o.OnStagedChanges(len(changes) - len(shown))
	}
	return shown
}
