package command

import (
	"fmt"

	"github.com/redoubt-db/redoubt/acl"
)

// nameMax is longer than the name of any command. Longer words are unknown without a look-up.
const nameMax = 64

// Table finds commands by name. It is not changed after New, so any goroutine may read it.
type Table struct {
	specsByName map[string]*Spec
	specs       []*Spec
	acl         *acl.Commands

	pubSubInScripts *Spec
}

// NewTable joins families in order. A name declared twice is a bug and panics.
func NewTable(families ...[]Spec) *Table {
	t := &Table{specsByName: map[string]*Spec{}, pubSubInScripts: pubSubInScripts()}
	for _, family := range families {
		for i := range family {
			s := &family[i]
			if t.specsByName[s.Name] != nil {
				panic(fmt.Sprintf("command: %s declared twice", s.Name))
			}
			t.specsByName[s.Name] = s
			t.specs = append(t.specs, s)
		}
	}
	t.acl = t.aclCommands()
	return t
}

// Lookup finds a command by name, ignoring case. It returns nil if there is none, and does not
// allocate.
func (t *Table) Lookup(name []byte) *Spec {
	var upper [nameMax]byte
	if len(name) > nameMax {
		return nil
	}
	return t.specsByName[string(upper[:copyUpper(upper[:], name)])]
}

// List returns all commands in the order of their declaration. The caller must not change the list.
func (t *Table) List() []*Spec { return t.specs }

// Lookup finds a subcommand by name, ignoring case. It returns nil if there is none.
func (s *Spec) Lookup(name []byte) *Spec {
	for i := range s.Subcommands {
		if equalFold(name, s.Subcommands[i].Name) {
			return &s.Subcommands[i]
		}
	}
	return nil
}

func copyUpper(dst, src []byte) int {
	for i, c := range src {
		if 'a' <= c && c <= 'z' {
			c -= 'a' - 'A'
		}
		dst[i] = c
	}
	return len(src)
}

// equalFold compares an argument with an upper-case ASCII word.
func equalFold(arg []byte, word string) bool {
	if len(arg) != len(word) {
		return false
	}
	for i, c := range arg {
		if 'a' <= c && c <= 'z' {
			c -= 'a' - 'A'
		}
		if c != word[i] {
			return false
		}
	}
	return true
}
