package keyspace

import (
	"bytes"

	"github.com/redoubt-db/redoubt/internal/glob"
)

// A script is stopped after a number of steps. One step is about 5 ns. Its commands count for what they walk over, read and change, even if
// that is not in the reply. The count depends on the data only, and not on where it is or what was read before. So it is the same on every
// replica.
const (
	stepsOfWalk   = 10  // for each element or key that is passed
	stepsOfLookup = 40  // for each look-up by name
	stepsOfSort   = 100 // for each member of a result that is sorted
	stepsOfReply  = 20  // for each element of a reply
	stepsOfChange = 100
	bytesOfStep   = 16
)

// bytesCopiedOfStep is for bytes that are copied to new memory. So the default budget ends at a quarter of a member's memory.
const bytesCopiedOfStep = 2

// Work is a number of steps.
type Work int

// meter counts the steps of a Tx or View. Its methods may panic with ErrTooSlow.
type meter struct {
	steps  *Work   // for scripts; may be nil
	budget *Budget // may be nil
}

func (m meter) count(steps int) {
	if m.steps != nil {
		*m.steps += Work(steps)
	}
	m.budget.spend(int64(steps))
}

// walk counts n elements or keys that are passed. Scripts before SemanticsOfWork paid half of that.
func (m meter) walk(n int) {
	if m.budget != nil {
		n *= 2
	}
	m.count(n * stepsOfWalk)
}

func (m meter) lookUp(n int)   { m.count(n * stepsOfLookup) }
func (m meter) read(bytes int) { m.count(bytes / bytesOfStep) }

// more counts steps only for a request that has a budget. Writes have none before SemanticsOfWork, so older scripts end where they did.
func (m meter) more(steps int) {
	if m.budget != nil && steps > 0 {
		m.count(steps)
	}
}

// inScript is more for the limit of a script alone. The request's budget does not pay.
func (m meter) inScript(steps int) {
	if m.budget != nil && m.steps != nil {
		*m.steps += Work(steps)
	}
}

// name counts the bytes of a name that is hashed or compared.
func (m meter) name(b []byte) { m.more(len(b) / bytesOfStep) }

// Work returns how many steps the request has taken so far. Changes that were undone do not count any more.
func (tx *Tx) Work() Work { return tx.steps + Work(len(tx.mv.Changes())*stepsOfChange) }

// CountWork makes the view add the steps of its reads to w. Nil stops counting. A view of a request begins with the request's counter.
func (v *View) CountWork(w *Work) { v.work.steps = w }

// Walked counts n elements or keys that were passed.
func (v *View) Walked(n int) { v.work.walk(n) }

// Replies counts n elements of a reply whose length was not known beforehand. Scripts count their replies themselves.
func (v *View) Replies(n int) { v.work.budget.spend(int64(n) * stepsOfReply) }

// Seeks counts the search for the place where a scan or a range begins.
func (v *View) Seeks() { v.work.more(2 * stepsOfSort) }

// Read counts the bytes of a string that were read.
func (v *View) Read(bytes int) { v.work.read(bytes) }

// Copies counts bytes that a command is about to copy, for its reply or its result.
func (tx *Tx) Copies(bytes int) {
	if tx.work.more(bytes / bytesCopiedOfStep); tx.space.fork != nil {
		tx.allowance.Allocates(bytes)
	}
}

// stepsOfTry is for each byte of a pattern that is tried.
const stepsOfTry = 2

// Matches reports whether a name matches a pattern. That may take the product of their lengths, so its steps are counted.
func (v *View) Matches(pattern, name []byte) bool {
	return glob.MatchCounted(pattern, name, func(tried int) { v.work.more(tried * stepsOfTry) })
}

// stepsOfSource is for each key of a combination, which is opened, ordered by its size and compared with the others.
const stepsOfSource = 150

// Combines counts the n keys of a combination.
func (v *View) Combines(n int) { v.work.more(n * stepsOfSource) }

// Combines is View.Combines.
func (tx *Tx) Combines(n int) { tx.work.more(n * stepsOfSource) }

// Computes counts n elements for which a place or a distance is computed.
func (v *View) Computes(n int) { v.work.more(n * stepsOfSort) }

// Measures counts n places whose exact distances were computed. One search may find any number, so half of the steps count for the budget
// only if a later command searches too.
func (v *View) Measures(n int) {
	const steps = 3 * stepsOfSort
	if m := v.work; m.budget != nil && n > 0 {
		m.count(n * steps)
		m.budget.owe(n * steps)
		m.inScript(n * steps)
	}
}

// ListsPending counts n pending entries in a reply. One command may list any number, so they count only if a later one lists some too.
func (v *View) ListsPending(n int64) {
	if n > 0 {
		v.work.budget.owe(int(n) * stepsOfReply)
	}
}

// loads counts a value that is read from disk. That differs between members, so it counts for readers only.
func (v *View) loads(bytes int) {
	if v.reader {
		v.work.budget.spend(int64(stepsOfRecord + bytes/bytesOfStep))
	}
}

// Steps for a number with a fraction that is read or written exactly.
const (
	stepsOfNumber = 600
	stepsOfDigit  = 20

	digitsOfHundreds = 50 // an exponent of some hundreds takes as long as so many digits
)

// Numbers counts texts that may be such numbers. One with a long exponent stands for thousands of digits.
func (tx *Tx) Numbers(texts ...[]byte) {
	for _, b := range texts {
		digits := min(len(b), floatBytesMax)
		if e := bytes.IndexAny(b[:digits], "eEpP"); e > 0 && b[0] <= '9' && len(b)-e > len("e-99") {
			digits = floatBytesMax
		} else if e > 0 && len(b)-e == len("e308") && b[e+1] >= '0' {
			digits += digitsOfHundreds
		}
		tx.work.more(stepsOfNumber + digits*stepsOfDigit)
	}
}

// A command that a script calls may look up each of its arguments. The cost of the call itself pays for the first few.
const (
	argumentsFree   = 8
	stepsOfArgument = 60
)

// Arguments counts the n arguments of a command that a script calls.
func (tx *Tx) Arguments(n int) { tx.work.more((n - argumentsFree) * stepsOfArgument) }

// Arguments is Tx.Arguments.
func (v *View) Arguments(n int) { v.work.more((n - argumentsFree) * stepsOfArgument) }
