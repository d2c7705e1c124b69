package sockets

import (
	"github.com/redoubt-db/redoubt/clients/internal/sockets/tlsstream"
	"golang.org/x/sys/unix"
)

// adoptInEventLoop moves the socket from Go's poller to an event loop, so that it stays no slower
// than other connections, and its end is noticed in the same way.
func (srv *Server) adoptInEventLoop(l Loop, buffers *tlsBuffers, early *EarlyConn, opened func(Session)) {
	var fd int
	socket := early.header.Conn
	err := withFD(socket, func(own int) (err error) {
		fd, err = unix.FcntlInt(uintptr(own), unix.F_DUPFD_CLOEXEC, 0)
		return err
	})
	if socket.Close(); err != nil {
		srv.Log.Warn("accept a connection", "err", err)
		return
	}
	l.Post(func() {
		conn, err := buffers.engine.Add(fd)
		if err != nil {
			srv.Log.Warn("accept a connection", "err", err)
			return
		}
		c := &eventLoopConn{socket: plainSocket{conn}, server: srv, loop: l, kind: early.kind, origin: early.header.Origin()}
		if c.localAddr, c.remoteAddr = srv.unixSocketPath+":0", srv.unixSocketPath+":0"; c.kind != Unix {
			c.localAddr, c.remoteAddr = addressText(socket.LocalAddr()), addressText(socket.RemoteAddr())
			srv.setOptions(fd)
		}
		skipper, hasBegun := early.header.Progress()
		if conn.Owner = c; c.kind == TLS {
			t := &tlsSocket{Conn: conn, owner: c, server: srv, loop: l, buffers: buffers}
			if c.socket, conn.Owner = t, t; hasBegun {
				t.stream = early.secure.Detach()
			} else {
				t.stream, t.handshake = tlsstream.New(srv.TLS.Config()), &tlsHandshake{}
			}
		}
		if !hasBegun {
			conn.Owner = &proxyHeaderReader{ConnOwner: conn.Owner, socket: conn, conn: c, skipper: skipper}
		}
		if c.open(srv.ExcessClients() >= 0); c.session == nil {
			return
		}
		opened(c.session)
		if t, isTLS := c.socket.(*tlsSocket); isTLS && hasBegun && !t.closed {
			t.Received(nil) // the records that were read with the last one
		}
	})
}
