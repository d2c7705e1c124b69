package clients

import "github.com/redoubt-db/redoubt/sm"

// A follower with a lease may have entries that it has not applied yet, and under constant writes
// it always has some. This file answers the reads that those entries cannot affect.

// runLeasedReads runs the collected reads that need no ReadIndex, and reports whether those were
// all.
func (l *loop) runLeasedReads() (all bool) {
	switch r := l.svc.replica; {
	case r.IsSingleNode():
		l.runReadsNow()
	case r.IsCurrent():
		l.eagerWaitsLeft = eagerWaitsMax
		l.runReadsNow()
	case r.HasLease():
		return l.runUnaffectedReads()
	default:
		return false
	}
	return true
}

// runUnaffectedReads runs the collected reads that no unapplied entry affects, unless an earlier
// read of the same session has to wait. It reports whether those were all.
func (l *loop) runUnaffectedReads() (all bool) {
	l.unaffectedPass++
	for _, request := range l.readIndexRequests.requests {
		for i := range request.batch.ops {
			request.batch.ops[i].session.waitsInPass = l.unaffectedPass
		}
	}
	t, waiting := l.collectedReads, 0
	var passed *readBatch
	for i := range t.ops {
		op := &t.ops[i]
		if s := op.session; s.waitsInPass != l.unaffectedPass && l.isUnaffected(op) {
			s.pendingReads-- // add counts it again
			l.openReadBatch(&passed).add(s, *op)
			continue
		}
		op.session.waitsInPass = l.unaffectedPass
		t.ops[waiting] = *op
		waiting++
	}
	if passed == nil {
		return false
	}
	clear(t.ops[waiting:])
	if t.ops, passed.openedAtNanos = t.ops[:waiting], t.openedAtNanos; waiting == 0 {
		t.reset()
		l.collectedReads, l.freeReadBatches = nil, append(l.freeReadBatches, t)
	}
	l.eagerWaitsLeft = eagerWaitsMax
	l.runReadBatch(passed, nil)
	return waiting == 0
}

// isUnaffected reports whether a read is linearizable on the local state, now and later. A client
// that caches replies always waits, so that its reads follow the invalidations for earlier writes.
func (l *loop) isUnaffected(op *readOp) bool {
	if op.replyIsReady {
		return true
	}
	if op.cmd == nil || op.customRead != nil || op.onReply != nil || op.clientCache != nil {
		return false
	}
	var buf [8][]byte
	keys, known := sm.KeysRead(buf[:0], op.cmd.Spec, op.args)
	if !known {
		return false
	}
	logTimeMillis, current := l.svc.replica.IsCurrentFor(keys)
	if !current {
		return false
	}
	m := l.svc.machine
	defer m.RUnlock()
	return m.RLock() && m.IsStableUntil(op.db, keys, logTimeMillis)
}
