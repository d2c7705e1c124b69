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

// cachedRead is a read whose reply the client may cache.
type cachedRead struct {
	progress int // the request's progress at the time of the read: see keyspace.Tx.Progress
	keys     [][]byte
}

// commandKeys returns the keys among the arguments of a command.
func commandKeys(spec *command.Spec, args [][]byte) (keys [][]byte) {
	var buffer [8]int
	for _, at := range spec.Keys.Positions(buffer[:0], args) {
		if at < len(args) {
			keys = append(keys, args[at])
		}
	}
	return keys
}

// noteCachedRead handles a read of the keys in x.args that took place at the given progress of tx.
func (x *execution) noteCachedRead(tx *keyspace.Tx, op *LocalOp, spec *command.Spec, progress int) {
	progress = min(progress, tx.Progress()) // the changes of an aborted script were rolled back
	if keys := commandKeys(spec, x.args); x.deferCachedReads {
		x.cachedReads = append(x.cachedReads, cachedRead{progress, keys})
	} else {
		x.m.o.OnCachedRead(op, tx.Changes()[:progress], keys)
	}
}

// noteCachedReadsOfWrite handles the reads of a command that may write. A script counts as reading
// all its keys at its first read and at its last.
func (x *execution) noteCachedReadsOfWrite(tx *keyspace.Tx, op *LocalOp, spec *command.Spec) {
	switch r := x.write.Cached; {
	case r.Any:
		x.noteCachedRead(tx, op, spec, r.First)
		x.noteCachedRead(tx, op, spec, r.Last)
	case spec.ReadsOnly(x.args):
		x.noteCachedRead(tx, op, spec, tx.Progress())
	}
}

// reportAttemptReads reports the reads of a bounded attempt, unless the attempt is about to be
// rolled back.
func (x *execution) reportAttemptReads(tx *keyspace.Tx, op *LocalOp) {
	reads, changes := x.cachedReads, tx.Changes()
	x.deferCachedReads, x.cachedReads = false, nil
	if len(reads) == 0 || x.rolledBack {
		return
	}
	for _, r := range reads {
		x.m.o.OnCachedRead(op, changes[:min(r.progress, len(changes))], r.keys)
	}
}

// scratchReads has the keys that a background request has read for a client with a cache. A key may
// be in both lists.
type scratchReads struct {
	beforeWrite [][]byte // the request changed the key after the read
	final       [][]byte // the read saw the key as the request leaves it
}

// splitScratchReads classifies the reads of a background request that has run.
func splitScratchReads(f *keyspace.ScratchSpace, reads []cachedRead) (split scratchReads) {
	for _, r := range reads {
		for _, key := range r.keys {
			if f.LastChange(key) > r.progress {
				split.beforeWrite = append(split.beforeWrite, key)
			} else {
				split.final = append(split.final, key)
			}
		}
	}
	return split
}

// reportEarlyReads reports the reads of a background request that came before its writes. No change
// of its result has been announced yet.
func (m *Machine) reportEarlyReads(op *LocalOp, reads *scratchReads) {
	if len(reads.beforeWrite) > 0 {
		m.o.OnCachedRead(op, nil, reads.beforeWrite)
	}
}

// reportFinalReads reports the other reads of a background request. changes are those of its result
// that have not been announced yet.
func (m *Machine) reportFinalReads(op *LocalOp, reads *scratchReads, changes []mvcc.Change) {
	if len(reads.final) > 0 {
		isStaged := func(c mvcc.Change) bool { return c.Keyspace == mvcc.StagingSpace }
		m.o.OnCachedRead(op, slices.DeleteFunc(slices.Clone(changes), isStaged), reads.final) // the list that OnCommit will get
	}
}
