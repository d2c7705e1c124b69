package etcd

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/peer"

	"github.com/redoubt-db/redoubt/etcd/internal/gateway"
	"github.com/redoubt-db/redoubt/members"
)

// This file accepts connections, and hands each to the server of its protocol.

const (
	greetingMax   = 10 * time.Second       // for the handshake of TLS and the first bytes, and for the header of an HTTP request
	idleMax       = 10 * time.Minute       // between two HTTP requests of a connection
	closeMax      = 300 * time.Millisecond // for calls to finish when the node ends
	acceptPause   = 100 * time.Millisecond // after an error of accept, such as too many open files
	pingsEvery    = time.Second            // clients that ping more often are disconnected; gRPC's default of five minutes would hit etcdctl
	headerMax     = 64 << 10               // bytes of the header of a call
	overheadBytes = 512 << 10              // a request is read if it is so much too large, and then gets etcd's own error
	streamsMax    = 100_000                // calls and streams of one connection at a time; further ones wait in the client
	windowBytes   = 1 << 20                // of flow control. A fixed window saves the pings by which gRPC would measure the link
	workers       = 256                    // goroutines that are kept for calls, since a new one has to grow its stack first
)

type port struct {
	s         *Service
	listeners []net.Listener
	open      atomic.Int64 // connections

	grpc           *grpc.Server
	grpcInHTTP     *grpc.Server // see sharedHandler
	http           *http.Server
	toGRPC, toHTTP *handover
}

func listen(s *Service) (*port, error) {
	p := &port{s: s}
	_, err := members.ListenAt(s.o.Conf.View(), s.o.Conf.Int("etcd-port"), func(l net.Listener, _ string) { p.listeners = append(p.listeners, l) })
	if err == nil && len(p.listeners) == 0 {
		err = errors.New("no address of bind is available")
	}
	if err != nil {
		p.closeListeners()
		return nil, fmt.Errorf("Could not create the listening socket of etcd-port: %w", err)
	}
	return p, nil
}

func (p *port) serve() {
	s := p.s
	p.grpcInHTTP = s.newGRPC(grpc.StatsHandler(readAhead{}))
	p.grpc = s.newGRPC(
		grpc.MaxHeaderListSize(headerMax), grpc.MaxConcurrentStreams(streamsMax),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: pingsEvery, PermitWithoutStream: true}),
		grpc.ConnectionTimeout(greetingMax), grpc.NumStreamWorkers(workers),
		grpc.StaticStreamWindowSize(windowBytes), grpc.StaticConnWindowSize(16*windowBytes),
	)
	json := gateway.New(gateway.Options{Call: s.call, Stream: s.stream, Health: s.health, Version: version, RequestMax: 2 * (s.requestMax + overheadBytes)})
	s.register(json)
	p.http = &http.Server{
		Handler:   &sharedHandler{p.grpcInHTTP, json, int64(s.requestMax + overheadBytes + windowBytes)},
		Protocols: new(http.Protocols), HTTP2: &http.HTTP2Config{MaxConcurrentStreams: streamsMax},
		ConnContext: withRemote, ReadHeaderTimeout: greetingMax, IdleTimeout: idleMax, MaxHeaderBytes: headerMax,
		ErrorLog: slog.NewLogLogger(s.o.Log.Handler(), slog.LevelDebug),
	}
	p.http.Protocols.SetHTTP1(true)
	p.http.Protocols.SetUnencryptedHTTP2(true) // greet does the TLS
	p.toGRPC, p.toHTTP = newHandover(p.listeners[0].Addr()), newHandover(p.listeners[0].Addr())
	go p.grpc.Serve(p.toGRPC) // a handover fails only when it is closed
	go p.http.Serve(p.toHTTP)
	for _, l := range p.listeners {
		s.ended.Go(func() { p.accept(l) })
	}
}

func (s *Service) newGRPC(options ...grpc.ServerOption) *grpc.Server {
	server := grpc.NewServer(append(options,
		grpc.UnaryInterceptor(s.call), grpc.StreamInterceptor(s.stream), grpc.MaxRecvMsgSize(s.requestMax+overheadBytes),
		grpc.UnknownServiceHandler(func(any, grpc.ServerStream) error { return errUnknownCall }),
	)...)
	s.register(server)
	grpc_health_v1.RegisterHealthServer(server, health.NewServer())
	return server
}

func (p *port) accept(l net.Listener) {
	for full := false; ; {
		c, err := l.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil:
			time.Sleep(acceptPause)
		case p.open.Load()+p.s.o.Others() >= p.s.o.Conf.Int("maxclients"):
			if c.Close(); !full {
				p.s.o.Log.Warn("etcd-port closes new connections, since the node has as many as maxclients allows")
			}
			full = true
		default:
			full = false
			p.open.Add(1)
			go p.greet(c)
		}
	}
}

// greet finds out the protocol of a connection. gRPC is HTTP/2, which begins with PRI. A client
// that also offers HTTP/1.1 may send JSON as well, so the HTTP server gets its connection.
func (p *port) greet(plain net.Conn) {
	ip := plain.RemoteAddr().(*net.TCPAddr).IP
	c := &conn{Conn: plain, from: &remote{plain.RemoteAddr(), ip.String(), ip.IsLoopback()}, first: make([]byte, 3)}
	c.closed = sync.OnceFunc(func() { p.open.Add(-1) })
	offersHTTP1 := false
	if p.s.o.TLS != nil {
		config := p.s.o.TLS().Clone()
		config.NextProtos = []string{"h2", "http/1.1"}
		config.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			offersHTTP1 = slices.Contains(hello.SupportedProtos, "http/1.1")
			return nil, nil
		}
		c.Conn = tls.Server(plain, config)
	}
	c.SetDeadline(time.Now().Add(greetingMax))
	if _, err := io.ReadFull(c.Conn, c.first); err != nil {
		p.s.o.Log.Debug("a connection to etcd-port has ended before its first request", "from", c.from, "err", err)
		c.Close()
		return
	}
	c.SetDeadline(time.Time{})
	if string(c.first) == "PRI" && !offersHTTP1 {
		p.toGRPC.give(c)
	} else {
		p.toHTTP.give(c)
	}
}

func (p *port) closeListeners() {
	for _, l := range p.listeners {
		l.Close()
	}
}

func (p *port) close() {
	p.closeListeners()
	ctx, cancel := context.WithTimeout(context.Background(), closeMax)
	defer cancel()
	context.AfterFunc(ctx, p.grpc.Stop)
	drained := make(chan struct{})
	go func() { // it may outlast Close by greetingMax, since gRPC waits for clients that have not finished their greeting
		p.grpc.GracefulStop()
		close(drained)
	}()
	if p.http.Shutdown(ctx) != nil {
		p.http.Close()
	}
	p.grpcInHTTP.Stop()
	select {
	case <-drained:
	case <-ctx.Done():
	}
}

// remote is the address of a client, with what each of its calls needs to know of it.
type remote struct {
	net.Addr
	host  string
	local bool
}

type remoteKey struct{}

// withRemote notes the client's address for the requests of an HTTP connection.
func withRemote(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, remoteKey{}, c.RemoteAddr())
}

func remoteOf(ctx context.Context) *remote {
	if from, ok := ctx.Value(remoteKey{}).(*remote); ok {
		return from
	}
	p, _ := peer.FromContext(ctx)
	return p.Addr.(*remote)
}

// conn is a connection whose first bytes were read already.
type conn struct {
	net.Conn
	from   *remote
	first  []byte
	closed func()
}

func (c *conn) RemoteAddr() net.Addr { return c.from }

func (c *conn) Read(b []byte) (int, error) {
	if len(c.first) == 0 {
		return c.Conn.Read(b)
	}
	n := copy(b, c.first)
	c.first = c.first[n:]
	return n, nil
}

func (c *conn) Close() error {
	c.closed()
	return c.Conn.Close()
}

// handover is a listener that gets its connections from greet.
type handover struct {
	addr  net.Addr
	conns chan net.Conn
	done  chan struct{}
	once  sync.Once
}

func newHandover(addr net.Addr) *handover {
	return &handover{addr: addr, conns: make(chan net.Conn), done: make(chan struct{})}
}

func (h *handover) give(c net.Conn) {
	select {
	case h.conns <- c:
	case <-h.done:
		c.Close()
	}
}

func (h *handover) Accept() (net.Conn, error) {
	select {
	case c := <-h.conns:
		return c, nil
	case <-h.done:
		return nil, net.ErrClosed
	}
}

func (h *handover) Addr() net.Addr { return h.addr }

func (h *handover) Close() error {
	h.once.Do(func() { close(h.done) })
	return nil
}
