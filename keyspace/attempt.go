package keyspace

import "github.com/redoubt-db/redoubt/mvcc"

// A bounded attempt is a request that runs in apply with low limits on its changes and steps. If it
// exceeds them, all members roll it back at the same point, and the proposing node then runs it on
// a scratch store.

// BeginAttempt makes the request a bounded attempt. Its commands fail once it has made about that
// many changes, or has taken that many steps; 0 means any number of steps. AttemptTooLarge is then
// true, and the caller has to roll the request back.
func (tx *Tx) BeginAttempt(changes, steps int64) {
	tx.memoryAllowance.LimitAttempt(changes)
	if steps > 0 {
		tx.space.txBudget.attemptStepsMax = steps
		tx.space.txBudget.stepLimit = min(steps, tx.space.txBudget.stepLimit)
	}
}

// ResetBounded is Reset for a limit that collections do not raise.
func (b *StepBudget) ResetBounded(steps int64) {
	b.Reset(steps)
	b.attemptStepsMax = steps
}

// ExpectChanges fails a bounded attempt at once if n changes would exceed its limit.
func (tx *Tx) ExpectChanges(n int) { tx.storeTx.Expect(n) }

// expectPops is ExpectChanges for a pop, which is large even if its only change is the deletion of
// its key.
func (tx *Tx) expectPops(n int) {
	if tx.Since(SemanticsOfLongPops) {
		tx.storeTx.Expect(n)
	}
}

// AttemptSteps returns how many steps a script may take if the request is a bounded attempt, or 0.
func (tx *Tx) AttemptSteps() int64 { return tx.space.txBudget.attemptStepsMax }

// FailAttempt marks a bounded attempt as too large.
func (tx *Tx) FailAttempt() { tx.space.txBudget.spentSteps += tx.space.txBudget.attemptStepsMax + 1 }

// AttemptTooLarge reports whether a bounded attempt has exceeded its limits.
func (tx *Tx) AttemptTooLarge() bool {
	b := &tx.space.txBudget
	return tx.memoryAllowance.AttemptExceeded() || b.attemptStepsMax > 0 && b.spentSteps > b.stepLimit
}

// DiscardAttempt rolls back a bounded attempt, including its keymiss events and its lookup counts.
func (tx *Tx) DiscardAttempt() {
	tx.Rollback(Savepoint{messageCount: tx.messageCountAtStart, scriptTimeMicros: tx.scriptMicrosAtStart})
	tx.space.pendingMessages.truncate(tx.messageCountAtStart)
	tx.lookups = LookupCounts{}
}

// StringLen returns the length of the value at a key, or 0 for a collection. It does not count as a
// lookup.
func (tx *Tx) StringLen(key []byte) int {
	if it, ok := tx.storeTx.Lookup(tx.keyspace, key); ok && it.Type.HasValue() {
		return it.ValueLen
	}
	return 0
}

// 1/attemptReplyDivisor is half of the share of a member's memory that a reply may take.
const attemptReplyDivisor = 8

// AttemptReplyBytes returns how many bytes of strings the reads of a bounded attempt may return.
func (tx *Tx) AttemptReplyBytes() int64 {
	return tx.space.requestLimits.smallestMemberMemory / attemptReplyDivisor
}

// Keyspace returns the keyspace of the selected database, as Changes names it.
func (tx *Tx) Keyspace() mvcc.KeyspaceID { return tx.keyspace }
