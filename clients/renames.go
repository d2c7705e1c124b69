package clients

import (
	"slices"
	"strings"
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
		e.originalName = []byte(from)
		for _, sub := range e.subcommands {
			sub.originalName = e.originalName
		}
	}
	return nil
}
