package command

import (
	"bytes"
	"slices"

	"github.com/redoubt-db/redoubt/mvcc"
)

// A script may write keys that are not in KEYS, and a follower must know which before it applies
// the script. So the proposer declares a footprint, and apply rolls back a request that exceeds it.
// Each member that sees this widens what it declares for that script from then on:
//
//	declared        the script writes    outcome
//	KEYS            KEYS[1], job:17      rolled back, and proposed again without a footprint
//	KEYS, job:      KEYS[1], job:18      applied
//
// What a member has learned reaches the state only through the entries that it proposes.

const (
	// Limits of a footprint that a node declares. Every call of the script carries it in the log.
	footprintPrefixesMax = 4
	prefixBytesMax       = 64

	// searchedKeysMax is the length of KEYS up to which a search is faster than building a map.
	searchedKeysMax = 32
)

// Prefixes stands for the keys that begin with any of them. The empty prefix stands for a whole
// database. A list is never changed once it is built.
type Prefixes [][]byte

// Covers reports whether key begins with one of the prefixes.
func (p Prefixes) Covers(key []byte) bool {
	return slices.ContainsFunc(p, func(prefix []byte) bool { return bytes.HasPrefix(key, prefix) })
}

// with returns a sorted list that also covers all keys that begin with name. Final digits are
// taken for a counter, and dropped. If the list gets too long, the two most similar prefixes are
// replaced with their common part.
func (p Prefixes) with(name []byte) Prefixes {
	if p.Covers(name) {
		return p
	}
	added := bytes.Clone(bytes.TrimRight(name[:min(len(name), prefixBytesMax)], "0123456789"))
	p = append(slices.DeleteFunc(slices.Clone(p), Prefixes{added}.Covers), added)
	if slices.SortFunc(p, bytes.Compare); len(p) <= footprintPrefixesMax {
		return p
	}
	var longest []byte
	for i, next := range p[1:] {
		n := 0
		for p[i][n] == next[n] { // neither is a prefix of the other
			n++
		}
		if n > len(longest) {
			longest = next[:n]
		}
	}
	return p.with(longest)
}

// Footprint says what the scripts of a request may change: their KEYS in any database, and the keys
// with one of the prefixes in the database in which each script starts.
type Footprint struct {
	Prefixes   Prefixes
	IsExceeded bool // a script has changed something else
}

// scriptOf returns the script command inside a command of the log. spec is nil if there is none.
func (s *Scripting) scriptOf(argv [][]byte) (spec *Spec, inner args) {
	inner = Unwrap(argv)
	spec = s.CommandTable.Lookup(withoutOOMPrefix(inner[0]))
	if spec == nil || spec.ScriptSource == 0 || !spec.Arity.Allows(len(inner)) {
		return nil, nil
	}
	return spec, inner
}

// PredictPrefixes returns p, widened by what a call of EVAL, EVALSHA or FCALL is expected to write
// apart from its KEYS. ok is false if no footprint fits the script, or if this node has not
// compiled it: a text that is sent only once should not take two commits. Any goroutine may call
// it.
func (s *Scripting) PredictPrefixes(p Prefixes, spec *Spec, argv [][]byte) (wider Prefixes, ok bool) {
	history, _ := s.historyOf(spec, argv[1])
	if history == nil {
		return nil, false
	}
	learned := history.learnedFootprint()
	wider = learned.Prefixes
	for _, prefix := range p {
		wider = wider.with(prefix)
	}
	return wider, !learned.IsExceeded
}

// KeysWritten returns the keys that a command in the log may change apart from the prefixes of its
// footprint, if it runs a script. It does not depend on the state, since a hash always names the
// same text. Any goroutine may call it.
func (s *Scripting) KeysWritten(argv [][]byte, hasFootprint bool) (keys [][]byte, known bool) {
	spec, inner := s.scriptOf(argv)
	if spec == nil {
		return nil, false
	}
	var renames Renames
	if string(argv[0]) == RunRenamed {
		renames = argv[1]
	}
	if c := s.compiled.find(spec.ScriptSource, inner[1]); c != nil && c.neverWrites(renames) {
		return nil, true
	}
	keys, _, err := inner.keysOfScript()
	return keys, hasFootprint && err == nil
}

func (h *runHistory) learnedFootprint() Footprint {
	if f := h.footprint.Load(); f != nil {
		return *f
	}
	return Footprint{}
}

// footprintCheck compares one run of a script with the footprint of its request.
type footprintCheck struct {
	declared      *Footprint      // nil if there is none
	keyspace      mvcc.KeyspaceID // in which the script has started
	changesBefore int             // of earlier commands of the request
}

// checkFootprint is called after a run. It examines the changes in the store, so it does not matter
// how the script has named its commands and keys.
func (s *scriptRunner) checkFootprint(keys [][]byte) {
	declared, learned := s.footprint.declared, s.history.learnedFootprint()
	isExceeded := s.wroteUnnamed
	learned.IsExceeded = learned.IsExceeded || isExceeded
	named, changes := newKeySet(keys), s.Tx.Changes()[s.footprint.changesBefore:]
	for i := range changes {
		c := &changes[i]
		switch sameDB := c.Keyspace == s.footprint.keyspace; {
		case sameDB && declared.Prefixes.Covers(c.Key), named.has(c.Key):
		case sameDB:
			isExceeded, learned.Prefixes = true, learned.Prefixes.with(c.Key)
		default:
			isExceeded, learned.IsExceeded = true, true
		}
	}
	if isExceeded {
		declared.IsExceeded = true
		s.history.footprint.Store(&Footprint{learned.Prefixes, learned.IsExceeded})
	}
	if declared.IsExceeded {
		s.log = scriptLog{} // the script runs again
	}
}

// keySet holds the KEYS of a script, in one of its two fields.
type keySet struct {
	few  [][]byte
	many map[string]bool
}

func newKeySet(keys [][]byte) keySet {
	if len(keys) <= searchedKeysMax {
		return keySet{few: keys}
	}
	many := make(map[string]bool, len(keys))
	for _, key := range keys {
		many[string(key)] = true
	}
	return keySet{many: many}
}

func (s keySet) has(key []byte) bool {
	return slices.ContainsFunc(s.few, func(k []byte) bool { return bytes.Equal(k, key) }) || s.many[string(key)]
}
