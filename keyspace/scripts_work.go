package keyspace

// A script is charged steps for the bytes that its commands write. The byte count comes from the
// request's allowance, because every kind of change is charged there.
const (
	freeWriteBytes    = 2 << 10 // bytes of the allowance that stepsPerChange already covers
	writeBytesPerStep = 4
	messageBytes      = 100 // overhead of a message, in addition to its channel and text
)

// AllowanceLeft returns how many bytes remain of the request's allowance.
func (tx *Tx) AllowanceLeft() int64 { return tx.allowance.Remaining() }

// WriteSteps returns the steps for the long values that were written since a mark. leftBefore is
// what AllowanceLeft returned at the mark.
func (tx *Tx) WriteSteps(since *Mark, leftBefore int64) Work {
	made := leftBefore - tx.AllowanceLeft()
	if made <= freeWriteBytes || !tx.Since(SemanticsOfScriptCosts) {
		return 0
	}
	changes := int64(len(tx.mv.Changes()) - since.changes)
	return Work(max(made-changes*freeWriteBytes, 0) / writeBytesPerStep)
}

// ChargeMessage charges a message that a script publishes to the allowance, because it stays in
// memory until the request ends.
func (tx *Tx) ChargeMessage(channel, text []byte) {
	if tx.Since(SemanticsOfScriptCosts) {
		tx.allowance.Charge(messageBytes + 2*(len(channel)+len(text)))
	}
}

// Each script has its own limit, but a MULTI block may have thousands of scripts. So their steps
// also count toward the request's budget. A running script is never aborted because of that: only
// the commands after it are refused.

// Add counts steps that can cause only later commands to be refused. It returns the steps that were
// spent before.
func (b *Budget) Add(steps int64) (before int64) {
	if b == nil {
		return 0
	}
	before = b.spent
	b.spent += min(steps, spendMax)
	b.spentBeforeCall = b.spent
	return before
}

// Settle replaces the steps counted since a call of Add with steps. before is the result of that
// call.
func (b *Budget) Settle(before, steps int64) {
	if b != nil {
		b.spent = before + steps
	}
}
