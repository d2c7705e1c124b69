package server

import (
	"slices"

	"github.com/redoubt-db/redoubt/clients"
	"github.com/redoubt-db/redoubt/clients/declare"
	"github.com/redoubt-db/redoubt/resp"
)

// The files cmd_*.go have the commands about the node as a whole. Package clients calls their
// handlers on the loop of the session, so a handler must not block: it passes slow work to
// Session.RunOnPool.

type (
	sessionCommand = declare.Command[*clients.Session]
	commandHandler = func(s *clients.Session, args [][]byte) resp.Value
)

// commands returns the declarations of the commands about the node, by topic.
func (srv *Server) commands() []sessionCommand {
	return slices.Concat(srv.configCommands(), srv.infoCommands(), srv.memoryCommands(), srv.debugCommands(), srv.persistenceCommands(),
		srv.replicationCommands(),
		srv.failoverCommands(), moduleCommands(), srv.raftCommands(), srv.backupCommands(), srv.clusterCommands(), srv.miscCommands())
}
