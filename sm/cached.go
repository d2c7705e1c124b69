package sm

import (
	"slices"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
)

// This file reports the reads of clients with a cache to Options.OnCachedRead. The order of a
// request's reads and writes decides which invalidations it causes, wherever the request runs:
//
//	GET k, INCR k           k is invalidated
//	INCR k, GET k           k is not invalidated, and is tracked from then on
//	GET k, INCR k, GET k    k is invalidated, and is tracked from then on
//
// A bounded attempt may be rolled back, and a background request has no effect until its result is
// applied. So their reads are collected, and reported when the request takes effect.

// clientCachedRead is a read whose reply the client may cache.
type clientCachedRead struct {
	changesBeforeRead int // the request's progress at the time of the read: see keyspace.Tx.Progress
	keys              [][]byte
}

// commandKeys returns the keys among the arguments of a command.
func commandKeys(spec *command.Spec, args [][]byte) [][]byte { return appendKeys(nil, spec, args) }

// noteCachedRead handles a read of keys that took place at the given progress of tx.
func (e *batchExecutor) noteCachedRead(tx *keyspace.Tx, op *LocalOp, keys [][]byte, progress int) {
	progress = min(progress, tx.Progress()) // the changes of an aborted script were rolled back
	if e.deferCachedReads {
		e.cachedReads = append(e.cachedReads, clientCachedRead{progress, keys})
	} else {
		e.machine.o.OnCachedRead(op, tx.Changes()[:progress], keys)
	}
}

// noteCachedReads handles the reads of the command in e.args, which has run from the progress start
// on. Of a script's reads, the first and the last of each key count.
func (e *batchExecutor) noteCachedReads(tx *keyspace.Tx, op *LocalOp, spec *command.Spec, script *command.CachedReads, start int) {
	if spec.ScriptSource == 0 && spec.ReadsOnly(e.args) {
		e.noteCachedRead(tx, op, commandKeys(spec, e.args), tx.Progress())
	}
	if script.Overflowed {
		e.machine.o.OnUntrackedReads(op)
	}
	var reads []clientCachedRead
	for _, key := range script.Keys {
		if reads = append(reads, clientCachedRead{key.FirstPos, [][]byte{key.Name}}); key.LastPos != key.FirstPos {
			reads = append(reads, clientCachedRead{key.LastPos, [][]byte{key.Name}})
		}
	}
	slices.SortStableFunc(reads, func(a, b clientCachedRead) int { return a.changesBeforeRead - b.changesBeforeRead })
	for _, r := range reads {
		e.noteCachedRead(tx, op, r.keys, max(start, r.changesBeforeRead))
	}
}

// reportAttemptReads reports the reads of a bounded attempt, unless the attempt is about to be
// rolled back.
func (e *batchExecutor) reportAttemptReads(tx *keyspace.Tx, op *LocalOp) {
	reads, changes := e.cachedReads, tx.Changes()
	e.deferCachedReads, e.cachedReads = false, nil
	if len(reads) == 0 || e.current.rolledBack {
		return
	}
	for _, r := range reads {
		e.machine.o.OnCachedRead(op, changes[:min(r.changesBeforeRead, len(changes))], r.keys)
	}
}

// scratchCachedReads has the keys that a background request has read for a client with a cache. A
// key may be in both lists.
type scratchCachedReads struct {
	keysChangedAfterRead [][]byte // the request changed the key after the read
	keysReadInFinalState [][]byte // the read saw the key as the request leaves it
}

// splitScratchReads classifies the reads of a background request that has run.
func splitScratchReads(f *keyspace.ScratchSpace, reads []clientCachedRead) (split scratchCachedReads) {
	for _, r := range reads {
		for _, key := range r.keys {
			if f.LastChange(key) > r.changesBeforeRead {
				split.keysChangedAfterRead = append(split.keysChangedAfterRead, key)
			} else {
				split.keysReadInFinalState = append(split.keysReadInFinalState, key)
			}
		}
	}
	return split
}

// reportEarlyReads reports the reads of a background request that came before its writes. No change
// of its result has been announced yet.
func (m *Machine) reportEarlyReads(op *LocalOp, reads *scratchCachedReads) {
	if len(reads.keysChangedAfterRead) > 0 {
		m.o.OnCachedRead(op, nil, reads.keysChangedAfterRead)
	}
}

// reportFinalReads reports the other reads of a background request. changes are those of its result
// that have not been announced yet.
func (m *Machine) reportFinalReads(op *LocalOp, reads *scratchCachedReads, changes []mvcc.Change) {
	if len(reads.keysReadInFinalState) > 0 {
		isStaged := func(c mvcc.Change) bool { return c.Keyspace == mvcc.StagingSpace }
		// the list that OnCommit will get
		m.o.OnCachedRead(op, slices.DeleteFunc(slices.Clone(changes), isStaged), reads.keysReadInFinalState)
	}
}
