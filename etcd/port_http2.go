package etcd

import (
	"context"
	"io"
	"net/http"
	"strings"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/stats"
)

// This file serves gRPC through the HTTP server. A proxy offers both HTTP/2 and HTTP/1.1 in its TLS
// handshake, and then sends gRPC and JSON on the same connection. gRPC's own transport cannot share
// a connection, but is faster, so it keeps the clients that offer only HTTP/2.

// sharedHandler passes each request to gRPC or to the JSON gateway.
type sharedHandler struct {
	grpc      *grpc.Server // needs the option readAhead; it must not be stopped gracefully, which panics
	json      http.Handler
	unreadMax int64 // bytes per call that were received but not yet consumed by its handler
}

func (h *sharedHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.ProtoMajor != 2 || !strings.HasPrefix(r.Header.Get("Content-Type"), "application/grpc") || r.Header.Get("Origin") != "" {
		h.json.ServeHTTP(w, r) // it rejects requests from web pages
		return
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	body := &boundedBody{ReadCloser: r.Body, ctx: ctx, cancel: cancel, max: h.unreadMax, consumed: make(chan struct{}, 1)}
	r = r.WithContext(context.WithValue(ctx, bodyKey{}, body))
	r.Body = body
	h.grpc.ServeHTTP(w, r)
}

// boundedBody restores flow control. Inside the HTTP server, gRPC reads a request's body as fast as
// it arrives, and would buffer without limit for a handler that is slower than its client.
type boundedBody struct {
	io.ReadCloser
	ctx      context.Context
	cancel   context.CancelFunc
	max      int64
	unread   atomic.Int64
	consumed chan struct{}
}

type bodyKey struct{}

func (b *boundedBody) Read(p []byte) (int, error) {
	for b.unread.Load() >= b.max {
		select {
		case <-b.consumed:
		case <-b.ctx.Done():
			return 0, b.ctx.Err()
		}
	}
	n, err := b.ReadCloser.Read(p)
	b.unread.Add(int64(n))
	return n, err
}

func (b *boundedBody) Close() error {
	b.cancel()
	return b.ReadCloser.Close()
}

// readAhead is a stats.Handler that reports to a call's boundedBody how much the handler has
// consumed.
type readAhead struct{}

func (readAhead) HandleRPC(ctx context.Context, s stats.RPCStats) {
	message, isMessage := s.(*stats.InPayload)
	if body, ok := ctx.Value(bodyKey{}).(*boundedBody); ok && isMessage {
		body.unread.Add(-int64(message.WireLength))
		select {
		case body.consumed <- struct{}{}:
		default:
		}
	}
}

func (readAhead) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context   { return ctx }
func (readAhead) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }
func (readAhead) HandleConn(context.Context, stats.ConnStats)                       {}
