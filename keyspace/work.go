package keyspace

import (
	"bytes"

	"github.com/redoubt-db/redoubt/internal/glob"
	"github.com/redoubt-db/redoubt/keyspace/internal/number"
)

// A script is stopped after a number of steps. One step is about 5 ns. Its commands are charged for
// what they visit, read and change, even if that is not in the reply. The count depends only on the
// data, and not on whether it is in memory or what was read before. So it is the same on every
// replica.
const (
	stepsPerVisit      = 10  // for each element or key that is visited
	stepsPerLookup     = 40  // for each lookup by name
	stepsPerSortedItem = 100 // for each member of a result that is sorted
	stepsPerReplyItem  = 20  // for each element of a reply
	stepsPerChange     = 100
	bytesPerStep       = 16
)

// bytesCopiedPerStep is for bytes that are copied to new memory. With this rate, the default budget
// is used up by copying a quarter of a member's memory.
const bytesCopiedPerStep = 2

// StepCount is a number of steps.
type StepCount int

// stepMeter counts the steps of a Tx or View. Its methods may panic with ErrTooSlow.
type stepMeter struct {
	scriptSteps *StepCount  // for scripts; may be nil
	budget      *StepBudget // may be nil
}

func (m stepMeter) charge(steps int) {
	if m.scriptSteps != nil {
		*m.scriptSteps += StepCount(steps)
	}
	m.budget.spend(int64(steps))
}

// chargeWalk charges for visiting n elements or keys. Scripts before SemanticsOfWork paid half as
// much.
func (m stepMeter) chargeWalk(n int) {
	if m.budget != nil {
		n *= 2
	}
	m.charge(n * stepsPerVisit)
}

func (m stepMeter) chargeLookups(n int)  { m.charge(n * stepsPerLookup) }
func (m stepMeter) chargeRead(bytes int) { m.charge(bytes / bytesPerStep) }

// chargeBudgeted charges steps only if the request has a budget. Writes have none before
// SemanticsOfWork, so older scripts stop at the same point as they did then.
func (m stepMeter) chargeBudgeted(steps int) {
	if m.budget != nil && steps > 0 {
		m.charge(steps)
	}
}

// chargeScriptOnly is like chargeBudgeted, but counts only toward a script's limit and not toward
// the request's budget.
func (m stepMeter) chargeScriptOnly(steps int) {
	if m.budget != nil && m.scriptSteps != nil {
		*m.scriptSteps += StepCount(steps)
	}
}

// chargeName charges for the bytes of a name that is hashed or compared.
func (m stepMeter) chargeName(b []byte) { m.chargeBudgeted(len(b) / bytesPerStep) }

// Work returns how many steps the request has taken so far. Changes that were undone do not count
// any more.
func (tx *Tx) Work() StepCount { return tx.steps + StepCount(len(tx.storeTx.Changes())*stepsPerChange) }

// CountWork makes the view add the steps of its reads to w. Nil stops counting. A view of a request
// begins with the request's counter.
func (v *View) CountWork(w *StepCount) { v.stepMeter.scriptSteps = w }

// ChargeWalk charges for visiting n elements or keys.
func (v *View) ChargeWalk(n int) { v.stepMeter.chargeWalk(n) }

// ChargeReplies charges for n elements of a reply whose length was not known beforehand. Scripts
// count their replies themselves.
func (v *View) ChargeReplies(n int) { v.stepMeter.budget.spend(int64(n) * stepsPerReplyItem) }

// ChargeSeek charges for finding the position where a scan or a range starts.
func (v *View) ChargeSeek() { v.stepMeter.chargeBudgeted(2 * stepsPerSortedItem) }

// ChargeRead charges for reading that many bytes of a string.
func (v *View) ChargeRead(bytes int) { v.stepMeter.chargeRead(bytes) }

// ChargeCopy charges for bytes that a command is about to copy, for its reply or its result.
func (tx *Tx) ChargeCopy(bytes int) {
	if tx.stepMeter.chargeBudgeted(bytes / bytesCopiedPerStep); tx.space.scratch != nil {
		tx.memoryAllowance.NoteAllocation(bytes)
	}
}

// stepsPerPatternByte is for each byte of a pattern that is tried.
const stepsPerPatternByte = 2

// Matches reports whether a name matches a pattern. That may take the product of their lengths, so
// its steps are counted.
func (v *View) Matches(pattern, name []byte) bool {
	return glob.MatchCounted(pattern, name, func(tried int) { v.stepMeter.chargeBudgeted(tried * stepsPerPatternByte) })
}

// stepsPerSource is for each key of a combination, which is opened, ordered by its size and
// compared with the others.
const stepsPerSource = 150

// ChargeSources charges for the n source keys of a set or sorted set operation.
func (v *View) ChargeSources(n int) { v.stepMeter.chargeBudgeted(n * stepsPerSource) }

// ChargeSources is View.ChargeSources.
func (tx *Tx) ChargeSources(n int) { tx.stepMeter.chargeBudgeted(n * stepsPerSource) }

// ChargeGeoEstimates charges for n elements whose coordinates or distances are computed.
func (v *View) ChargeGeoEstimates(n int) { v.stepMeter.chargeBudgeted(n * stepsPerSortedItem) }

// ChargeGeoDistances charges for n exact distances. One search may find any number of members, so
// half of the steps are deferred: they count toward the budget only if a later command searches
// too.
func (v *View) ChargeGeoDistances(n int) {
	const steps = 3 * stepsPerSortedItem
	if m := v.stepMeter; m.budget != nil && n > 0 {
		m.charge(n * steps)
		m.budget.deferSteps(n * steps)
		m.chargeScriptOnly(n * steps)
	}
}

// ChargePending charges for n pending entries in a reply. One command may list any number, so the
// steps are deferred: they count only if a later command lists some too.
func (v *View) ChargePending(n int64) {
	if n > 0 {
		v.stepMeter.budget.deferSteps(int(n) * stepsPerReplyItem)
	}
}

// chargeDiskRead charges for a value that is read from disk. That differs between members, so only
// node-local reads are charged.
func (v *View) chargeDiskRead(bytes int) {
	if v.nodeLocal {
		v.stepMeter.budget.spend(int64(stepsPerDiskRecord + bytes/bytesPerStep))
	}
}

// Steps for parsing or formatting a floating-point number exactly.
const (
	stepsPerFloat = 600
	stepsPerDigit = 20

	largeExponentDigits = 50 // an exponent in the hundreds takes as long as this many digits
)

// ChargeFloats charges for texts that may be floating-point numbers. One with a long exponent
// stands for thousands of digits.
func (tx *Tx) ChargeFloats(texts ...[]byte) {
	for _, b := range texts {
		digits := min(len(b), number.BytesMax)
		if e := bytes.IndexAny(b[:digits], "eEpP"); e > 0 && b[0] <= '9' && len(b)-e > len("e-99") {
			digits = number.BytesMax
		} else if e > 0 && len(b)-e == len("e308") && b[e+1] >= '0' {
			digits += largeExponentDigits
		}
		tx.stepMeter.chargeBudgeted(stepsPerFloat + digits*stepsPerDigit)
	}
}

// A command that a script calls may look up each of its arguments. The cost of the call itself pays
// for the first few.
const (
	freeArguments    = 8
	stepsPerArgument = 60
)

// ChargeArguments charges for the n arguments of a command that a script calls.
func (tx *Tx) ChargeArguments(n int) {
	tx.stepMeter.chargeBudgeted((n - freeArguments) * stepsPerArgument)
}

// ChargeArguments is Tx.ChargeArguments.
func (v *View) ChargeArguments(n int) {
	v.stepMeter.chargeBudgeted((n - freeArguments) * stepsPerArgument)
}
