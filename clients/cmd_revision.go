package clients

import (
	"fmt"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/clients/declare"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// revisionCommands declares the commands on revisions, which Redis does not have. REVISION KEY and
// RANGE are declared with the commands on keys.
func revisionCommands() []sessionCommand {
	revision := declare.Spec("REVISION", "", "Returns the current main revision.", "redoubt", "redoubt", command.AtLeast(1), command.Fast,
		acl.Keyspace)
	at := declare.Spec("AT", "revision command [arg ...]", "Runs a read command as of a revision.", "redoubt", "redoubt",
		command.AtLeast(3), command.ReadFlag, acl.Keyspace)
	at.Complexity = "That of the command, with values read from disk."
	at.Permissions.InnerCommandIndex = 2
	info := declare.Spec("INFO", "", "Returns the current, compacted and oldest readable revision, the applied index and the state hash.",
		"redoubt", "redoubt", command.Exactly(2), 0, acl.Keyspace)
	revision.Scope, at.Scope, info.Scope = command.GroupScope, command.GroupScope, command.MemberScope
	revision.Flags |= command.RealStoreOnly
	return []sessionCommand{
		{Spec: revision, Run: currentRevision, Subcommands: []sessionCommand{
			{Spec: info, Run: revisionInfo},
			{Spec: command.RevisionKey()},
			{Spec: command.RevisionRange()},
		}},
		{Spec: at, Run: readAt},
	}
}

func currentRevision(s *Session, args [][]byte) resp.Value {
	if len(args) > 1 {
		return argv.UnknownSubcommand("revision", args[1])
	}
	s.Read(func(view *keyspace.View) resp.Value { return resp.Int(int64(view.Revision())) })
	return resp.None
}

func revisionInfo(s *Session, _ [][]byte) resp.Value {
	svc := s.svc
	s.Read(func(view *keyspace.View) resp.Value {
		store := svc.machine.Space().Store
		return resp.Map(
			resp.BulkString("current"), resp.Int(int64(view.Revision())),
			resp.BulkString("compacted"), resp.Int(int64(store.Compacted())),
			resp.BulkString("oldest"), resp.Int(int64(store.History().OldestRev)),
			resp.BulkString("applied-index"), resp.Int(int64(store.Applied())),
			resp.BulkString("hash"), resp.BulkString(fmt.Sprintf("%016x", store.ChainHash())),
		)
	})
	return resp.None
}

// readAt implements AT, which runs a read command on the state as of a revision. The read is
// linearizable: this node first applies all entries that any client may have seen, so that it has
// every revision that a client can know.
func readAt(s *Session, args [][]byte) resp.Value {
	rev, ok := argv.Uint(args[1])
	if !ok {
		return argv.ErrNotInteger
	}
	e, errReply := s.svc.lookup(s.loop.commandOf(args[2]), args[2:])
	if e == nil {
		return errReply
	}
	if e = e.form(args[2:]); e.Read == nil || e.Write != nil || e.Flags&command.NoHistory != 0 {
		return resp.Error("ERR AT takes a read command on keys")
	}
	s.readLong(s.sessionRead(readOp{db: s.db, proto: s.proto, cmd: e, args: args[2:], historicalRev: rev, isHistorical: true}))
	return resp.None
}
