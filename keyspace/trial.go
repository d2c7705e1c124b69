package keyspace

import "github.com/redoubt-db/redoubt/mvcc"

// A trial is a request in the log with a low bound on its changes and steps. All members undo it at
// the same point if it exceeds the bound, and its node then runs it on a fork.

// Try makes the request a trial. Its commands fail when it has made about that many changes, or has taken that many steps; 0 is any number
// of steps. Then TooLarge is true, and the caller has to undo the request.
func (tx *Tx) Try(changes, steps int64) {
	tx.allowance.Try(changes)
	if steps > 0 {
		tx.space.budget.trial = steps
		tx.space.budget.limit = min(steps, tx.space.budget.limit)
	}
}

// Expect ends a trial at once if it is too small for n changes.
func (tx *Tx) Expect(n int) { tx.mv.Expect(n) }

// expectPops is Expect for a pop, which is large even if its only change is the end of its key.
func (tx *Tx) expectPops(n int) {
	if tx.Since(SemanticsOfLongPops) {
		tx.mv.Expect(n)
	}
}

// TrialSteps returns how many steps a script may take if the request is a trial, or 0.
func (tx *Tx) TrialSteps() int64 { return tx.space.budget.trial }

// FailTrial makes a trial too large.
func (tx *Tx) FailTrial() { tx.space.budget.spent += tx.space.budget.trial + 1 }

// TooLarge reports whether a trial has exceeded its bounds.
func (tx *Tx) TooLarge() bool {
	b := &tx.space.budget
	return tx.allowance.Failed() || b.trial > 0 && b.spent > b.limit
}

// Forget undoes a trial, with its messages about missing keys and its count of look-ups.
func (tx *Tx) Forget() {
	tx.Rollback(Mark{news: tx.newsBefore, micros: tx.lastMicros})
	tx.space.news.cut(tx.newsBefore)
	tx.lookups = Lookups{}
}

// StringLen returns the length of the string at a key, or 0. It does not count as a look-up.
func (tx *Tx) StringLen(key []byte) int {
	if it, ok := tx.mv.Lookup(tx.ks, key); ok && it.Type == mvcc.String {
		return it.Len
	}
	return 0
}

// trialReplyShare is half of the part of a member's memory that a reply may take.
const trialReplyShare = 8

// TrialReplyBytes returns how many bytes of strings the reads of a trial may return.
func (tx *Tx) TrialReplyBytes() int64 { return tx.space.bounds.memberBytes / trialReplyShare }
