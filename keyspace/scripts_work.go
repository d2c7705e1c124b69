package keyspace

// A script is charged steps for the bytes that its commands write. The byte count comes from the
// request's allowance, because every kind of change is charged there.
const (
	freeWriteBytes    = 2 << 10 // bytes of the allowance that stepsPerChange already covers
	writeBytesPerStep = 4
	messageBytes      = 100 // overhead of a message, in addition to its channel and text
)

// AllowanceLeft returns how many bytes remain of the request's allowance.
func (tx *Tx) AllowanceLeft() int64 { return tx.memoryAllowance.Remaining() }

// WriteSteps returns the steps for the long values that were written since a mark. leftBefore is
// what AllowanceLeft returned at the mark.
func (tx *Tx) WriteSteps(since *Savepoint, leftBefore int64) StepCount {
	made := leftBefore - tx.AllowanceLeft()
	if made <= freeWriteBytes || !tx.Since(SemanticsOfScriptCosts) {
		return 0
	}
	changes := int64(len(tx.storeTx.Changes()) - since.changeCount)
	return StepCount(max(made-changes*freeWriteBytes, 0) / writeBytesPerStep)
}

// ChargeMessage charges a message that a script publishes to the allowance, because it stays in
// memory until the request ends.
func (tx *Tx) ChargeMessage(channel, text []byte) {
	if tx.Since(SemanticsOfScriptCosts) {
		tx.memoryAllowance.Charge(messageBytes + 2*(len(channel)+len(text)))
	}
}

// Each script has its own limit, but a MULTI block may have thousands of scripts. So their steps
// also count toward the request's budget. A running script is never aborted because of that: only
// the commands after it are refused.

// Add counts steps that can cause only later commands to be refused. It returns the steps that were
// spent before.
func (b *StepBudget) Add(steps int64) (before int64) {
	if b == nil {
		return 0
	}
	before = b.spentSteps
	b.spentSteps += min(steps, spendMax)
	b.stepsBeforeCall = b.spentSteps
	return before
}

// Settle replaces the steps counted since a call of Add with steps. before is the result of that
// call.
func (b *StepBudget) Settle(before, steps int64) {
	if b != nil {
		b.spentSteps = before + steps
	}
}
