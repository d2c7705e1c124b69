package clients

import (
	"bytes"
	"slices"

	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/clients/internal/catalog"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/shards"
)

// This file applies rename-command to a session's scripts and steps. Package catalog applies it to
// the names of commands.

// renames returns the command names for the session's scripts. Any goroutine may call it.
func (s *Session) renames() command.Renames {
	if both := s.sharding.renames.Load(); both != nil {
		return *both
	}
	if s.svc.forwardsToShards && s.svc.node.Shards.IsOneServer() {
		return s.svc.commands.OneServerRenames
	}
	return s.svc.commands.ScriptRenames
}

// setForwardedRenames adds the renames of the node for whose client the session acts.
func (s *Session) setForwardedRenames(c *shards.ForwardedClientState) {
	both := s.svc.commands.ScriptRenames
	if !bytes.Equal(c.Renames, both) {
		both = slices.Concat(both, c.Renames)
	}
	if c.SeesOneServer {
		both = both.ForOneServer()
	}
	s.sharding.renames.Store(&both)
	s.sharding.renamedCommands = c.RenamedCommands
}

// findRenamed returns the command that a forwarding node means by its original name, if its client
// has used another one. e is the command that has the name here.
func findRenamed(s *Session, e *commandEntry, name []byte) *commandEntry {
	if slices.ContainsFunc(s.sharding.renamedCommands, func(renamed string) bool { return argv.Is(name, renamed) }) {
		return s.svc.commands.BySpec[s.svc.commands.Table.Lookup(name)]
	}
	return e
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

// needsRenames reports whether the log has to have the renames with a call of a script.
func needsRenames(s *Session, e *commandEntry, args [][]byte) bool {
	renames := s.renames()
	return len(renames) > 0 && s.svc.hasSemantics(keyspace.SemanticsOfScriptRenames) &&
		(renames.HasNames() || s.svc.machine.Scripting().MayWalk(e.Spec, args))
}
