package acl

import (
	"maps"
	"slices"
	"strings"
)

// Command is one command, or subcommand, that rules can name.
type Command struct {
	Name       string // in lower case; for a subcommand only its own word, such as "get" for CONFIG GET
	Categories Category
	Sub        []Command
}

// Commands is the table of all commands that rules can name. It is immutable, so any goroutine may
// use it.
type Commands struct {
	entries   []commandEntry
	idsByName map[string]int
	sets      map[string]bitset // by the name in a rule, such as "@read" or "config": the commands that it names
}

// commandEntry is a command with its full name. Its subcommands follow it in the table.
//
//	0 get   1 config (subcommandCount: 3)   2 config|get   3 config|set   4 config|rewrite   5 ping
type commandEntry struct {
	name            string
	categories      Category
	subcommandCount int
}

// NewCommands builds the table from a list of commands with distinct names.
func NewCommands(list []Command) *Commands {
	c := &Commands{idsByName: map[string]int{}}
	for _, command := range list {
		c.add(command.Name, command.Categories, len(command.Sub))
		for _, sub := range command.Sub {
			c.add(command.Name+"|"+sub.Name, sub.Categories, 0)
		}
	}
	c.buildSets()
	return c
}

func (c *Commands) buildSets() {
	c.sets = map[string]bitset{"@all": c.emptySet().commands}
	for _, name := range categoryNames {
		c.sets["@"+name] = c.emptySet().commands
	}
	for id, entry := range c.entries {
		c.sets["@all"].add(id)
		for _, name := range entry.categories.Names() {
			c.sets["@"+name].add(id)
		}
		c.sets[entry.name] = c.emptySet().commands
		for i := range entry.subcommandCount + 1 {
			c.sets[entry.name].add(id + i)
		}
	}
}

func (c *Commands) add(name string, categories Category, subs int) {
	c.idsByName[name] = len(c.entries)
	c.entries = append(c.entries, commandEntry{name, categories, subs})
}

// ID returns the number that identifies a command in Judge. name is the full name in lower case,
// such as "config|get".
func (c *Commands) ID(name string) (id int, ok bool) {
	id, ok = c.idsByName[name]
	return id, ok
}

// In lists the commands of a category, and the subcommands, in the order of the table.
func (c *Commands) In(category Category) (names []string) {
	for i := range c.entries {
		if c.entries[i].categories&category != 0 {
			names = append(names, c.entries[i].name)
		}
	}
	return names
}

// commandSet is a set of commands, and of commands with a specific first argument.
type commandSet struct {
	commands  bitset
	firstArgs map[commandWithFirstArg]bool

	historyDeniedBy Category // the categories whose denial has removed History: see history.go
}

// commandWithFirstArg is a command with its first argument, as in the rule +select|0.
type commandWithFirstArg struct {
	commandID int
	arg       string
}

// bitset has one bit for each command.
type bitset []uint64

func (b bitset) has(id int) bool { return b[id/64]>>(id%64)&1 != 0 }
func (b bitset) add(id int)      { b[id/64] |= 1 << (id % 64) }
func (b bitset) remove(id int)   { b[id/64] &^= 1 << (id % 64) }

func (s *commandSet) equal(t *commandSet) bool {
	return slices.Equal(s.commands, t.commands) && maps.Equal(s.firstArgs, t.firstArgs) && s.historyDeniedBy == t.historyDeniedBy
}

func (c *Commands) emptySet() commandSet {
	return commandSet{commands: make(bitset, (len(c.entries)+63)/64)}
}

// apply applies a command rule to s, such as "+@all", "-config|set" or "+select|0".
func (c *Commands) apply(s *commandSet, rule string) {
	allow := rule[0] == '+'
	named, first := c.resolve(rule[1:])
	if first.arg != "" {
		if allow && !s.commands.has(first.commandID) {
			if s.firstArgs == nil {
				s.firstArgs = map[commandWithFirstArg]bool{}
			}
			s.firstArgs[first] = true
		}
		return
	}
	for i, word := range named {
		if allow {
			s.commands[i] |= word
		} else {
			s.commands[i] &^= word
		}
	}
	if named != nil {
		maps.DeleteFunc(s.firstArgs, func(f commandWithFirstArg, _ bool) bool { return named.has(f.commandID) })
	}
}

// resolve returns the commands that a rule names after its sign, for reading only. If first.arg is
// not empty, the rule applies only to calls with this first argument. A newer version may have
// written the rule, so an unknown name gives nil.
func (c *Commands) resolve(name string) (named bitset, first commandWithFirstArg) {
	if named, ok := c.sets[name]; ok {
		return named, first
	}
	if text, ok := strings.CutPrefix(name, "@"); ok {
		if category, ok := CategoryNamed(text); ok { // it folds case by Unicode
			named = c.sets["@"+category.Names()[0]]
		}
		return named, first
	}
	name, arg, _ := strings.Cut(name, "|")
	if id, ok := c.idsByName[name]; ok && c.entries[id].subcommandCount == 0 {
		return c.sets[name], commandWithFirstArg{id, arg}
	}
	return nil, first
}
