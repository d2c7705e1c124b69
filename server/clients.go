package server

import "github.com/redoubt-db/redoubt/clients"

// newClients returns the service for clients, and gives it what it needs of the node.
func (srv *Server) newClients(o Options) (*clients.Service, error) {
	return clients.New(clients.Options{
		Conf: srv.conf, Log: srv.log, Clock: srv.clock, Writer: srv.writer, Pool: srv.pool, Stats: &srv.stats, TLS: &srv.secure,
		KeyCommands: o.Commands, NodeCommands: srv.commands(), Memory: srv.memory, SocketPerm: o.SocketPerm,
		Node: clients.Node{
			Shards:  srv.shards,
			Loading: &srv.loading,
			Follows: func() bool { return srv.intake.Follows() },
			Role:    srv.shownRole,
			Others:  srv.etcdConnections,
			Export:  srv.exportFor,
		},
	})
}

// shownRole returns the mode and the role that HELLO shows.
func (srv *Server) shownRole() (mode, role string) {
	if srv.showsCluster() && !srv.leads() {
		return srv.redisMode(), "replica"
	}
	return srv.redisMode(), "master"
}
