package server

// Traffic counts the work of a node since its start.
type Traffic struct {
	Answered int64 // commands run since the start or the last CONFIG RESETSTAT
	Reads    int64 // socket reads that returned data
	Messages int64 // messages from other members
	Applied  int64 // requests applied from the log
}

// Traffic returns the counts. Any goroutine may call it.
func (srv *Server) Traffic() Traffic {
	return Traffic{
		Answered: srv.stats.TotalCommands.Load(), Reads: srv.stats.SocketReads.Load(),
		Messages: srv.replica.Messages(), Applied: int64(srv.machine.Stats().ExecutedRequests),
	}
}

// revision returns the current main revision, or 0 while the node has no state.
func (srv *Server) revision() uint64 {
	defer srv.machine.RUnlock()
	if !srv.machine.RLock() {
		return 0
	}
	return srv.machine.Space().Store.Revision()
}
