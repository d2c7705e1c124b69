package keyspace

// A script pays steps for the bytes that its commands write. They are read from the request's allowance, which every kind of change takes
// its bytes from.
const (
	writtenFree    = 2 << 10 // bytes of the allowance that stepsOfChange pays for
	writtenPerStep = 4
	messageBytes   = 100 // of a message, in addition to its channel and text
)

// Room returns how many bytes the request may still make.
func (tx *Tx) Room() int64 { return tx.allowance.Left() }

// Written returns the steps for the long values that were written since a mark. room is what Room returned then.
func (tx *Tx) Written(since *Mark, room int64) Work {
	made := room - tx.Room()
	if made <= writtenFree || !tx.Since(SemanticsOfScriptCosts) {
		return 0
	}
	changes := int64(len(tx.mv.Changes()) - since.changes)
	return Work(max(made-changes*writtenFree, 0) / writtenPerStep)
}

// HoldMessage counts a message that a script publishes against the allowance, since it stays in memory until the request ends.
func (tx *Tx) HoldMessage(channel, text []byte) {
	if tx.Since(SemanticsOfScriptCosts) {
		tx.allowance.Take(messageBytes + 2*(len(channel)+len(text)))
	}
}

// Each script has its own limit, but a MULTI block may have thousands. So their steps count for the budget of the request too. A script is
// never ended for that: only the commands behind it are refused.

// Add counts steps that only later commands are refused for. It returns the steps that were spent before.
func (b *Budget) Add(steps int64) (before int64) {
	if b == nil {
		return 0
	}
	before = b.spent
	b.spent += min(steps, spendMax)
	b.before = b.spent
	return before
}

// Settle replaces all steps since a call of Add, which returned before.
func (b *Budget) Settle(before, steps int64) {
	if b != nil {
		b.spent = before + steps
	}
}
