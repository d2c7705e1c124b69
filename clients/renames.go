package clients

import (
	"slices"

	"github.com/redoubt-db/redoubt/clients/internal/catalog"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/resp"
)

// This file applies rename-command to a session's scripts and steps. Package catalog applies it to
// the names of commands.

// renames returns the command names for the session's scripts. Any goroutine may call it.
func (s *Session) renames() command.Renames {
	if both := s.sharding.renames.Load(); both != nil {
		return *both
	}
	return s.svc.commands.ScriptRenames
}

// setForwardedRenames adds the renames of the node for whose client the session acts.
func (s *Session) setForwardedRenames(forwarded command.Renames) {
	if len(forwarded) > 0 && !slices.Equal(forwarded, s.svc.commands.ScriptRenames) {
		both := slices.Concat(s.svc.commands.ScriptRenames, forwarded)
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
			return catalog.UnknownCommand([][]byte{[]byte(name)})
		}
	}
	return resp.None
}
