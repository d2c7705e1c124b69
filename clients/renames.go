package clients

import (
	"maps"
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/resp"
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
func (svc *Service) rename() error {
	original := maps.Clone(svc.commandsByName)
	for _, r := range svc.conf.Renames() {
		from, to := strings.ToUpper(r.From), strings.ToUpper(r.To)
		e := svc.commandsByName[from]
		if e == nil && slices.Contains(absentCommands(), from) {
			svc.log.Info("rename-command is not needed: there is no such command here", "command", from)
			continue
		}
		if e == nil {
			return r.Error("No such command in rename-command")
		}
		delete(svc.commandsByName, from)
		if to == "" {
			continue
		}
		if svc.commandsByName[to] != nil {
			return r.Error("Target command name already exists")
		}
		svc.commandsByName[to] = e
		e.originalName = []byte(e.Name)
		for _, sub := range e.subcommands {
			sub.originalName = e.originalName
		}
	}
	svc.scriptRenames = scriptRenames(original, svc.commandsByName)
	return nil
}

// scriptRenames returns the differences between two tables. It omits commands that scripts cannot
// call under any name, so that renaming CONFIG adds nothing to the log.
func scriptRenames(original, renamed map[string]*commandEntry) (list command.Renames) {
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

// renames returns the command names for the session's scripts. Any goroutine may call it.
func (s *Session) renames() command.Renames {
	if both := s.sharding.renames.Load(); both != nil {
		return *both
	}
	return s.svc.scriptRenames
}

// setForwardedRenames adds the renames of the node for whose client the session acts.
func (s *Session) setForwardedRenames(forwarded command.Renames) {
	if len(forwarded) > 0 && !slices.Equal(forwarded, s.svc.scriptRenames) {
		both := slices.Concat(s.svc.scriptRenames, forwarded)
		s.sharding.renames.Store(&both)
	}
}

// refuseDisabledSteps returns the error for a TXN with a step whose command is disabled or has
// another name, and None otherwise.
func (s *Session) refuseDisabledSteps(e *commandEntry, args [][]byte) resp.Value {
	renames := s.renames()
	if len(renames) == 0 {
		return resp.None
	}
	for _, name := range e.Permissions.Steps(args) {
		if string(renames.Resolve([]byte(name))) != name {
			return unknownCommand([][]byte{[]byte(name)})
		}
	}
	return resp.None
}

// publicTable returns the table of commands as clients see it. rename-command removes or renames
// commands for the clients of this node only. The log keeps the original names.
func (svc *Service) publicTable() *command.Table {
	if len(svc.conf.Renames()) == 0 {
		return svc.commandTable
	}
	called := make(map[*command.Spec]string, len(svc.commandsByName))
	for name, e := range svc.commandsByName {
		called[e.Spec] = name
	}
	var specs []command.Spec
	for _, spec := range svc.commandTable.List() {
		if name, ok := called[spec]; ok {
			own := *spec
			own.Name = name
			specs = append(specs, own)
		}
	}
	return command.NewTable(specs)
}
