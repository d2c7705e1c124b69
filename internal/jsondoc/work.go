package jsondoc

// A short path can visit a document many times, and a short argument can produce a long result. So
// the functions that may take long count their work. The count depends only on the arguments, and
// one step is about 5 ns.
const (
	bytesScannedPerStep = 4
	bytesCopiedPerStep  = 16
	stepsPerValue       = 4
	stepsPerMatch       = 20
	stepsPerMapEntry    = 40
	stepsPerFloat       = 50
	stepsPerSlowFloat   = 6000 // one that may need arbitrary precision

	mapEntryBytes = 100
	matchBytes    = 256 // a Match, and the edit and the reply that are made of it

	// Check is called when this much has been counted.
	checkSteps = 20_000
	checkBytes = 256 << 10
)

// Work counts steps and memory, and lets the caller stop a function. The zero value has no limit.
type Work struct {
	// Check receives the steps taken and the bytes about to be allocated since its last call. If it
	// returns an error, the running function ends early, and its result is not valid.
	Check func(steps, bytes int) error
	// Announce, if it is not nil, receives an amount of memory that is about to be needed at once.
	// It does not affect the counts, and may panic. It lets the caller apply limits of real memory
	// and time, which a count alone cannot: counted bytes may not be allocated yet, or be free
	// again.
	Announce func(bytes int)
	// AsRelease4 makes filters select and count as in release 0.4.0, whose log must keep its
	// meaning.
	AsRelease4 bool

	steps, bytes int
	err          error
}

// Err passes the remaining counts to Check, and returns the error that has stopped the work, if
// any. Call it before a result is used.
func (w *Work) Err() error {
	if w.err == nil && w.Check != nil {
		steps, bytes := w.steps, w.bytes
		w.steps, w.bytes = 0, 0
		w.err = w.Check(steps, bytes)
	}
	return w.err
}

// charge counts work, and reports whether it may continue.
func (w *Work) charge(steps, bytes int) bool {
	w.steps, w.bytes = w.steps+steps, w.bytes+bytes
	if w.steps >= checkSteps || w.bytes >= checkBytes {
		return w.Err() == nil
	}
	return w.err == nil
}

func (w *Work) announce(bytes int) {
	if w.Announce != nil {
		w.Announce(bytes)
	}
}

// Scan counts a pass over that many bytes of a document, and reports whether the work may continue.
func (w *Work) Scan(bytes int) bool { return w.charge(stepsPerValue+bytes/bytesScannedPerStep, 0) }

// Allocate counts bytes that are about to be copied to new memory, and reports whether the work may
// continue.
func (w *Work) Allocate(bytes int) bool { return w.charge(bytes/bytesCopiedPerStep, bytes) }

// CountNumber counts the conversion of a number with Float.
func (w *Work) CountNumber(v []byte) { w.charge(floatSteps(v), 0) }

// Stopped reports whether Check or a limit has stopped the work.
func (w *Work) Stopped() bool { return w.err != nil }

func (w *Work) fail(err error) {
	if w.err == nil {
		w.err = err
	}
}
