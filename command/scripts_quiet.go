package command

import (
	"bytes"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/script"
)

// A script can declare in its first line that it writes nothing, and a function when it is registered. Spec.Quiet answers such a call on
// any node, without a log entry. The exception is EVAL with a new text, which has to be stored for EVALSHA.

// MayBeQuiet reports whether Quiet has to be called for an EVAL, EVALSHA or FCALL. It takes almost no time.
func (s *Scripting) MayBeQuiet(spec *Spec, argv [][]byte) bool {
	if spec.Name == "EVAL" {
		return bytes.HasPrefix(argv[1], []byte("#!"))
	}
	return s.anyQuiet.Load()
}

// quiet reports whether the script or function that is called declares that it writes nothing, and stored whether the state has it already.
func (s *Scripting) Quiet(spec *Spec, argv [][]byte, view *keyspace.View) (quiet, stored bool) {
	var h scriptHash
	switch spec.Name {
	case "FCALL":
		_, f, err := s.function(string(argv[1]), view.Libraries(), view.ScriptLimits())
		quiet = err == nil && f.Flags&script.NoWrites != 0
		return quiet, quiet
	case "EVAL":
		hash := h.of(argv[1])
		_, stored = view.Script(hash)
		return s.writesNothing(hash, string(argv[1]), view), stored
	}
	hash := h.named(argv[1])
	text, stored := view.Script(hash)
	return stored && s.writesNothing(hash, text, view), stored
}

func (s *Scripting) writesNothing(hash []byte, text string, view *keyspace.View) bool {
	c, err := s.script(hash, text, view.ScriptLimits())
	return err == nil && c.Flags&script.NoWrites != 0
}
