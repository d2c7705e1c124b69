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

// grpcOrJSONHandler passes each request to gRPC or to the JSON gateway.
type grpcOrJSONHandler struct {
	grpcServer     *grpc.Server // needs the option bodyConsumptionReporter; it must not be stopped gracefully, which panics
	jsonGateway    http.Handler
	unreadBytesMax int64 // bytes per call that were received but not yet consumed by its handler
}

func (h *grpcOrJSONHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.ProtoMajor != 2 || !strings.HasPrefix(r.Header.Get("Content-Type"), "application/grpc") || r.Header.Get("Origin") != "" {
		h.jsonGateway.ServeHTTP(w, r) // it rejects requests from web pages
		return
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	body := &boundedBody{ReadCloser: r.Body, ctx: ctx, cancel: cancel, unreadBytesMax: h.unreadBytesMax,
		consumedSignal: make(chan struct{}, 1)}
	r = r.WithContext(context.WithValue(ctx, bodyCtxKey{}, body))
	r.Body = body
	h.grpcServer.ServeHTTP(w, r)
}

// boundedBody restores flow control. Inside the HTTP server, gRPC reads a request's body as fast as
// it arrives, and would buffer without limit for a handler that is slower than its client.
type boundedBody struct {
	io.ReadCloser
	ctx            context.Context
	cancel         context.CancelFunc
	unreadBytesMax int64
	unreadBytes    atomic.Int64
	consumedSignal chan struct{}
}

type bodyCtxKey struct{}

func (b *boundedBody) Read(p []byte) (int, error) {
	for b.unreadBytes.Load() >= b.unreadBytesMax {
		select {
		case <-b.consumedSignal:
		case <-b.ctx.Done():
			return 0, b.ctx.Err()
		}
	}
	n, err := b.ReadCloser.Read(p)
	b.unreadBytes.Add(int64(n))
	return n, err
}

func (b *boundedBody) Close() error {
	b.cancel()
	return b.ReadCloser.Close()
}

// bodyConsumptionReporter is a stats handler that reports to a call's boundedBody how much the
// handler has consumed.
type bodyConsumptionReporter struct{}

func (bodyConsumptionReporter) HandleRPC(ctx context.Context, s stats.RPCStats) {
	message, isMessage := s.(*stats.InPayload)
	if body, ok := ctx.Value(bodyCtxKey{}).(*boundedBody); ok && isMessage {
		body.unreadBytes.Add(-int64(message.WireLength))
		select {
		case body.consumedSignal <- struct{}{}:
		default:
		}
	}
}

func (bodyConsumptionReporter) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context {
	return ctx
}
func (bodyConsumptionReporter) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context {
	return ctx
}
func (bodyConsumptionReporter) HandleConn(context.Context, stats.ConnStats) {}
