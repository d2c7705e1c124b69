package command

import "strings"

// KeySpec is one of the key specifications that COMMAND INFO shows. Most commands need none, as
// theirs is derived from Keys. It is for commands that use some of their keys differently, or find
// them in different ways.
type KeySpec struct {
	Access  string // as COMMAND shows it: "RW access update"
	Notes   string
	Index   int    // the argument at which the search begins; 0 if Keyword applies
	Keyword string // the search starts after this word; if neither Index nor Keyword is set, only code can find the keys
	From    int    // the argument at which the search for Keyword starts; if negative, it counts from the end and the search goes backward
	Last    int    // the last key of a range, relative to its start, or to the end of the arguments if negative
	Step    int    // the distance between two keys; 0 means 1
	Limit   int    // for a range with Last -1: the keys are the first 1/Limit of the remaining arguments; 0 means all of them
	Counted bool   // the argument at which the search begins is the number of keys, which follow it
}

// keyAccess returns the access flags in the order in which they appear in replies.
func keyAccess() []string {
	return []string{"RO", "RW", "OW", "RM", "access", "update", "insert", "delete", "not_key", "incomplete", "variable_flags"}
}

// As sets what a command does with its keys, in COMMAND's words, such as "RW access update".
func (k Keys) As(access string) Keys {
	k.Access = access
	return k
}

// WithNotes adds an explanation to the access.
func (k Keys) WithNotes(notes string) Keys {
	k.Notes = notes
	return k
}

// WithAccessFunc sets a function for what a command does with its keys, if that depends on the
// arguments.
func (k Keys) WithAccessFunc(access func(args [][]byte) string) Keys {
	k.AccessFunc = access
	return k
}

// WithSpecs sets key specifications that cannot be derived from k.
func (k Keys) WithSpecs(specs ...KeySpec) Keys {
	k.Specs = specs
	return k
}

// any reports whether there are keys at all.
func (k Keys) any() bool { return k.First > 0 || k.NumKeysAt > 0 || k.Find != nil }

// keySpecs returns the key specifications of s, declared or derived.
func (s *Spec) keySpecs() []KeySpec {
	k := s.Keys
	if len(k.Specs) > 0 || !k.any() {
		return k.Specs
	}
	derived := KeySpec{Access: k.Access, Notes: k.Notes}
	if derived.Access == "" {
		derived.Access = s.defaultAccess()
	}
	switch {
	case k.NumKeysAt > 0:
		derived.Index, derived.Counted = k.NumKeysAt, true
	case k.First > 0:
		derived.Index, derived.Last, derived.Step = k.First, k.Last, k.Step
		if k.Last > 0 {
			derived.Last -= k.First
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
	if ks.Counted {
		n, ok := parseInt(args[begin])
		return ok && p > begin && int64(p) <= int64(begin)+n
	}
	last := begin + ks.Last
	if ks.Last < 0 {
		last = len(args) + ks.Last
		if ks.Limit > 1 {
			last = begin + (len(args)-begin)/ks.Limit + ks.Last
		}
	}
	return p >= begin && p <= last && (p-begin)%max(ks.Step, 1) == 0
}

// begin returns the argument at which the search for keys begins, or 0 if there is none.
func (ks *KeySpec) begin(args [][]byte) int {
	if ks.Keyword == "" {
		return ks.Index
	}
	i, by := ks.From, 1
	if i < 0 {
		i, by = len(args)+i, -1
	}
	for ; i > 0 && i < len(args); i += by {
		if strings.EqualFold(string(args[i]), ks.Keyword) {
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
		if begin := ks.begin(args); ks.Counted && begin < len(args) {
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
			return specs[i].Access
		}
	}
	return specs[len(specs)-1].Access // optional keys, which only code can find, use the last specification
}
