package command

import "strings"

// KeySpec is one of the key specifications that COMMAND INFO shows. Most commands need none, as
// theirs is derived from Keys. It is for commands that use some of their keys differently, or find
// them in different ways.
type KeySpec struct {
	AccessFlags string // as COMMAND shows it: "RW access update"
	Notes       string
	BeginIndex  int // the argument at which the search begins; 0 if BeginKeyword applies
	// the search starts after this word; if neither BeginIndex nor BeginKeyword is set, only code
	// can find the keys
	BeginKeyword string
	// the argument at which the search for BeginKeyword starts; if negative, it counts from the end
	// and the search goes backward
	KeywordSearchFrom int
	LastKeyOffset     int // the last key of a range, relative to its start, or to the end of the arguments if negative
	KeyStep           int // the distance between two keys; 0 means 1
	// for a range with LastKeyOffset -1: the keys are the first 1/KeyShareDivisor of the remaining
	// arguments; 0 means all of them
	KeyShareDivisor int
	HasKeyCount     bool // the argument at which the search begins is the number of keys, which follow it
}

// keyAccess returns the access flags in the order in which they appear in replies.
func keyAccess() []string {
	return []string{"RO", "RW", "OW", "RM", "access", "update", "insert", "delete", "not_key", "incomplete", "variable_flags"}
}

// As sets what a command does with its keys, in COMMAND's words, such as "RW access update".
func (k KeyPositions) As(access string) KeyPositions {
	k.AccessFlags = access
	return k
}

// WithNotes adds an explanation to the access.
func (k KeyPositions) WithNotes(notes string) KeyPositions {
	k.AccessNotes = notes
	return k
}

// WithAccessFunc sets a function for what a command does with its keys, if that depends on the
// arguments.
func (k KeyPositions) WithAccessFunc(access func(args [][]byte) string) KeyPositions {
	k.AccessFunc = access
	return k
}

// WithSpecs sets key specifications that cannot be derived from k.
func (k KeyPositions) WithSpecs(specs ...KeySpec) KeyPositions {
	k.Specs = specs
	return k
}

// any reports whether there are keys at all.
func (k KeyPositions) any() bool {
	return k.First > 0 || k.NumKeysArgIndex > 0 || k.FindPositions != nil
}

// keySpecs returns the key specifications of s, declared or derived.
func (s *Spec) keySpecs() []KeySpec {
	k := s.Keys
	if len(k.Specs) > 0 || !k.any() {
		return k.Specs
	}
	derived := KeySpec{AccessFlags: k.AccessFlags, Notes: k.AccessNotes}
	if derived.AccessFlags == "" {
		derived.AccessFlags = s.defaultAccess()
	}
	switch {
	case k.NumKeysArgIndex > 0:
		derived.BeginIndex, derived.HasKeyCount = k.NumKeysArgIndex, true
	case k.First > 0:
		derived.BeginIndex = k.First
		derived.LastKeyOffset = k.Last
		derived.KeyStep = k.Step
		if k.Last > 0 {
			derived.LastKeyOffset -= k.First
		}
	}
	return []KeySpec{derived}
}

func (s *Spec) defaultAccess() string {
	if s.Writes() {
		return "RW update"
	}
	return "RO access"
}

// covers reports whether the specification finds the key at position p of args.
func (ks *KeySpec) covers(p int, args [][]byte) bool {
	begin := ks.begin(args)
	if begin <= 0 || begin >= len(args) {
		return false
	}
	if ks.HasKeyCount {
		n, ok := parseInt(args[begin])
		return ok && p > begin && int64(p) <= int64(begin)+n
	}
	last := begin + ks.LastKeyOffset
	if ks.LastKeyOffset < 0 {
		last = len(args) + ks.LastKeyOffset
		if ks.KeyShareDivisor > 1 {
			last = begin + (len(args)-begin)/ks.KeyShareDivisor + ks.LastKeyOffset
		}
	}
	return p >= begin && p <= last && (p-begin)%max(ks.KeyStep, 1) == 0
}

// begin returns the argument at which the search for keys begins, or 0 if there is none.
func (ks *KeySpec) begin(args [][]byte) int {
	if ks.BeginKeyword == "" {
		return ks.BeginIndex
	}
	i, by := ks.KeywordSearchFrom, 1
	if i < 0 {
		i, by = len(args)+i, -1
	}
	for ; i > 0 && i < len(args); i += by {
		if strings.EqualFold(string(args[i]), ks.BeginKeyword) {
			return i + 1
		}
	}
	return 0
}

// hasInvalidNumKeys reports whether the command itself rejects its number of keys, such as "+1".
// Redis still finds keys in that case, with older code that has no key specifications. That code
// does not know what the keys are used for, and lists a destination last.
func (s *Spec) hasInvalidNumKeys(args [][]byte) bool {
	for _, ks := range s.keySpecs() {
		if begin := ks.begin(args); ks.HasKeyCount && begin < len(args) {
			_, ok := parseInt(args[begin])
			return !ok
		}
	}
	return false
}

// accessOf returns what the command does with the key at position p of args.
func (s *Spec) accessOf(p int, args [][]byte) string {
	if s.hasInvalidNumKeys(args) {
		return ""
	}
	if s.Keys.AccessFunc != nil {
		return s.Keys.AccessFunc(args)
	}
	specs := s.keySpecs()
	for i := range specs {
		if specs[i].covers(p, args) {
			return specs[i].AccessFlags
		}
	}
	return specs[len(specs)-1].AccessFlags // optional keys, which only code can find, use the last specification
}
