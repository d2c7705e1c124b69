package command

import (
	"slices"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/acl"
)

// TestDeclarations checks that each command has declared the properties that the rest of its
// declaration calls for. A wrong Work would let a large request block all clients.
func TestDeclarations(t *testing.T) {
	for _, container := range slices.Concat(Families()...) {
		for _, s := range append(container.Subcommands, container) {
			for _, problem := range declarationProblems(&s) {
				t.Errorf("%s (%s): %s", s.Name, container.Name, problem)
			}
		}
	}
}

func declarationProblems(s *Spec) (problems []string) {
	require := func(ok bool, problem string) {
		if !ok {
			problems = append(problems, problem)
		}
	}
	if s.Flags&Internal != 0 {
		require(!s.RunsInBackground() || s.Keys.NumKeysArgIndex > 0, "an internal command that runs no script needs RealStoreOnly")
		return problems
	}
	hasSource := slices.ContainsFunc(s.keySpecs(), func(k KeySpec) bool { return k.AccessFlags == "RO access" })
	require((s.Write != nil) == (s.WriteSize.Kind != 0), "every write needs WriteSize, and no other command has it")
	require(s.Write == nil || !hasSource || s.WriteSize.MayBeLargeWithFewArgs(),
		"it reads one key to write another, so it is DataDependent")
	require(s.WriteSize.Kind != WorkPerElement || s.WriteSize.ArgCountOrIndex > 0, "PerElement needs at least one argument")
	require(s.WriteSize.Kind != WorkString && s.WriteSize.Kind != WorkDump || s.WriteSize.ArgCountOrIndex < s.Arity.Min,
		"WriteSize names an optional argument")
	require(s.Flags&OnlyRemoves == 0 || s.Write != nil && s.Flags&DenyOOM == 0, "OnlyRemoves is for writes that add no data")
	require(s.ReadSize == ReadSize{} || s.Read != nil, "it needs a Read")
	require(s.ReadSize.Strings != ReturnsStrings || s.Write == nil, "ReturnsStrings is for reads")
	require((s.ScriptSource != 0) == (s.ACLCategories&acl.Scripting != 0 && !s.Keys.None()),
		"a command that runs a script needs ScriptSource")
	require(s.Flags&PubSub == 0 || s.ChannelArgs != 0, "a command that publishes needs ChannelArgs")
	if s.Flags&Blocking != 0 {
		require(len(s.ElementTypes()) == 1, "a blocking command needs the ACL category of one type")
		require((s.TimeoutArgIndex != 0) != (s.Flags&BlockOption != 0), "a blocking command needs either TimeoutArgIndex or BlockOption")
		require(s.Write == nil || !strings.Contains(s.Syntax, "COUNT") || s.WriteSize.popRange != nil, "with COUNT it needs PopsRange")
	}
	return problems
}

func TestUndecidedWorkIsFound(t *testing.T) {
	s := *NewTable(Families()...).Lookup([]byte("SUNIONSTORE"))
	for _, s.WriteSize = range []WriteSize{{}, Bounded(), PerElement(1)} {
		if len(declarationProblems(&s)) == 0 {
			t.Errorf("SUNIONSTORE passes with work of kind %d", s.WriteSize.Kind)
		}
	}
}
