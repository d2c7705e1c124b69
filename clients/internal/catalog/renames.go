package catalog

import (
	"log/slog"
	"maps"
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/conf"
)

// absentCommands returns the names of Redis commands that hardened configurations often disable or
// rename, and that this server may not have. Commands of Redis modules are not among them.
func absentCommands() []string {
	return strings.Fields(`EVAL EVALSHA EVALSHA_RO EVAL_RO FCALL FCALL_RO FUNCTION SCRIPT COMMANDLOG
		XACK XADD XAUTOCLAIM XCLAIM XDEL XGROUP XINFO XLEN XPENDING XRANGE XREAD XREADGROUP XREVRANGE XSETID XTRIM`)
}

// rename applies rename-command. It skips the commands of Redis that this server does not have. Any
// other unknown name is an error: it is probably a typing mistake, and the command that should have
// been disabled would stay available.
func (c *Catalog[S]) rename(set *conf.Set, log *slog.Logger) error {
	original := maps.Clone(c.ByName)
	for _, r := range set.Renames() {
		from, to := strings.ToUpper(r.From), strings.ToUpper(r.To)
		e := c.ByName[from]
		if e == nil && slices.Contains(absentCommands(), from) {
			log.Info("rename-command is not needed: there is no such command here", "command", from)
			continue
		}
		if e == nil {
			return r.Error("No such command in rename-command")
		}
		delete(c.ByName, from)
		if to == "" {
			continue
		}
		if c.ByName[to] != nil {
			return r.Error("Target command name already exists")
		}
		c.ByName[to] = e
		e.OriginalName, c.RenamedNames = []byte(e.Name), append(c.RenamedNames, e.Name)
		for _, sub := range e.Children {
			sub.OriginalName = e.OriginalName
		}
	}
	c.ScriptRenames = scriptRenames(original, c.ByName)
	c.OneServerRenames = c.ScriptRenames.ForOneServer()
	return nil
}

// scriptRenames returns the differences between two tables. It omits commands that scripts cannot
// call under any name, so that renaming CONFIG adds nothing to the log.
func scriptRenames[S any](original, renamed map[string]*Entry[S]) (list command.Renames) {
	for _, name := range slices.Sorted(maps.Keys(renamed)) {
		if e := renamed[name]; e != original[name] && e.ScriptsMayCall() {
			list = list.With(name, e.Name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(original)) {
		if e := original[name]; e != renamed[name] && e.ScriptsMayCall() {
			list = list.With(name, "")
		}
	}
	return list
}

// publicTable returns the table of commands as clients see it. rename-command removes or renames
// commands for the clients of this node only. The log keeps the original names.
func (c *Catalog[S]) publicTable(set *conf.Set) *command.Table {
	if len(set.Renames()) == 0 {
		return c.Table
	}
	called := make(map[*command.Spec]string, len(c.ByName))
	for name, e := range c.ByName {
		called[e.Spec] = name
	}
	var specs []command.Spec
	for _, spec := range c.Table.List() {
		if name, ok := called[spec]; ok {
			own := *spec
			own.Name = name
			specs = append(specs, own)
		}
	}
	return command.NewTable(specs)
}
