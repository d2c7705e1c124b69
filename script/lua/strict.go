package lua

import (
	"math"
	"strings"
)

// There are two sets of rules for counting. The basic rules are those of Charge and Grow. They miss work and memory that a script can
// multiply at will, and exist so that a recorded run ends at the same place when it is repeated. The strict rules add Work and Take.

// Steps that the strict rules add.
const (
	workOfHop      = 3       // a table on the way of __index or __newindex
	workOfFarHop   = 8       // in addition, for each one behind the first few
	workOfVisit    = 50      // an element for which a library calls a function
	workOfText     = 30      // a number that is used as a string
	workOfProbe    = 2       // a look-up among the nodes of a table
	workOfInvoke   = 8       // a call from a library or of a metamethod
	workOfLibrary  = 11      // a call of a library function
	workOfStretch  = 30      // a call that goes on in the next part of the stack
	workOfPart     = 200_000 // the first call of a run in a further part of the stack, for the thousands of calls that fill it
	workOfError    = 360     // raising an error
	workOfUnwind   = 10      // each nested Go call that an error ends
	workOfThread   = 3200    // starting a coroutine
	workOfSwitch   = 40      // going into a coroutine and back
	workOfEscape   = 6       // a % in a format or in a replacement
	workOfReplace  = 10      // a position that gsub tries
	workOfPosition = 2       // one that find, match or gmatch tries
	workOfInteger  = 8       // writing an integer
	workOfDigit    = 3       // a byte of a text that is read as a number
	workOfFloat    = 40      // writing or reading another number of up to 18 digits

	gapsPerStep   = 2  // empty places that a walk over a table passes
	valuesPerStep = 2  // values that are copied
	stackPerStep  = 2  // bytes by which the stack of a coroutine grows
	valuesFree    = 16 // results that take no memory worth counting
	workOfResult  = 9  // each one of more results
	hopsNear      = 3

	// A long string takes new pages from the system, and does not fit into the processor's cache.
	bytesPooled  = 32 << 10 // Go makes shorter ones much more quickly
	bytesCached  = 256 << 10
	freshPerStep = 5 // bytes beyond those
	scannedTimes = 4 // the parts of a table count so many times, since the collector reads them
)

// The weight of code is the number of its nodes on the longest way through it, without the bodies of its loops.
const (
	weightPerStep  = 2
	weightOfLookup = 5  // in addition to its node
	weightOfLength = 3  // likewise
	weightOfCell   = 12 // a captured local is allocated
	nilsPerWeight  = 4  // registers that are cleared
)

// price is what a call or a round of a loop costs, by the basic and by the strict rules.
type price struct{ basic, strict int64 }

func (s *State) stepsOf(p price) int64 {
	if s.limits.Strict {
		return p.strict
	}
	return p.basic
}

// Strict reports whether the run counts by the strict rules.
func (s *State) Strict() bool { return s.limits.Strict }

// Work is Charge by the strict rules, and does nothing otherwise.
func (s *State) Work(steps int) {
	if s.limits.Strict {
		s.Charge(steps)
	}
}

// Take is Grow by the strict rules, and does nothing otherwise.
func (s *State) Take(bytes int) {
	if s.limits.Strict {
		s.Grow(bytes)
	}
}

// fresh charges for the memory of a string or buffer that is about to be made.
func (s *State) fresh(bytes int) {
	if bytes > bytesPooled {
		s.Work((min(bytes, bytesCached)-bytesPooled)/bytesPerStep + max(bytes-bytesCached, 0)/freshPerStep)
	}
}

// copies is fresh for a string that is only copied from others. That is so quick that the collector takes as long, also for a short one.
func (s *State) copies(bytes int) {
	s.Work(min(bytes, bytesPooled) / bytesPerStep * 3 / 2)
	s.fresh(bytes)
}

// hop charges for a table on the way of __index or __newindex, after so many others.
func (s *State) hop(before int) {
	if s.Work(workOfHop); before >= hopsNear {
		s.Work(workOfFarHop)
	}
}

// Keep counts a value, and a number of bytes, as in use until the run ends. It is for what the program stores outside of the state.
func (s *State) Keep(v Value, bytes int) {
	if s.limits.Strict {
		s.Grow(bytes)
		s.kept, s.keptBytes = append(s.kept, v), s.keptBytes+int64(bytes)
	}
}

// Exhaust ends the script for want of memory. It does not return.
func (s *State) Exhaust() { s.stop(Bytes) }

// giveOut returns the values in c.out, and charges for that buffer.
func (c *Call) giveOut() {
	c.give(c.out)
	if n := len(c.out); n > valuesFree {
		c.Work(n * workOfResult)
		c.Take(n * bytesSlot)
	}
}

// ToNumber is the function ToNumber with a charge for reading a string.
func (s *State) ToNumber(v Value) (f float64, ok bool) {
	if !v.isString() {
		return v.float(), v.isNumber()
	}
	text := v.str().text
	if len(text) < len("1e309") { // too short to be slow
		s.Work(workOfInteger)
		return ParseNumber(text)
	}
	ahead := workOfDigit * len(text)
	s.Work(ahead)
	f, ok = ParseNumber(text)
	s.Work(ScanSteps(text, f) - ahead)
	return f, ok
}

// ToText is the function ToText with a charge for writing a number.
func (s *State) ToText(v Value) (text string, ok bool) {
	if v.isNumber() {
		s.Work(workOfText + FormatSteps(v.float()))
	}
	return ToText(v)
}

// FormatSteps returns the cost of writing a number with up to 18 digits.
func FormatSteps(f float64) int {
	if math.Abs(f) < 1e14 && float64(int64(f)) == f {
		return workOfInteger
	}
	return workOfFloat
}

// ScanSteps returns the cost of reading the number f from a text. Long numbers, and those near the ends of the range, need long arithmetic.
func ScanSteps(text string, f float64) int {
	const (
		shortMax  = 15  // bytes
		digitsMax = 800 // that strconv looks at
	)
	steps := workOfInteger + workOfDigit*len(text)
	switch size := math.Abs(f); {
	case size > 1e300 || size < 1e-300:
		if strings.ContainsAny(text, "123456789") && strings.Trim(text[:1], "+-.0123456789"+blanks) == "" { // neither 0 nor a word
			steps += exactSteps(math.SmallestNonzeroFloat64, min(len(text), digitsMax))
		}
	case len(text) > shortMax:
		steps += exactSteps(f, min(len(text), digitsMax))
	}
	return steps
}

// exactSteps returns the cost of converting between a number and so many decimal digits by long arithmetic, which takes the square of the
// exponent.
func exactSteps(f float64, digits int) int {
	_, e := math.Frexp(f)
	e = max(e, -e)
	return 2*workOfFloat + digits + e*(e+3*digits)/200
}
