package lua

import (
	"math"
	"strings"
)

// There are two sets of accounting rules. The basic rules are those of Charge and Grow. They miss
// some work and memory that a script can multiply at will, and exist so that a logged run stops at
// the same point when it is replayed. The strict rules add ChargeStrict and GrowStrict.

// Steps that the strict rules add.
const (
	workOfHop           = 3       // a table in a chain of __index or __newindex
	workOfFarHop        = 8       // extra for each one after the first few
	workOfVisit         = 50      // an element for which a library calls a function
	workOfText          = 30      // a number that is used as a string
	workOfProbe         = 2       // a lookup among the nodes of a table
	workOfInvoke        = 8       // a call from a library or of a metamethod
	workOfLibrary       = 11      // a call of a library function
	workOfSegmentSwitch = 30      // a call that continues in the next stack segment
	workOfNewSegment    = 200_000 // a run's first call in an additional stack segment, for the thousands of calls that fill it
	workOfError         = 360     // raising an error
	workOfUnwind        = 10      // each nested Go call that an error unwinds
	workOfThread        = 3200    // starting a coroutine
	workOfSwitch        = 40      // switching to a coroutine and back
	workOfEscape        = 6       // a % in a format or in a replacement
	workOfReplace       = 10      // a position that gsub tries
	workOfPosition      = 2       // one that find, match or gmatch tries
	workOfInteger       = 8       // writing an integer
	workOfDigit         = 3       // a byte of a text that is read as a number
	workOfFloat         = 40      // writing or reading another number of up to 18 digits

	gapsPerStep       = 2  // empty slots that an iteration over a table skips
	valuesPerStep     = 2  // values that are copied
	stackBytesPerStep = 2  // bytes by which the stack of a coroutine grows
	freeResults       = 16 // results whose memory is not worth counting
	workOfResult      = 9  // each result, if there are more
	hopsNear          = 3

	// A long string needs new pages from the system, and does not fit into the CPU cache.
	bytesPooled       = 32 << 10 // Go allocates shorter ones much faster
	bytesCached       = 256 << 10
	allocBytesPerStep = 5 // for bytes beyond bytesCached
	tableAllocFactor  = 4 // table memory costs this many times more, because the collector scans it
)

// The weight of code is the number of nodes on the longest path through it, without the bodies of
// its loops.
const (
	weightPerStep  = 2
	weightOfLookup = 5  // in addition to its node
	weightOfLength = 3  // likewise
	weightOfCell   = 12 // a captured local is allocated
	nilsPerWeight  = 4  // registers that are cleared
)

// stepCost is the cost of a call or a loop iteration, under the basic and the strict rules.
type stepCost struct{ basicSteps, strictSteps int64 }

func (s *State) stepsOf(p stepCost) int64 {
	if s.limits.StrictAccounting {
		return p.strictSteps
	}
	return p.basicSteps
}

// Strict reports whether the run uses the strict rules.
func (s *State) Strict() bool { return s.limits.StrictAccounting }

// ChargeStrict is Charge under the strict rules, and does nothing otherwise.
func (s *State) ChargeStrict(steps int) {
	if s.limits.StrictAccounting {
		s.Charge(steps)
	}
}

// GrowStrict is Grow under the strict rules, and does nothing otherwise.
func (s *State) GrowStrict(bytes int) {
	if s.limits.StrictAccounting {
		s.Grow(bytes)
	}
}

// chargeAlloc charges the steps for allocating a large string or buffer.
func (s *State) chargeAlloc(bytes int) {
	if bytes > bytesPooled {
		s.ChargeStrict((min(bytes, bytesCached)-bytesPooled)/bytesPerStep + max(bytes-bytesCached, 0)/allocBytesPerStep)
	}
}

// chargeCopy is chargeAlloc for a string that is only copied from others. Copying is so fast that
// the collector takes just as long, even for a short string.
func (s *State) chargeCopy(bytes int) {
	s.ChargeStrict(min(bytes, bytesPooled) / bytesPerStep * 3 / 2)
	s.chargeAlloc(bytes)
}

// chargeHop charges for one table in a chain of __index or __newindex. before is the number of
// tables that precede it.
func (s *State) chargeHop(before int) {
	if s.ChargeStrict(workOfHop); before >= hopsNear {
		s.ChargeStrict(workOfFarHop)
	}
}

// Retain counts a value, and a number of bytes, as in use until the run ends. It is for what the
// program stores outside of the state.
func (s *State) Retain(v Value, bytes int) {
	if s.limits.StrictAccounting {
		s.Grow(bytes)
		s.retainedValues, s.retainedBytes = append(s.retainedValues, v), s.retainedBytes+int64(bytes)
	}
}

// AbortOutOfMemory aborts the script as if it had exceeded its memory limit. It does not return.
func (s *State) AbortOutOfMemory() { s.abort(Bytes) }

// returnOut sets the results to the values in c.resultBuf, and charges for that buffer.
func (c *Call) returnOut() {
	c.setResults(c.resultBuf)
	if n := len(c.resultBuf); n > freeResults {
		c.ChargeStrict(n * workOfResult)
		c.GrowStrict(n * bytesSlot)
	}
}

// ToNumber is the function ToNumber with a charge for reading a string.
func (s *State) ToNumber(v Value) (f float64, ok bool) {
	if !v.isString() {
		return v.float(), v.isNumber()
	}
	text := v.str().text
	if len(text) < len("1e309") { // too short to be slow
		s.ChargeStrict(workOfInteger)
		return ParseNumber(text)
	}
	prepaid := workOfDigit * len(text)
	s.ChargeStrict(prepaid)
	f, ok = ParseNumber(text)
	s.ChargeStrict(ScanSteps(text, f) - prepaid)
	return f, ok
}

// ToText is the function ToText with a charge for writing a number.
func (s *State) ToText(v Value) (text string, ok bool) {
	if v.isNumber() {
		s.ChargeStrict(workOfText + FormatSteps(v.float()))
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

// ScanSteps returns the cost of parsing the number f from a text. Long numbers, and those near the
// ends of the range, need arbitrary-precision arithmetic.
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

// exactSteps returns the cost of converting between f and the given number of decimal digits with
// arbitrary-precision arithmetic, which is quadratic in the exponent.
func exactSteps(f float64, digits int) int {
	_, e := math.Frexp(f)
	e = max(e, -e)
	return 2*workOfFloat + digits + e*(e+3*digits)/200
}
