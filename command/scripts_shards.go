package command

import (
	"bytes"
	"math"
	"slices"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/script"
	"github.com/redoubt-db/redoubt/script/lua"
)

// A script that walks over keys sees only those of its shard. A cluster client knows that, and
// runs it in each shard. For a plain client the result would be wrong, so its script is aborted
// and rolled back. The log says which kind of client it is by an entry in the script's Renames.

const oneServerName = " ONE-SERVER"

const errWalksShards Error = "ERR a script sees the keys of only one shard, so it was rolled back at KEYS, SCAN, DBSIZE or the like. " +
	"Send that command from the client, begin its pattern with a {tag}, or use a database that is not in shard-databases. " +
	"With a tag, the script must also declare a key with that tag"

// abortSteps exceeds every limit of a script. Unlike an error, that cannot be caught by pcall.
const abortSteps = math.MaxInt / 4

// ForOneServer returns the renames for a client that takes all shards for one server.
func (r Renames) ForOneServer() Renames { return slices.Clip(r).With(oneServerName, "") }

// HasNames reports whether any command is renamed.
func (r Renames) HasNames() bool {
	return len(r) > len(oneServerName)+2 || len(r) > 0 && !r.isForOneServer()
}

func (r Renames) isForOneServer() bool {
	return len(r) > 0 && len(r.Resolve([]byte(oneServerName))) == 0
}

// MayWalk reports whether a call of EVAL, EVALSHA or FCALL may walk over keys. Any goroutine may
// call it.
func (s *Scripting) MayWalk(spec *Spec, argv [][]byte) bool {
	c := s.compiled.find(spec.ScriptSource, argv[1])
	return c == nil || !c.neverWalks
}

func provesNoWalk(t *Table, s *script.Script) bool {
	return provesNoCall(t, s, (*Spec).walksKeys)
}

// provesNoCall reports whether the text of a script names all commands that it calls, and none of
// them matches.
func provesNoCall(t *Table, s *script.Script, matches func(*Spec) bool) bool {
	sites, complete := s.CallSites()
	return complete && !slices.ContainsFunc(sites, func(site lua.CallSite) bool {
		if len(site.Args) == 0 {
			return true
		}
		spec := t.Lookup([]byte(site.Args[0].Constant))
		return spec == nil || matches(spec)
	})
}

// walksKeys is false for RANDOMKEY, since a key of one shard is a right answer.
func (s *Spec) walksKeys() bool {
	return s.InShards.IsAll() && s.InShards != AllShardsAnyReply && s.ACLCategories&acl.Keyspace != 0
}

// slotOfWalk returns the slot that has all keys which the command can find, or slot.None. With
// anyTag, the pattern's tag may follow a wildcard, which is trusted to match no other tag.
func (s *Spec) slotOfWalk(t *slot.Table, db uint32, argv [][]byte, anyTag bool) int {
	var prefix []byte
	switch {
	case s.Name != "FLUSHALL" && t.IsWhole(db):
		return slot.Whole
	case s.Name == "KEYS", s.Name == "DELPREFIX":
		prefix = argv[1]
	case s.Name == "SCAN":
		for i := 2; i+1 < len(argv); i += 2 {
			if equalFold(argv[i], "MATCH") {
				prefix = argv[i+1]
			}
		}
	}
	if end := bytes.IndexAny(prefix, `*?[\`); end >= 0 && s.Name != "DELPREFIX" {
		if anyTag {
			return slotOfPattern(prefix)
		}
		prefix = prefix[:end]
	} else if s.Name != "DELPREFIX" && prefix != nil { // the name of one key
		return slot.Of(prefix)
	}
	if len(slot.Tag(prefix)) == len(prefix) {
		return slot.None
	}
	return slot.Of(prefix)
}

// slotOfPattern returns the slot of a pattern's first tag, or slot.None if that is not literal.
func slotOfPattern(pattern []byte) int {
	var tag []byte // from its brace on
	isInClass := false
	for i := 0; i < len(pattern); i++ {
		isEscaped := pattern[i] == '\\' && i+1 < len(pattern)
		if isEscaped {
			i++
		}
		switch c := pattern[i]; {
		case isInClass:
			isInClass = isEscaped || c != ']'
		case !isEscaped && (c == '*' || c == '?' || c == '['):
			if isInClass = c == '['; tag != nil {
				return slot.None
			}
		case c == '}' && len(tag) == 1:
			return slot.None
		case c == '}' && tag != nil:
			return slot.Of(append(tag, c))
		case c == '{' || tag != nil:
			tag = append(tag, c)
		}
	}
	return slot.None
}

// missesShards reports whether the script has to be aborted at this command.
func (c *ScriptCalls) missesShards(t *slot.Table, spec *Spec, argv [][]byte) bool {
	if !spec.walksKeys() || !c.renames.isForOneServer() || c.semantics() < keyspace.SemanticsOfOneServer {
		return false
	}
	if n := spec.slotOfWalk(t, c.selectedDB(), argv, c.semantics() >= keyspace.SemanticsOfTagsInPatterns); n != slot.None {
		return !t.Serves(n)
	}
	return t.Served() != slot.Range(0, slot.Count-1)
}

func (c *ScriptCalls) semantics() keyspace.SemanticsVersion {
	if c.Tx != nil {
		return c.Tx.Semantics()
	}
	return c.View.Semantics()
}

// slotForecast finds the scripts that would fail if their group were one of several shards. The
// zero value finds none.
type slotForecast struct {
	table *slot.Table
	slot  int // of the script's declared keys, or slot.None
	fails bool
}

// newSlotForecast leaves out a script that declares several slots, since no shard would start it.
func newSlotForecast(t *slot.Table, db uint32, keys [][]byte) slotForecast {
	f := slotForecast{table: t, slot: slot.None}
	for _, key := range keys {
		var err error
		if f.slot, err = SameSlot(f.slot, t.SlotOf(db, key)); err != nil {
			return slotForecast{}
		}
	}
	if t.IsWhole(db) {
		f.slot = slot.Whole
	}
	return f
}

// add takes a command of the script. Any shard may get a script without keys, so that may use none.
func (f *slotForecast) add(spec *Spec, db uint32, argv [][]byte) {
	n, err := spec.SlotInShard(f.table, db, argv, slot.None)
	if spec.walksKeys() {
		n = spec.slotOfWalk(f.table, db, argv, true)
	}
	f.fails = f.fails || err != nil || n != slot.None && n != f.slot || n == slot.None && spec.walksKeys()
}
