//go:build !linux

package sockets

// Serve serves every connection with goroutines of its own. There is no event loop for this system.
func (srv *Server) Serve(loops []Loop) error {
	srv.serveStreams(loops)
	return nil
}
