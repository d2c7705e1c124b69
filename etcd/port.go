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

	"github.com/redoubt-db/redoubt/conf/tlsconf"
	"github.com/redoubt-db/redoubt/etcd/internal/gateway"
	"github.com/redoubt-db/redoubt/internal/diagnostics"
	"github.com/redoubt-db/redoubt/internal/proxyheader"
	"github.com/redoubt-db/redoubt/members"
)

// This file accepts connections, and hands each to the server of its protocol.

const (
	handshakeTimeout = 10 * time.Second       // for the TLS handshake and the first bytes, and for the header of an HTTP request
	idleTimeout      = 10 * time.Minute       // between two HTTP requests of a connection
	shutdownTimeout  = time.Second            // for calls to finish at shutdown
	acceptPause      = 100 * time.Millisecond // after an accept error, such as too many open files
	// clients that ping more often are disconnected; gRPC's default of five minutes would hit
	// etcdctl
	pingIntervalMin = time.Second
	headerMax       = 64 << 10  // bytes in the header of a call
	overheadBytes   = 512 << 10 // a request that exceeds the limit by at most this much is read, and gets etcd's own error
	streamsMax      = 100_000   // concurrent calls and streams per connection; further ones wait in the client
	windowBytes     = 1 << 20   // flow control window. A fixed size avoids the pings with which gRPC would measure the link
	workers         = 256       // goroutines that are reused for calls, because a new one must first grow its stack
)

type portServer struct {
	svc       *Service
	listeners []net.Listener
	openConns atomic.Int64

	grpcServer                 *grpc.Server
	grpcInHTTP                 *grpc.Server // see grpcOrJSONHandler
	httpServer                 *http.Server
	grpcListener, httpListener *connListener
}

func listen(s *Service) (*portServer, error) {
	p := &portServer{svc: s}
	_, err := members.ListenAt(s.o.Group.Network, s.o.Conf.View(), s.o.Conf.Int("etcd-port"), func(l net.Listener, _ string) {
		p.listeners = append(p.listeners, proxyheader.Listener(l))
	})
	if err == nil && len(p.listeners) == 0 {
		err = errors.New("no address of bind is available")
	}
	if err != nil {
		p.closeListeners()
		return nil, fmt.Errorf("Could not create the listening socket of etcd-port: %w", err)
	}
	return p, nil
}

func (p *portServer) serve() {
	s := p.svc
	p.grpcInHTTP = s.newGRPC(grpc.StatsHandler(bodyConsumptionReporter{}))
	p.grpcServer = s.newGRPC(
		grpc.MaxHeaderListSize(headerMax), grpc.MaxConcurrentStreams(streamsMax),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: pingIntervalMin, PermitWithoutStream: true}),
		grpc.ConnectionTimeout(handshakeTimeout), grpc.NumStreamWorkers(workers),
		grpc.StaticStreamWindowSize(windowBytes), grpc.StaticConnWindowSize(16*windowBytes),
	)
	json := gateway.New(gateway.Options{UnaryInterceptor: s.interceptUnary, StreamInterceptor: s.interceptStream, CheckHealth: s.health,
		Version:         version,
		RequestBytesMax: 2 * (s.requestBytesMax + overheadBytes)})
	s.register(json)
	p.httpServer = &http.Server{
		Handler:   &grpcOrJSONHandler{p.grpcInHTTP, json, int64(s.requestBytesMax + overheadBytes + windowBytes)},
		Protocols: new(http.Protocols), HTTP2: &http.HTTP2Config{MaxConcurrentStreams: streamsMax},
		ConnContext: withRemote, ReadHeaderTimeout: handshakeTimeout, IdleTimeout: idleTimeout, MaxHeaderBytes: headerMax,
		ErrorLog: slog.NewLogLogger(s.o.Log.Handler(), slog.LevelDebug),
	}
	p.httpServer.Protocols.SetHTTP1(true)
	p.httpServer.Protocols.SetUnencryptedHTTP2(true) // dispatch handles TLS
	p.grpcListener, p.httpListener = newConnListener(p.listeners[0].Addr()), newConnListener(p.listeners[0].Addr())
	go p.grpcServer.Serve(p.grpcListener) // a connListener fails only when it is closed
	go p.httpServer.Serve(p.httpListener)
	for _, l := range p.listeners {
		s.wg.Go(func() { p.accept(l) })
	}
}

func (s *Service) newGRPC(options ...grpc.ServerOption) *grpc.Server {
	server := grpc.NewServer(append(options,
		grpc.UnaryInterceptor(s.interceptUnary), grpc.StreamInterceptor(s.interceptStream),
		grpc.MaxRecvMsgSize(s.requestBytesMax+overheadBytes),
		grpc.UnknownServiceHandler(func(any, grpc.ServerStream) error { return errUnknownCall }),
	)...)
	s.register(server)
	grpc_health_v1.RegisterHealthServer(server, health.NewServer())
	return server
}

func (p *portServer) accept(l net.Listener) {
	for full := false; ; {
		c, err := l.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil:
			time.Sleep(acceptPause)
		case p.openConns.Load()+p.svc.o.RedisClientCount() >= p.svc.o.Conf.Int("maxclients"):
			if c.Close(); !full {
				p.svc.o.Log.Warn("etcd-port closes new connections, since the node has as many as maxclients allows")
			}
			full = true
			p.svc.o.Failures.Count(diagnostics.TooManyClients)
		default:
			full = false
			p.openConns.Add(1)
			go p.dispatch(c)
		}
	}
}

// dispatch detects the protocol of a connection and passes it to the matching server. gRPC uses
// HTTP/2, which begins with PRI. A client that also offers HTTP/1.1 may send JSON too, so its
// connection goes to the HTTP server.
func (p *portServer) dispatch(plain net.Conn) {
	ip := plain.RemoteAddr().(*net.TCPAddr).IP
	from := &clientAddr{Addr: plain.RemoteAddr(), host: ip.String(), isLocal: ip.IsLoopback()}
	c := &peekedConn{Conn: plain, clientAddr: from, peekedBytes: make([]byte, 3)}
	c.onClose = sync.OnceFunc(func() { p.openConns.Add(-1) })
	offersHTTP1 := false
	if p.svc.o.TLS != nil {
		shared := p.svc.o.TLS()
		config := shared.Clone()
		config.WrapSession, config.UnwrapSession = shared.EncryptTicket, shared.DecryptTicket // or each clone has its own ticket keys
		config.NextProtos = []string{"h2", "http/1.1"}
		config.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			offersHTTP1 = slices.Contains(hello.SupportedProtos, "http/1.1")
			return nil, nil
		}
		c.Conn = tls.Server(plain, config)
	}
	c.SetDeadline(time.Now().Add(handshakeTimeout))
	if _, err := io.ReadFull(c.Conn, c.peekedBytes); err != nil {
		p.svc.o.Log.Debug("a connection to etcd-port has ended before its first request", "from", c.clientAddr, "err", err)
		c.Close()
		return
	}
	c.SetDeadline(time.Time{})
	from.certificateNames = tlsconf.UserNames(p.svc.o.Conf.View(), tlsconf.StateOf(c.Conn))
	if string(c.peekedBytes) == "PRI" && !offersHTTP1 {
		p.grpcListener.enqueue(c)
	} else {
		p.httpListener.enqueue(c)
	}
}

func (p *portServer) closeListeners() {
	for _, l := range p.listeners {
		l.Close()
	}
}

func (p *portServer) close() {
	p.closeListeners()
	ctx, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
	defer cancel()
	context.AfterFunc(ctx, p.grpcServer.Stop)
	drained := make(chan struct{})
	go func() { // may outlive Close by handshakeTimeout, because gRPC waits for clients that are still in their handshake
		p.grpcServer.GracefulStop()
		close(drained)
	}()
	if p.httpServer.Shutdown(ctx) != nil {
		p.httpServer.Close()
	}
	p.grpcInHTTP.Stop()
	select {
	case <-drained:
	case <-ctx.Done():
	}
}

// clientAddr is the address of a client, with the derived values that every call needs.
type clientAddr struct {
	net.Addr
	host    string
	isLocal bool

	certificateNames []string    // the users that its certificate offers
	hasAwaitedUsers  atomic.Bool // see certificateAccount

	confirmedTokens sync.Map // of this connection, with "" for calls without one: see confirmLogin
}

type clientAddrCtxKey struct{}

// withRemote stores the client's address in the context of an HTTP connection.
func withRemote(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, clientAddrCtxKey{}, c.RemoteAddr())
}

func remoteOf(ctx context.Context) *clientAddr {
	if from, ok := ctx.Value(clientAddrCtxKey{}).(*clientAddr); ok {
		return from
	}
	p, _ := peer.FromContext(ctx)
	return p.Addr.(*clientAddr)
}

// peekedConn is a connection whose first bytes were read already.
type peekedConn struct {
	net.Conn
	clientAddr  *clientAddr
	peekedBytes []byte
	onClose     func()
}

func (c *peekedConn) RemoteAddr() net.Addr { return c.clientAddr }

func (c *peekedConn) Read(b []byte) (int, error) {
	if len(c.peekedBytes) == 0 {
		return c.Conn.Read(b)
	}
	n := copy(b, c.peekedBytes)
	c.peekedBytes = c.peekedBytes[n:]
	return n, nil
}

func (c *peekedConn) Close() error {
	c.onClose()
	return c.Conn.Close()
}

// connListener is a net.Listener that receives its connections from dispatch.
type connListener struct {
	addr  net.Addr
	conns chan net.Conn
	done  chan struct{}
	once  sync.Once
}

func newConnListener(addr net.Addr) *connListener {
	return &connListener{addr: addr, conns: make(chan net.Conn), done: make(chan struct{})}
}

func (l *connListener) enqueue(c net.Conn) {
	select {
	case l.conns <- c:
	case <-l.done:
		c.Close()
	}
}

func (l *connListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

func (l *connListener) Addr() net.Addr { return l.addr }

func (l *connListener) Close() error {
	l.once.Do(func() { close(l.done) })
	return nil
}
