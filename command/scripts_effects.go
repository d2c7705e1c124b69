package command

import (
	"slices"

	"github.com/redoubt-db/redoubt/script"
	"github.com/redoubt-db/redoubt/script/lua"
)

// scriptEffects is what the text of a script proves about all its runs. Each value includes those
// before it. docs/design/reads.md has the argument.
type scriptEffects uint8

const (
	readsOnly          scriptEffects = iota + 1 // it replies as under EVAL_RO
	writesDeclaredKeys                          // it changes no key that is not in KEYS
	writesAnything                              // nothing is proven
)

func effectsOf(t *Table, s *script.Script) scriptEffects {
	sites, complete := s.CallSites()
	if !complete {
		return writesAnything
	}
	effects := readsOnly
	if s.Flags&(script.Shebang|script.NoWrites) == script.Shebang {
		effects = writesDeclaredKeys
	}
	for _, site := range sites {
		effects = max(effects, effectsOfCall(t, site))
	}
	return effects
}

func effectsOfCall(t *Table, site lua.CallSite) scriptEffects {
	if len(site.Args) == 0 {
		return writesAnything
	}
	name := []byte(site.Args[0].Constant)
	if slices.ContainsFunc(builtInNames(), func(builtIn string) bool { return equalFold(name, builtIn) }) {
		return writesDeclaredKeys // they change no key, but TIME stores what it has returned
	}
	spec := t.Lookup(name)
	if spec != nil && len(spec.Subcommands) > 0 && len(site.Args) > 1 {
		spec = spec.Lookup([]byte(site.Args[1].Constant))
	}
	switch {
	case spec == nil || spec.IsSession():
		return writesAnything
	case spec.Write == nil && spec.UsesOnlyNamedKeys:
		return readsOnly
	case spec.Write == nil || spec.UsesOnlyNamedKeys && passesOnlyDeclaredKeys(&spec.Keys, site):
		return writesDeclaredKeys
	}
	return writesAnything
}

// passesOnlyDeclaredKeys reports whether every argument that may be a key comes from KEYS.
func passesOnlyDeclaredKeys(k *KeyPositions, site lua.CallSite) bool {
	if k.FindPositions != nil || k.NumKeysArgIndex > 0 {
		return false
	}
	for i, arg := range site.Args {
		mayBeKey := k.First > 0 && (i <= k.Last || k.Last < 0)
		if !site.IsVariadic || i < len(site.Args)-1 {
			mayBeKey = mayBeKey && i >= k.First && (i-k.First)%k.Step == 0
		}
		if mayBeKey && !arg.IsElement {
			return false
		}
	}
	return true
}

// KeysWritten returns the keys that a command in the log may change, if it runs a script that this
// node has compiled and that writes only keys from KEYS. It does not depend on the state, since a
// hash always names the same text. Any goroutine may call it.
func (s *Scripting) KeysWritten(argv [][]byte) (keys [][]byte, known bool) {
	inner := args(Unwrap(argv))
	spec := s.CommandTable.Lookup(withoutOOMPrefix(inner[0]))
	if spec == nil || spec.ScriptSource == 0 || !spec.Arity.Allows(len(inner)) {
		return nil, false
	}
	c := s.compiled.find(spec.ScriptSource, inner[1])
	switch {
	case c == nil || c.effects == writesAnything || string(argv[0]) == RunRenamed && c.callsRenamed(argv[1]):
		return nil, false
	case c.effects == readsOnly:
		return nil, true
	}
	keys, _, err := inner.keysOfScript()
	return keys, err == nil
}

// callsRenamed reports whether a name that the script calls stands for something else than it did
// in the proof. The script's effects must not be writesAnything.
func (c *compiledScript) callsRenamed(r Renames) bool {
	sites, _ := c.CallSites()
	return len(r) > 0 && slices.ContainsFunc(sites, func(site lua.CallSite) bool {
		return string(r.Resolve([]byte(site.Args[0].Constant))) != site.Args[0].Constant
	})
}
