package command

import "math"

// This file declares how much work a command may do. Package large uses that to keep long requests
// out of apply, where they would block all other clients: see docs/design/large.md.

// WriteSize says what the size of a write depends on. Every write that clients may send declares it
// with one of the functions below; the zero value is undecided.
type WriteSize struct {
	Kind            WriteSizeKind
	ArgCountOrIndex int // for WorkString and WorkDump the index of the value; otherwise the arguments of one element, or 0

	// PopCountMax returns how many elements a command of the kind WorkPops takes at most. It may be
	// called with invalid arguments, but the arity has been checked.
	PopCountMax func(argv [][]byte) int64

	popRange func(argv [][]byte) (lo, hi int) // see Spec.PopRange
}

// WriteSizeKind is the kind of a WriteSize.
type WriteSizeKind uint8

const (
	WorkBounded       WriteSizeKind = iota + 1 // see Bounded
	WorkPerElement                             // see PerElement
	WorkString                                 // see SetsString
	WorkPops                                   // see Pops
	WorkDump                                   // see RestoresDump
	WorkDataDependent                          // see DataDependent
)

// Bounded declares a write that is only large if the request has very many bytes, such as INCR. It
// also fits writes that leave their work to incremental steps, such as LTRIM, and those that cannot
// run in the background.
func Bounded() WriteSize { return WriteSize{Kind: WorkBounded} }

// PerElement declares a write that makes one change for every n arguments, such as HSET with 2.
func PerElement(n int) WriteSize { return WriteSize{Kind: WorkPerElement, ArgCountOrIndex: n} }

// SetsString declares a write that makes argument i the value of a key, such as SET.
func SetsString(i int) WriteSize { return WriteSize{Kind: WorkString, ArgCountOrIndex: i} }

// Pops declares a write that takes as many elements as count returns, such as SPOP.
func Pops(count func(argv [][]byte) int64) WriteSize {
	return WriteSize{Kind: WorkPops, PopCountMax: count}
}

// PopsRange is Pops for a command that may block, or has a variant that does: see Spec.PopRange.
func PopsRange(popRange func(argv [][]byte) (lo, hi int)) WriteSize {
	return WriteSize{Kind: WorkPops, popRange: popRange, PopCountMax: func(argv [][]byte) int64 {
		_, hi := popRange(argv)
		return int64(hi)
	}}
}

// RestoresDump declares a write that builds a key from the dump in argument i.
func RestoresDump(i int) WriteSize { return WriteSize{Kind: WorkDump, ArgCountOrIndex: i} }

// DataDependent declares a write whose arguments do not show its size, such as SUNIONSTORE, LREM or
// EVAL. Apply starts it with a small budget, and hands it to the background if that runs out.
func DataDependent() WriteSize { return WriteSize{Kind: WorkDataDependent} }

// AtLeastPerElement is DataDependent for a write that also does the work of a change for every n
// arguments, such as BF.MADD. With very many of them it goes to the background without an attempt.
func AtLeastPerElement(n int) WriteSize {
	return WriteSize{Kind: WorkDataDependent, ArgCountOrIndex: n}
}

// MayBeLargeWithFewArgs reports whether even a short request may be large.
func (w *WriteSize) MayBeLargeWithFewArgs() bool {
	return w.Kind == WorkPops || w.Kind == WorkDump || w.Kind == WorkDataDependent
}

// ReadSize says what the cost of a read depends on. The zero value is a read of a few elements of
// the keys that it names, such as HGET.
type ReadSize struct {
	Keys     KeysRead
	Strings  StringsRead
	Elements ElementsRead
	Slow     SlowReadReason
}

// KeysRead says which keys a read visits; 0 means those that it names.
type KeysRead uint8

const (
	// UnnamedKeys is a read that may turn out to be long but does not name all its keys, such as
	// SCAN. Apply could not defer it, so it never runs inside a write batch.
	UnnamedKeys KeysRead = iota + 1
	// ManyKeys is a read whose cost grows with the number of keys, such as KEYS. It never runs on
	// an event loop.
	ManyKeys
)

// StringsRead says how a read uses the strings at its keys. Unless it is 0, cold ones are loaded
// before the read runs.
type StringsRead uint8

const (
	// ReadsStrings is a read that needs their values, such as BITCOUNT.
	ReadsStrings StringsRead = iota + 1
	// ReturnsStrings is a read whose reply contains them, such as GET. This affects where a bounded
	// attempt stops, so an existing command gets it only with a semantics version.
	ReturnsStrings
)

// ElementsRead says how much of its collections a read returns; 0 means a small part.
type ElementsRead uint8

const (
	ReturnsAll   ElementsRead = iota + 1 // the reply may be as large as the collections
	ReturnsRange                         // like ReturnsAll if arguments 2 and 3 are the indexes 0 and -1
)

// SlowReadReason says why a read may take longer than one pass over a few keys; 0 means that it
// does not. A MULTI block with such a read may have to run in the background. Reads of [ManyKeys]
// need no SlowReadReason.
type SlowReadReason uint8

const (
	Superlinear     SlowReadReason = iota + 1 // its time grows faster than its keys, as for LCS
	CombinesKeys                              // it reads any number of collections, as SUNION does
	Samples                                   // argument 2 is a count, and if that is negative, elements may repeat
	ScansElements                             // it matches elements against a pattern
	ScansKeys                                 // it matches as many keys against a pattern as an argument says
	FollowsPaths                              // it follows JSON paths, which can match a value many times
	ComparesVectors                           // it compares a vector with all members of a set, and may run a filter on each
)

// optionalCount is WriteSize.PopCountMax of a command with the syntax "key [count]".
func optionalCount(argv [][]byte) int64 { return countAt(argv, 2) }

// autoClaimCount is WriteSize.PopCountMax of XAUTOCLAIM, where COUNT n may come before or after
// JUSTID.
func autoClaimCount(argv [][]byte) int64 {
	if args(argv).Is(6, "JUSTID") {
		return countAt(argv, 8)
	}
	return countAt(argv, 7)
}

func countAt(argv [][]byte, i int) int64 {
	if i >= len(argv) {
		return 0
	}
	n, _ := parseInt(argv[i])
	return n
}

// multiPopRange is Spec.PopRange of a command that ends with an optional COUNT.
func multiPopRange(argv [][]byte) (lo, hi int) {
	if n := len(argv); n > 2 && args(argv).Is(n-2, "COUNT") {
		if count := countAt(argv, n-1); count > 0 {
			return 1, int(min(count, math.MaxInt32))
		}
	}
	return 1, 1
}

// moveRange is Spec.PopRange of LMOVEM and BLMOVEM.
func moveRange(argv [][]byte) (lo, hi int) {
	m, err := args(argv).moveOptions(len(argv) - 3)
	switch {
	case len(argv) < 8 || err != nil: // the number is missing or invalid
		return 1, 1
	case m.allOrNothing:
		return m.count, m.count
	}
	return 1, m.count
}

// readGroupRange is Spec.PopRange of XREADGROUP.
func readGroupRange(argv [][]byte) (lo, hi int) {
	r, _ := args(argv).readArgs(true)
	return 1, min(r.count, math.MaxInt32)
}
