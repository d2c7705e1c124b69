package command

import (
	"bytes"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/script"
)

// A script can declare the flag no-writes in its first line, and a function when it is registered.
// Spec.RunNoWrites answers such a call on any node, without a log entry. Only a new text of EVAL
// or EVAL_RO goes through the log, to be stored for EVALSHA: see StoreScript.

// MayDeclareNoWrites is a very cheap test of whether DeclaresNoWrites has to be called for an EVAL,
// EVALSHA or FCALL.
func (s *Scripting) MayDeclareNoWrites(spec *Spec, argv [][]byte) bool {
	if spec.ScriptSource == ScriptText {
		return bytes.HasPrefix(argv[1], []byte("#!"))
	}
	return s.hasNoWritesScript.Load()
}

// DeclaresNoWrites reports whether the called script or function has the flag no-writes, and
// whether it is already stored in the state.
func (s *Scripting) DeclaresNoWrites(spec *Spec, argv [][]byte, view *keyspace.View) (noWrites, stored bool) {
	var h scriptHash
	switch spec.ScriptSource {
	case FunctionName:
		f, err := s.function(string(argv[1]), view.Libraries(), view.ScriptLimits())
		noWrites = err == nil && f.Flags&script.NoWrites != 0
		return noWrites, noWrites
	case ScriptText:
		hash := h.compute(argv[1])
		_, stored = view.Script(hash)
		return s.hasNoWritesFlag(hash, string(argv[1]), view), stored
	}
	hash := h.normalize(argv[1])
	text, stored := view.Script(hash)
	return stored && s.hasNoWritesFlag(hash, text, view), stored
}

func (s *Scripting) hasNoWritesFlag(hash []byte, text string, view *keyspace.View) bool {
	c, err := s.script(hash, text, view)
	return err == nil && c.Flags&script.NoWrites != 0
}

// HasText reports whether the state has a script with this text.
func (s *Scripting) HasText(text []byte, view *keyspace.View) (stored bool) {
	var h scriptHash
	if c := s.compiled.find(ScriptText, text); c != nil {
		_, stored = view.Script(append(h[:0], c.Hash...))
	} else {
		_, stored = view.Script(h.compute(text))
	}
	return stored
}

// IsValidEval reports whether EVAL with these arguments would get as far as storing its text.
func (s *Scripting) IsValidEval(argv [][]byte, view *keyspace.View) bool {
	if _, _, err := args(argv).keysOfScript(); err != nil {
		return false
	}
	var h scriptHash
	_, err := s.script(h.compute(argv[1]), string(argv[1]), view)
	return err == nil
}
