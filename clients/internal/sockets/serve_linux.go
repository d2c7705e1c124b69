package sockets

import (
	"fmt"
	"io"
	"net"
	"syscall"
	"time"

	"github.com/redoubt-db/redoubt/clients/internal/sockets/evloop"
	"github.com/redoubt-db/redoubt/clients/internal/sockets/tlsstream"
	"github.com/redoubt-db/redoubt/internal/diagnostics"
	"github.com/redoubt-db/redoubt/internal/proxyheader"
	"github.com/redoubt-db/redoubt/resp"
	"golang.org/x/sys/unix"
)

// Serve starts an event loop for each of the loops. The first one accepts connections for all of
// them.
func (srv *Server) Serve(loops []Loop) error {
	if srv.Network != nil { // its connections have no descriptors
		srv.serveStreams(loops)
		return nil
	}
	engines, buffers := make([]*evloop.Loop, len(loops)), make([]tlsBuffers, len(loops))
	for i, l := range loops {
		engine, err := evloop.New()
		if err != nil {
			return fmt.Errorf("event loop: %w", err)
		}
		engines[i], buffers[i].engine = engine, engine
		engine.OnRejected = func() { srv.Stats.Failures.Count(diagnostics.NoDescriptor) }
		l.Connect(engine.Wake, engine.Flush)
	}
	if err := srv.StartSync(func(fd int) error { return engines[0].WatchEventFD(fd, srv.OnSyncDone) }); err != nil {
		return err
	}
	srv.adopt = func(c *EarlyConn, i int, opened func(Session)) {
		srv.adoptInEventLoop(loops[i%len(loops)], &buffers[i%len(loops)], c, opened)
	}
	next := 0
	for _, ln := range srv.sockets {
		accept := func(fd int, peer syscall.Sockaddr) {
			l, b := loops[next], &buffers[next]
			next = (next + 1) % len(loops)
			l.Post(func() { srv.opened(l, b, fd, peer, ln) })
		}
		if err := withFD(ln.Listener, func(fd int) error { return engines[0].Listen(fd, accept) }); err != nil {
			return err
		}
	}
	for i, l := range loops {
		srv.startLoop(func() { engines[i].Run(l) })
	}
	go func() {
		<-srv.stopped
		for _, engine := range engines {
			engine.Stop()
		}
	}()
	return nil
}

// withFD calls fn with the file descriptor of a listener or a connection, which fn must not close.
func withFD(socket io.Closer, fn func(fd int) error) error {
	raw, err := socket.(syscall.Conn).SyscallConn()
	if err != nil {
		return err
	}
	result := raw.Control(func(fd uintptr) { err = fn(int(fd)) })
	if result != nil {
		return result
	}
	return err
}

// opened serves a new connection.
func (srv *Server) opened(l Loop, buffers *tlsBuffers, fd int, peer syscall.Sockaddr, ln listeningSocket) {
	kind := ln.kind
	conn, err := buffers.engine.Add(fd)
	if err != nil {
		srv.Log.Warn("accept a connection", "err", err)
		return
	}
	c := &eventLoopConn{socket: plainSocket{conn}, server: srv, loop: l, kind: kind, origin: ln.origin}
	if c.localAddr, c.remoteAddr = srv.unixSocketPath+":0", srv.unixSocketPath+":0"; kind != Unix {
		c.localAddr, c.remoteAddr = localAddress(fd), socketAddress(peer)
		srv.setOptions(fd)
	}
	mayBeMember := srv.MemberHosts.has(srv.HostOf(c.remoteAddr), srv.Now())
	if conn.Owner = c; kind == TLS {
		t := &tlsSocket{Conn: conn, owner: c, server: srv, loop: l, buffers: buffers, stream: tlsstream.New(srv.TLS.Config()),
			// a proxy or an application on this machine would take the members' priority
			handshake: &tlsHandshake{isUrgent: mayBeMember && !IsLocal(c)}}
		c.socket, conn.Owner = t, t
	}
	conn.Owner = &proxyHeaderReader{ConnOwner: conn.Owner, socket: conn, conn: c}
	switch excess := srv.ExcessClients(); {
	case excess < 0:
		c.open(false)
	case mayBeMember && excess < ReservedConnsMax:
		c.awaitWithoutSession(firstCommandWaitMax, func() { c.open(true) })
	default:
		c.open(true)
	}
}

// setOptions sets the options of a TCP socket as Redis does. Errors are ignored, since the
// connection works without these options.
func (srv *Server) setOptions(fd int) {
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NODELAY, 1)
	if period := int(srv.Conf.Int("tcp-keepalive")); period > 0 {
		setKeepAlive(fd, period)
	}
}

// setKeepAlive takes the seconds of silence before the first probe, or 0 for no probes.
func setKeepAlive(fd, period int) {
	if period <= 0 {
		_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_KEEPALIVE, 0)
		return
	}
	const probes = 3
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_KEEPALIVE, 1)
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPIDLE, period)
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPINTVL, max(1, period/probes))
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPCNT, probes)
}

// localAddress uses package syscall, since package unix would make a second system call.
func localAddress(fd int) string {
	a, _ := syscall.Getsockname(fd) // nil after an error
	return socketAddress(a)
}

func socketAddress(a syscall.Sockaddr) string {
	switch a := a.(type) {
	case *syscall.SockaddrInet4:
		return (&net.TCPAddr{IP: a.Addr[:], Port: a.Port}).String()
	case *syscall.SockaddrInet6:
		zone := ""
		if a.ZoneId != 0 {
			if i, err := net.InterfaceByIndex(int(a.ZoneId)); err == nil {
				zone = i.Name
			}
		}
		return (&net.TCPAddr{IP: a.Addr[:], Port: a.Port, Zone: zone}).String()
	}
	return ""
}

// socket is a connection of an event loop, with or without TLS. Transport has the methods.
type socket interface {
	Write(b []byte)
	Give(piece []byte)
	Flush()
	Buffered() int
	MemoryBytes() int
	PauseReading(on bool)
	ReadNow() bool
	UnreadBytes() int
	PeerHasClosed() (closed bool, silence time.Duration)
	Peer() evloop.Peer
	IsClosed() bool
	CloseWrite()
	Close()
	Fd() int
}

type plainSocket struct{ *evloop.Conn }

func (plainSocket) MemoryBytes() int { return 0 }

// eventLoopConn is a connection that an event loop reads and writes.
type eventLoopConn struct {
	socket
	server                *Server
	loop                  Loop
	kind                  Kind
	origin                proxyheader.Origin // see balancer.go
	localAddr, remoteAddr string

	// Until it is closed, it has either a session or a timer.
	session   Session
	timer     *time.Timer
	isRefused bool
}

// open makes a session. If the server refuses the connection, it sends the reason and closes it.
func (c *eventLoopConn) open(isFull bool) {
	var refusal resp.Value
	if c.session, refusal = c.loop.Open(c, isFull); refusal.IsNone() {
		return
	}
	c.socket.Write(refusal.Append(nil, resp.RESP2))
	// Beyond maxclients the reason does not wait for a TLS handshake, as in Redis: clients that
	// never start one could use up all descriptors.
	if c.isRefused = true; c.Buffered() == 0 || isFull {
		c.Close()
	} else {
		c.awaitWithoutSession(LingerMax, c.Close)
	}
}

// awaitWithoutSession calls expire after a time, unless stopWaiting is called before.
func (c *eventLoopConn) awaitWithoutSession(limit time.Duration, expire func()) {
	var timer *time.Timer
	timer = time.AfterFunc(limit, func() {
		c.loop.Post(func() {
			if c.timer == timer {
				c.stopWaiting()
				expire()
			}
		})
	})
	c.timer = timer
	c.server.sessionlessConns.Add(1)
}

func (c *eventLoopConn) stopWaiting() {
	if c.timer != nil {
		c.timer.Stop()
		c.timer = nil
		c.server.sessionlessConns.Add(-1)
	}
}

func (c *eventLoopConn) Write(b []byte) (int, error) {
	c.socket.Write(b)
	return len(b), nil
}

func (c *eventLoopConn) setProbing(on bool) {
	switch {
	case c.IsClosed():
	case on:
		setKeepAlive(c.Fd(), 1)
	default:
		setKeepAlive(c.Fd(), int(c.server.Conf.Int("tcp-keepalive")))
	}
}

func (c *eventLoopConn) Kind() Kind     { return c.kind }
func (c *eventLoopConn) Remote() string { return c.remoteAddr }
func (c *eventLoopConn) Local() string  { return c.localAddr }

// Received gives bytes from the client to the session.
func (c *eventLoopConn) Received(b []byte) {
	if c.session == nil && !c.isRefused {
		c.stopWaiting()
		c.open(!beginsAsMember(b))
	}
	if c.session != nil {
		c.session.Received(b)
	}
}

// Drained makes the loop flush the session, because the socket has accepted some buffered bytes.
func (c *eventLoopConn) Drained() {
	if c.session != nil {
		c.session.Drained()
	} else if c.isRefused && c.Buffered() == 0 {
		c.Ended(nil)
	}
}

// Ended tells the session that it has all input. Without an error, the client may still read
// replies.
func (c *eventLoopConn) Ended(err error) {
	if c.session != nil {
		c.session.Ended(err)
		return
	}
	c.stopWaiting()
	c.Close()
}
