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
	for name, s := range declarations() {
		for _, problem := range declarationProblems(name, s) {
			t.Errorf("%s: %s", name, problem)
		}
	}
}

// declarations returns copies of all commands and subcommands of this package, by their full names.
func declarations() map[string]*Spec {
	all := map[string]*Spec{}
	revision := Spec{Name: "REVISION", Subcommands: []Spec{RevisionKey(), RevisionRange()}} // package clients declares it
	for _, s := range append(slices.Concat(Families()...), revision) {
		all[s.Name] = &s
		for _, sub := range s.Subcommands {
			all[s.Name+" "+sub.Name] = &sub
		}
	}
	return all
}

func declarationProblems(name string, s *Spec) (problems []string) {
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
	isKeyless := s.Keys.None() && !s.IsSession() && s.Flags&(Immediate|SingleShardOnly) == 0 && s.Summary != HelpSummary
	require(isKeyless == (s.InShards != 0), "a command without keys needs either InShards or SingleShardOnly, and no other has InShards")
	require(s.InShards != FirstShard || strings.HasPrefix(name, "FUNCTION ") || s.ACLCategories&acl.Search != 0,
		"the other shards copy only functions and indexes from the first one")
	require(s.Read == nil || s.Flags&AllowBusy == 0 || s.Flags&ReadsAtOwner != 0 || s.Scope == MemberScope,
		"a read of running scripts needs ReadsAtOwner or MemberScope")
	require(s.OwnedIDArgIndex == 0 || s.Flags&ReadsAtOwner != 0 && s.OwnedIDArgIndex < s.Arity.Min,
		"OwnedIDArgIndex needs ReadsAtOwner, and an argument that is not optional")
	require(s.IsSession() || s.Flags&(NotQueued|Inert|SelectsDB|AllowSubscribed|NeedsLeader|AddedByForwarder) == 0,
		"it has a flag that is for session commands")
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
		if len(declarationProblems(s.Name, &s)) == 0 {
			t.Errorf("SUNIONSTORE passes with work of kind %d", s.WriteSize.Kind)
		}
	}
}

func TestOmittedPropertyIsFound(t *testing.T) {
	for name, s := range declarations() {
		if s.InShards == 0 && s.Flags&(SingleShardOnly|ReadsAtOwner) == 0 {
			continue
		}
		withoutShards, withoutOwner := *s, *s
		withoutShards.InShards, withoutShards.Flags = 0, s.Flags&^SingleShardOnly
		if len(declarationProblems(name, &withoutShards)) == 0 {
			t.Errorf("%s passes without saying what it does with shards", name)
		}
		withoutOwner.Flags &^= ReadsAtOwner
		if withoutOwner.Flags != s.Flags && len(declarationProblems(name, &withoutOwner)) == 0 {
			t.Errorf("%s passes without ReadsAtOwner", name)
		}
	}
}
