package acl

import "slices"

// The permission for the command HISTORY is also the one for every other read of old values: AT,
// and the change feed. Rules that were written for Redis must not grant it, so it is in @dangerous,
// and in no category of data. But a rule that takes reading away takes it away too:
//
//	+@read +@stream             no
//	+@all -@dangerous           no
//	+@all -@read                no
//	+@all -@keyspace            no
//	+@all -@dangerous +history  yes
//	+@read +@dangerous          yes

// History is the name of the permission to read old values.
const History = "history"

// ForHistory returns the rights of those selectors that may read old values. So the permission of
// one selector does not open the keys of another.
func (r *Rights) ForHistory() *Rights {
	return r.without(func(s compiledSelector) bool { return !s.allowsHistory })
}

// allowsHistory reports whether a set has the permission to read old values.
func (c *Commands) allowsHistory(s *commandSet) bool {
	id, ok := c.idsByName[History]
	return ok && s.commands.has(id)
}

// denyHistoryWithReads removes the permission from the result of rules, if -@read or -@keyspace
// follows the last rule that grants it, and has not been undone.
func (c *Commands) denyHistoryWithReads(s *commandSet, rules []string) {
	if !c.allowsHistory(s) {
		return
	}
	id := c.idsByName[History]
	var denied Category
	for _, rule := range rules {
		switch rule {
		case "-@read":
			denied |= Read
		case "+@read":
			denied &^= Read
		case "-@keyspace":
			denied |= Keyspace
		case "+@keyspace":
			denied &^= Keyspace
		case "+" + History, "+@dangerous", "+@slow":
			denied = 0
		}
	}
	s.historyDeniedBy = denied &^ c.entries[id].categories // apply has dealt with its own categories
	if s.historyDeniedBy != 0 {
		s.commands.remove(id)
	}
}

// WithHistoryInRead returns the table of releases up to 0.12.0, in which HISTORY is an ordinary
// read. Their logs and their hashes of files depend on it. Commands have the same IDs in both.
func (c *Commands) WithHistoryInRead() *Commands {
	earlier := &Commands{entries: slices.Clone(c.entries), idsByName: c.idsByName}
	if id, ok := c.idsByName[History]; ok {
		earlier.entries[id].categories = Keyspace | Read | Slow
	}
	earlier.buildSets()
	return earlier
}
