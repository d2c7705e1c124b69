package clients

import (
	"fmt"
	"net"
	"syscall"

	"github.com/redoubt-db/redoubt/clients/internal/evloop"
	"github.com/redoubt-db/redoubt/internal/diagnostics"
	"github.com/redoubt-db/redoubt/resp"
	"golang.org/x/sys/unix"
)

// serve starts an event loop for each of the loops. The first one accepts connections for all of
// them.
func (cl *clientListeners) serve(loops []*loop) error {
	engines := make([]*evloop.Loop, len(loops))
	for i, l := range loops {
		engine, err := evloop.New()
		if err != nil {
			return fmt.Errorf("event loop: %w", err)
		}
		engines[i] = engine
		engine.OnRejected = func() { cl.svc.stats.Failures.Count(diagnostics.NoDescriptor) }
		l.wake = engine.Wake
		l.flushSockets = engine.Flush
	}
	if err := cl.svc.writer.StartBackgroundSync(func(fd int) error { return engines[0].WatchEventFD(fd, cl.svc.onSyncDone) }); err != nil {
		return err
	}
	next := 0
	for _, ln := range cl.plainListeners {
		kind := kindOf(ln)
		accept := func(fd int) {
			l, engine := loops[next], engines[next]
			next = (next + 1) % len(loops)
			l.post(func() { cl.opened(l, engine, fd, kind) })
		}
		if err := withFD(ln, func(fd int) error { return engines[0].Listen(fd, accept) }); err != nil {
			return err
		}
	}
	for i, l := range loops {
		go func() {
			defer close(l.stopped)
			engines[i].Run(l)
		}()
	}
	go func() {
		<-cl.stopped
		for _, engine := range engines {
			engine.Stop()
		}
	}()
	return nil
}

// withFD calls fn with the listener's file descriptor. The listener keeps it, so fn must not close
// it.
func withFD(ln net.Listener, fn func(fd int) error) error {
	raw, err := ln.(syscall.Conn).SyscallConn()
	if err != nil {
		return err
	}
	result := raw.Control(func(fd uintptr) { err = fn(int(fd)) })
	if result != nil {
		return result
	}
	return err
}

// opened makes a session for a new connection. If the server refuses the connection, opened sends
// the reason and closes it.
func (cl *clientListeners) opened(l *loop, engine *evloop.Loop, fd int, kind transportKind) {
	conn, err := engine.Add(fd)
	if err != nil {
		cl.svc.log.Warn("accept a connection", "err", err)
		return
	}
	c := &eventLoopConn{Conn: conn, kind: kind, remoteAddr: cl.unixSocketPath + ":0", localAddr: cl.unixSocketPath + ":0"}
	if kind == overTCP {
		c.localAddr, c.remoteAddr = socketAddresses(fd)
		cl.setOptions(fd)
	}
	if refusal := cl.svc.admit(c); !refusal.IsNone() {
		conn.Write(refusal.Append(nil, resp.RESP2))
		conn.Close()
		return
	}
	c.session = l.newSession(c)
	conn.Owner = c
}

// setOptions sets the options of a TCP socket as Redis does. Errors are ignored, since the
// connection works without these options.
func (cl *clientListeners) setOptions(fd int) {
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NODELAY, 1)
	period := int(cl.svc.conf.Int("tcp-keepalive"))
	if period <= 0 {
		return
	}
	const probes = 3
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_KEEPALIVE, 1)
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPIDLE, period)
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPINTVL, max(1, period/probes))
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPCNT, probes)
}

// socketAddresses returns the addresses of a connection. remote is empty if the client has gone
// already.
func socketAddresses(fd int) (local, remote string) {
	if a, err := unix.Getsockname(fd); err == nil {
		local = socketAddress(a)
	}
	if a, err := unix.Getpeername(fd); err == nil {
		remote = socketAddress(a)
	}
	return local, remote
}

func socketAddress(a unix.Sockaddr) string {
	switch a := a.(type) {
	case *unix.SockaddrInet4:
		return (&net.TCPAddr{IP: a.Addr[:], Port: a.Port}).String()
	case *unix.SockaddrInet6:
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

// eventLoopConn is a connection that an event loop reads and writes.
type eventLoopConn struct {
	*evloop.Conn
	session               *Session
	kind                  transportKind
	localAddr, remoteAddr string
}

func (c *eventLoopConn) Write(b []byte) (int, error) {
	c.Conn.Write(b)
	if c.session.closing || c.session.input.closed {
		c.Conn.Flush() // the session closes the connection once the socket has accepted everything, so it must know now
	}
	return len(b), nil
}

func (c *eventLoopConn) Kind() transportKind { return c.kind }
func (c *eventLoopConn) Remote() string      { return c.remoteAddr }
func (c *eventLoopConn) Local() string       { return c.localAddr }

// Received gives bytes from the client to the session.
func (c *eventLoopConn) Received(b []byte) {
	c.session.svc.stats.InputBytes.Add(int64(len(b)))
	c.session.feed(b)
}

// Drained makes the loop flush the session, because the socket has accepted some buffered bytes.
func (c *eventLoopConn) Drained() { c.session.loop.markDirty(c.session) }

// Ended tells the session that the client sends nothing more. Without an error, the client may
// still read replies.
func (c *eventLoopConn) Ended(err error) { c.session.onInputClosed(err) }
