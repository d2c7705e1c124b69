package clients

import (
	"strings"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/resp"
)

// This file has the refusals that min-replicas-to-write and replica-serve-stale-data ask for.

// The texts are Redis'.
var (
	noReplicasReply = command.ErrorReply(command.ErrNoReplicas)
	masterDownReply = resp.Error("MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.")
)

// refuseBySafeguards returns the error reply to a command that one of those directives forbids now,
// or None.
func refuseBySafeguards(svc *Service, e *commandEntry) resp.Value {
	limits := svc.limits.Load()
	switch {
	case limits.NeedsReplicas && (e.Writes() || e.RunsScript() && !canRestrictScripts(svc)) && lacksReplicas(svc):
		return noReplicasReply
	case limits.NeedsSourceLink && !worksWithStaleData(e) && svc.node.LacksSourceLink():
		return masterDownReply
	}
	return resp.None
}

func lacksReplicas(svc *Service) bool {
	return svc.limits.Load().NeedsReplicas && !svc.node.IsReplica() && !svc.node.HasEnoughReplicas()
}

func canRestrictScripts(svc *Service) bool {
	return svc.machine.Semantics() >= uint64(keyspace.SemanticsOfNoReplicaScripts)
}

// restrictScripts makes the writes of a script, or of the scripts of EXEC, fail while the node
// lacks replicas. Only running a script shows whether it writes.
func restrictScripts(s *Session, e *commandEntry, args [][]byte) {
	if !lacksReplicas(s.svc) || !canRestrictScripts(s.svc) {
		return
	}
	commands := []queuedCommand{{e, args}}
	if m := s.transaction.queued; m != nil {
		commands = m.commands
	}
	for _, q := range commands {
		if q.cmd.RunsScript() {
			q.args[0] = []byte(q.cmd.NoReplicasName())
		}
	}
}

// worksWithStaleData includes the commands between members. It leaves out scripts, which have the
// flag Stale although they may read any key.
func worksWithStaleData(e *commandEntry) bool {
	isScript := e.ACLCategories&acl.Scripting != 0 && e.Keys.NumKeysArgIndex > 0
	return e.Flags&command.Stale != 0 && !isScript || strings.HasPrefix(e.FullName, "raft|")
}
