package clients

import "github.com/redoubt-db/redoubt/sm"

// A follower may have entries that it has not applied yet, and under constant writes it always has
// some. This file finds the reads that those entries cannot affect, under a lease or READONLY.

// runLeasedReads runs the collected reads that need no ReadIndex, and reports whether those were
// all.
func (l *loop) runLeasedReads() (all bool) {
	switch r := l.reads; {
	case r.IsSingleNode() && l.isCurrent():
		l.runReadsNow()
	case l.isCurrent():
		l.eagerWaitsLeft = eagerWaitsMax
		l.runReadsNow()
	case r.HasLease():
		return l.runUnaffectedReads()
	default:
		return false
	}
	return true
}

// runUnaffectedReads runs the collected reads that no unapplied entry affects. It reports whether
// those were all.
func (l *loop) runUnaffectedReads() (all bool) {
	passed, waiting := l.splitUnaffected(l.collectedReads, &l.readIndexRequests, true)
	l.collectedReads = waiting
	if passed != nil {
		l.eagerWaitsLeft = eagerWaitsMax
		l.runReadBatch(passed, nil)
	}
	return waiting == nil
}

// splitUnaffected takes the reads out of t that no unapplied entry affects, unless an earlier read
// of the same session has to wait. Either result is nil if it would be empty.
func (l *loop) splitUnaffected(t *readBatch, earlier *readIndexQueue, leased bool) (passed, waiting *readBatch) {
	l.unaffectedPass++
	for _, request := range earlier.requests {
		for i := range request.batch.ops {
			request.batch.ops[i].session.pending.waitsInPass = l.unaffectedPass
		}
	}
	n := 0
	for i := range t.ops {
		op := &t.ops[i]
		if s := op.session; s.pending.waitsInPass != l.unaffectedPass && l.isUnaffected(op, leased) {
			s.pending.reads-- // add counts it again
			l.openReadBatch(&passed).add(s, *op)
			continue
		}
		op.session.pending.waitsInPass = l.unaffectedPass
		t.ops[n] = *op
		n++
	}
	if passed == nil {
		return nil, t
	}
	clear(t.ops[n:])
	t.ops, passed.openedAtNanos = t.ops[:n], t.openedAtNanos
	if n > 0 {
		return passed, t
	}
	t.reset()
	l.freeReadBatches = append(l.freeReadBatches, t)
	return passed, nil
}

// isUnaffected reports whether a read need not wait. If leased is set, it is then linearizable on
// the local state, now and later.
func (l *loop) isUnaffected(op *readOp, leased bool) bool {
	if op.replyIsReady || op.acceptsAnyState {
		return true
	}
	var buf [8][]byte
	keys, known := op.args, op.readsOnlyArgs
	if op.cmd != nil && op.customRead == nil && op.onReply == nil {
		keys, known = sm.KeysRead(buf[:0], op.cmd.Spec, op.args)
	}
	if !known {
		return false
	}
	m := l.svc.machine
	if !leased {
		if isFresh := l.reads.IsFreshFor(op.db, keys); !isFresh || !op.followsPushes() {
			return isFresh
		}
		defer m.RUnlock()
		return m.RLock() && hasAllPushes(op.session)
	}
	logTimeMillis, current := l.reads.IsCurrentFor(op.db, keys)
	if !current {
		return false
	}
	defer m.RUnlock()
	return m.RLock() && m.IsStableUntil(op.db, keys, logTimeMillis) && (!op.followsPushes() || hasAllPushes(op.session))
}

// isCurrentFor reports whether a follower's lease shows that no unapplied entry affects some keys.
// The caller holds the store's read lock.
func (svc *Service) isCurrentFor(db uint32, keys [][]byte) bool {
	logTimeMillis, current := svc.replica.IsCurrentFor(db, keys)
	return current && svc.machine.IsStableUntil(db, keys, logTimeMillis)
}
