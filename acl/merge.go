package acl

import (
	"slices"

	"github.com/redoubt-db/redoubt/internal/glob"
)

// Merge returns the permissions of a user whose line an operator has edited from before to after,
// while commands have led from before to current. It has the changes of both, and whatever one of
// them has taken away stays away:
//
//	before              current             after                 result
//	~a ~b +get +set     ~a +get +set        ~a ~b +get            ~a +get
//	~a +get             ~a ~b +get +set     ~a ~c +get +del       ~a ~c ~b +get +del +set
//	~*                  ~app:*              %R~*                  %R~app:*
func (c *Commands) Merge(before, current, after *User) []Selector {
	was, is, will := &before.Selectors[0], &current.Selectors[0], &after.Selectors[0]
	merged := Selector{Commands: c.mergeCommands(was, is, will), Databases: mergeDatabases(was.Databases, is.Databases, will.Databases)}
	for _, k := range mergePatterns(was.keyAccesses(), is.keyAccesses(), will.keyAccesses()) {
		_ = merged.addKeys(k.String()) // it fails only after ~*
	}
	merged.joinAllKeys()
	for _, k := range mergePatterns(was.channelPatterns(), is.channelPatterns(), will.channelPatterns()) {
		_ = merged.addChannel(k.Pattern) // likewise
	}
	return append([]Selector{merged}, mergeSelectors(before.Selectors[1:], current.Selectors[1:], after.Selectors[1:])...)
}

// AllowEqually reports whether two users have the same permissions, whatever the order of the
// patterns and the rules that lead to them.
func (c *Commands) AllowEqually(a, b *User) bool {
	return slices.EqualFunc(a.Selectors, b.Selectors, func(s, t Selector) bool {
		if !hasSameElements(s.keyAccesses(), t.keyAccesses()) || !hasSameElements(s.Channels, t.Channels) ||
			(s.Databases == nil) != (t.Databases == nil) || !slices.Equal(s.Databases, t.Databases) {
			return false
		}
		return slices.Equal(s.Commands, t.Commands) || new(c.allowed(&s)).equal(new(c.allowed(&t)))
	})
}

func hasSameElements[T comparable](a, b []T) bool { return len(without(a, b))+len(without(b, a)) == 0 }

// mergePatterns leaves out a pattern of a command if it overlaps with what the edit has taken away.
func mergePatterns(before, current, after []KeyPattern) []KeyPattern {
	removed := slices.DeleteFunc(slices.Clone(before), func(k KeyPattern) bool { return k.isCoveredBy(after...) })
	isRevoked := func(k KeyPattern) bool { return k.isCoveredBy(before...) && !k.isCoveredBy(current...) }
	merged := slices.DeleteFunc(slices.Clone(after), isRevoked)
	for _, k := range without(current, before) {
		overlaps := func(r KeyPattern) bool { return r.isCoveredBy(k) || k.isCoveredBy(r) }
		if k.isCoveredBy(after...) || !slices.ContainsFunc(removed, overlaps) {
			merged = append(merged, k)
		}
	}
	return merged
}

// isCoveredBy takes a pattern for a name, which is exact for prefixes.
func (k KeyPattern) isCoveredBy(others ...KeyPattern) bool {
	return slices.ContainsFunc(others, func(other KeyPattern) bool {
		return other == k || other.Access == k.Access && glob.Match([]byte(other.Pattern), []byte(k.Pattern))
	})
}

func (s *Selector) channelPatterns() (list []KeyPattern) {
	for _, pattern := range s.Channels {
		list = append(list, KeyPattern{pattern, Channel})
	}
	return list
}

func without[T comparable](list, others []T) []T {
	return slices.DeleteFunc(slices.Clone(list), func(element T) bool { return slices.Contains(others, element) })
}

// keyAccesses lists reading and writing separately.
func (s *Selector) keyAccesses() (list []KeyPattern) {
	for _, k := range s.Keys {
		for _, access := range []Access{ReadKey, WriteKey} {
			if k.Access&access != 0 {
				list = append(list, KeyPattern{k.Pattern, access})
			}
		}
	}
	return list
}

// mergeDatabases takes nil for all databases.
func mergeDatabases(before, current, after []uint32) []uint32 {
	allows := func(list []uint32, db uint32) bool { return list == nil || slices.Contains(list, db) }
	isEqual := func(a, b []uint32) bool { return (a == nil) == (b == nil) && slices.Equal(a, b) }
	switch {
	case isEqual(before, after), after == nil && len(without(before, current)) > 0 && current != nil:
		return current
	case isEqual(before, current), after == nil, current == nil:
		return after
	}
	merged := slices.DeleteFunc(append(append([]uint32{}, after...), current...), func(db uint32) bool {
		return allows(before, db) && !(allows(current, db) && allows(after, db))
	})
	slices.Sort(merged)
	return slices.Compact(merged)
}

// mergeSelectors cannot tell which selector an edited one replaces. So it adds none of the edit's
// after a command has removed one.
func mergeSelectors(before, current, after []Selector) []Selector {
	isIn := func(list []Selector, s Selector) bool {
		return slices.ContainsFunc(list, func(other Selector) bool { return other.String() == s.String() })
	}
	merged := slices.DeleteFunc(slices.Clone(current), func(s Selector) bool { return isIn(before, s) && !isIn(after, s) })
	if slices.ContainsFunc(before, func(s Selector) bool { return !isIn(current, s) }) {
		return merged
	}
	return append(merged, slices.DeleteFunc(slices.Clone(after), func(s Selector) bool { return isIn(before, s) || isIn(current, s) })...)
}

// mergeCommands begins with the rules of both sides, since they may name whole categories. It then
// adds a rule for each command that those get wrong.
func (c *Commands) mergeCommands(before, current, after *Selector) []string {
	was, is, will := c.allowed(before), c.allowed(current), c.allowed(after)
	switch {
	case will.equal(&was):
		return current.Commands
	case is.equal(&was):
		return after.Commands
	}
	if current.Commands[0] != before.Commands[0] {
		current, after = after, current
	}
	merged := slices.Concat(after.Commands, without(current.Commands[1:], before.Commands))
	got := c.allowed(&Selector{Commands: merged})
	for id, e := range c.entries {
		want := mergeCalls(was.calls(id), is.calls(id), will.calls(id))
		if e.subcommandCount > 0 || slices.Equal(got.calls(id), want) {
			continue
		}
		if !slices.Equal(want, []string{""}) {
			merged = append(merged, "-"+e.name)
		}
		for _, suffix := range want {
			merged = append(merged, "+"+e.name+suffix)
		}
	}
	return merged
}

// calls returns "" if a command is allowed, and otherwise its allowed first arguments, as "|arg".
func (s *commandSet) calls(id int) (suffixes []string) {
	if s.commands.has(id) {
		return []string{""}
	}
	for f := range s.firstArgs {
		if f.commandID == id {
			suffixes = append(suffixes, "|"+f.arg)
		}
	}
	slices.Sort(suffixes)
	return suffixes
}

func mergeCalls(before, current, after []string) []string {
	switch {
	case slices.Equal(before, after):
		return current
	case slices.Equal(before, current), slices.Contains(current, ""):
		return after
	case slices.Contains(after, ""):
		return current
	}
	return slices.DeleteFunc(slices.Clone(after), func(suffix string) bool { return !slices.Contains(current, suffix) })
}
