package server

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/pprof"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/redoubt-db/redoubt/internal/proxyheader"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/server/internal/console"
	"github.com/redoubt-db/redoubt/server/internal/httpconns"
	"github.com/redoubt-db/redoubt/server/internal/optionaltls"
)

// Limits of the port for probes and metrics.
const (
	probeHeaderTimeout = 5 * time.Second
	probeWriteTimeout  = 30 * time.Second
	probeQuorumTimeout = time.Second // for the quorum to confirm the read of a probe
	scrapesMax         = 4           // requests for /metrics at a time
	probeConnsMax      = 64          // connections to the port; leaves file descriptors for the log
	probeIdleTimeout   = time.Minute // how long a connection may have no request
)

// monitoringServer is the HTTP server of a node: /livez, /readyz, /metrics, /debug/pprof/ and the
// web console. It starts before the store is loaded, so that a monitor can distinguish a node that
// hangs from one that is loading or waiting for other members.
type monitoringServer struct {
	httpServer      *http.Server
	listeners       []net.Listener
	metricsRegistry *prometheus.Registry
	isClosing       atomic.Bool // see serveOnlyProbes
}

// startProbes listens on metrics-port at the addresses of bind. It returns nil if metrics-port is
// 0.
func startProbes(srv *Server) (*monitoringServer, error) {
	port := srv.conf.Int("metrics-port")
	if port == 0 {
		return nil, nil
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	mux := http.NewServeMux()
	mux.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "ok\n") })
	mux.HandleFunc("GET /readyz", srv.readiness.serveReadyz)
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{MaxRequestsInFlight: scrapesMax}))
	for path, profile := range map[string]http.HandlerFunc{
		"": pprof.Index, "profile": pprof.Profile, "trace": pprof.Trace, "symbol": pprof.Symbol,
	} {
		mux.HandleFunc("GET /debug/pprof/"+path, srv.debugOnly(profile))
	}
	mux.Handle(console.Path, optionaltls.Handler(srv.console))
	conns := httpconns.NewLimit(probeConnsMax)
	p := &monitoringServer{metricsRegistry: registry, httpServer: &http.Server{
		ReadHeaderTimeout: probeHeaderTimeout, WriteTimeout: probeWriteTimeout, IdleTimeout: probeIdleTimeout,
		ErrorLog: slog.NewLogLogger(srv.log.Handler(), slog.LevelDebug), ConnState: conns.OnState, ConnContext: optionaltls.ConnContext,
	}}
	p.httpServer.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if p.isClosing.Load() && r.URL.Path != "/livez" {
			http.Error(w, "stopping", http.StatusServiceUnavailable)
			return
		}
		mux.ServeHTTP(w, r)
	})
	_, err := members.ListenAt(srv.host.Network, srv.conf.View(), port, func(l net.Listener, _ string) {
		l = proxyheader.Listener(l)
		scheme := "http://"
		if srv.conf.Int("tls-port") != 0 {
			l = optionaltls.Listener(l, srv.certificates.active.Config)
			if srv.conf.Int("port") == 0 {
				scheme = "https://"
			}
		}
		p.listeners = append(p.listeners, l)
		srv.log.Info("The web console is served", "address", scheme+l.Addr().String()+console.Path)
	})
	if err != nil {
		p.stop()
		return nil, fmt.Errorf("Could not create the metrics port's listening socket: %w", err)
	}
	for _, l := range p.listeners {
		go p.serve(l, srv.log)
	}
	return p, nil
}

// registerMetrics adds the metrics of the node to /metrics. The node must be open.
func (s *monitoringServer) registerMetrics(srv *Server) error {
	if s == nil {
		return nil
	}
	return s.metricsRegistry.Register(metricsCollector{srv})
}

// debugOnly restricts Go's profiles to the clients that enable-debug-command allows to run DEBUG.
// pprof's page with the command line is not served at all, since that may contain a password.
func (srv *Server) debugOnly(handler http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		from, err := netip.ParseAddrPort(r.RemoteAddr)
		if !srv.conf.Allows("enable-debug-command", err == nil && from.Addr().Unmap().IsLoopback()) {
			http.Error(w, "see enable-debug-command", http.StatusForbidden)
			return
		}
		handler(w, r)
	}
}

// serve answers requests until the listener is closed.
func (s *monitoringServer) serve(l net.Listener, log *slog.Logger) {
	if err := s.httpServer.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		log.Warn("the metrics port has stopped serving", "err", err)
	}
}

// serveOnlyProbes keeps further requests away from the parts of the node, which are about to close.
// The port stays open, because a balancer that gets no answer cuts off the clients' last replies.
func (s *monitoringServer) serveOnlyProbes() {
	if s != nil {
		s.isClosing.Store(true)
	}
}

// stop closes the listeners and all connections. It does not wait for requests under way, since a
// probe can ask again.
func (s *monitoringServer) stop() {
	if s == nil {
		return
	}
	s.httpServer.Close()
	for _, l := range s.listeners {
		l.Close()
	}
}

// newReadiness may be called before the parts of the node exist.
func (srv *Server) newReadiness() *readiness {
	return &readiness{
		state:          &srv.state,
		mono:           srv.clock.Mono,
		isStopping:     srv.stopping.Load,
		isImporting:    func() bool { return srv.importer.Importing() },
		hasLeader:      func() bool { return srv.replica.Leader().Known },
		readIndex:      func(done func(error)) { srv.replica.ReadIndex(done) },
		groupHasLeader: func() bool { return srv.group.Lifecycle.GroupHasLeader() },
		isClaimed:      func() bool { return srv.writer.GrowthGuard.ForeignAlarmRaised.Load() },
		writeProblem:   srv.waitingReason,
		shardProblem:   func(mustBeShard bool) string { return srv.shards.NotReadyReason(mustBeShard) },
		joinProblem:    func() string { return srv.group.Lifecycle.JoinProblem() },
	}
}
