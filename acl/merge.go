package acl

import "slices"

// Merge returns the permissions of a user whose line an operator has edited from before to after,
// while commands have led from before to current. A part that the edit leaves alone stays as it is
// now. Another part is that of the edit, without what the commands have taken away:
//
//	before              current             after                 result
//	~a ~b +get +set     ~a +get +set        ~a ~b +get            ~a +get
//	~a ~b +get +set     ~a +get             ~a ~b ~c +get +set    ~a ~c +get
//	~a +get             ~a ~b +get +set     ~c +get               ~c +get +set
func (c *Commands) Merge(before, current, after *User) []Selector {
	was, is, will := &before.Selectors[0], &current.Selectors[0], &after.Selectors[0]
	merged := Selector{Commands: c.mergeCommands(was, is, will), Databases: mergeDatabases(was.Databases, is.Databases, will.Databases)}
	for _, k := range mergeLists(was.keyAccesses(), is.keyAccesses(), will.keyAccesses()) {
		_ = merged.addKeys(k.String()) // it fails only after ~*
	}
	merged.joinAllKeys()
	for _, pattern := range mergeLists(was.Channels, is.Channels, will.Channels) {
		_ = merged.addChannel(pattern) // likewise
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

// mergeLists replaces what commands have removed by what they have added.
func mergeLists[T comparable](before, current, after []T) []T {
	revoked := without(before, current)
	switch allowed := without(after, revoked); {
	case hasSameElements(before, after):
		return current
	case len(allowed) < len(after):
		return append(allowed, without(current, before)...)
	}
	return after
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

func mergeDatabases(before, current, after []uint32) []uint32 {
	allows := func(list []uint32, db uint32) bool { return list == nil || slices.Contains(list, db) }
	isNarrower := current != nil && (before == nil || len(without(before, current)) > 0)
	switch {
	case (before == nil) == (after == nil) && slices.Equal(before, after), isNarrower && after == nil:
		return current
	case !isNarrower:
		return after
	}
	return slices.DeleteFunc(append([]uint32{}, after...), func(db uint32) bool { return allows(before, db) && !allows(current, db) })
}

// mergeSelectors cannot tell which selector an edited one replaces. So it adds none after a command
// has removed one.
func mergeSelectors(before, current, after []Selector) []Selector {
	isIn := func(list []Selector, s Selector) bool {
		return slices.ContainsFunc(list, func(other Selector) bool { return other.String() == s.String() })
	}
	hasAll := func(list, others []Selector) bool {
		return !slices.ContainsFunc(others, func(s Selector) bool { return !isIn(list, s) })
	}
	if hasAll(current, before) && !(hasAll(before, after) && hasAll(after, before)) {
		return after
	}
	return slices.DeleteFunc(slices.Clone(current), func(s Selector) bool { return isIn(before, s) && !isIn(after, s) })
}

func (c *Commands) mergeCommands(before, current, after *Selector) []string {
	was, is, will := c.allowed(before), c.allowed(current), c.allowed(after)
	if will.equal(&was) {
		return current.Commands
	}
	merged := Selector{Commands: slices.Clone(after.Commands)}
	isRevoked := func(id int) bool { return was.allowsAny(id) && !is.allowsAsMuch(&was, id) && will.allowsAny(id) }
	denials := slices.DeleteFunc(without(current.Commands[1:], before.Commands), func(rule string) bool { return rule[0] == '+' })
	for _, e := range c.entries {
		if e.subcommandCount == 0 {
			denials = append(denials, "-"+e.name)
		}
	}
	for _, rule := range denials { // those of the commands come first, since they may name whole categories
		if named, _ := c.resolve(rule[1:]); named.hasAny(isRevoked) {
			merged.Commands = append(merged.Commands, rule)
			will = c.allowed(&merged)
		}
	}
	return merged.Commands
}

// allowsAny reports whether a command is allowed, if only with some first argument.
func (s *commandSet) allowsAny(id int) bool {
	return !(&commandSet{commands: make(bitset, len(s.commands))}).allowsAsMuch(s, id)
}

// allowsAsMuch reports whether s allows each call of a command that other allows.
func (s *commandSet) allowsAsMuch(other *commandSet, id int) bool {
	if s.commands.has(id) || other.commands.has(id) {
		return s.commands.has(id)
	}
	for f := range other.firstArgs {
		if f.commandID == id && !s.firstArgs[f] {
			return false
		}
	}
	return true
}
