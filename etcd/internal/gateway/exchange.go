package gateway

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

// statuses maps gRPC codes to HTTP status codes. All others map to 500.
var statuses = map[codes.Code]int{
	codes.InvalidArgument: http.StatusBadRequest, codes.OutOfRange: http.StatusBadRequest, codes.FailedPrecondition: http.StatusBadRequest,
	codes.Unauthenticated: http.StatusUnauthorized, codes.PermissionDenied: http.StatusForbidden, codes.NotFound: http.StatusNotFound,
	codes.ResourceExhausted: http.StatusTooManyRequests, codes.Unimplemented: http.StatusNotImplemented,
	codes.Unavailable: http.StatusServiceUnavailable,
}

// httpGRPCStream presents an HTTP request and its response as a gRPC stream. The body contains one
// or more requests, and each reply of a stream is one line.
type httpGRPCStream struct {
	ctx             context.Context
	w               http.ResponseWriter
	r               *http.Request
	requestBytesMax int64 // bytes of one request
	streaming       bool
	isFullDuplex    bool // the client may send while it receives
	replied         bool

	readMu         sync.Mutex // held by RecvMsg, which a stream calls on a goroutine of its own
	body           io.LimitedReader
	requestDecoder *json.Decoder // nil when the handler has returned, since the body must not be read then
	receivedAny    bool
}

func newExchange(ctx context.Context, w http.ResponseWriter, r *http.Request, limit int) *httpGRPCStream {
	x := &httpGRPCStream{ctx: ctx, w: w, r: r, requestBytesMax: int64(limit), body: io.LimitedReader{R: r.Body}}
	x.requestDecoder = json.NewDecoder(&x.body)
	return x
}

// beginStream reads a body of known length at once, so that the connection can be reused. Any other
// body is read while replies are sent.
func (h *httpGRPCStream) beginStream() error {
	h.streaming, h.isFullDuplex = true, h.r.ContentLength < 0 || h.r.ContentLength > h.requestBytesMax
	if h.isFullDuplex {
		if h.r.ProtoMajor == 1 { // in HTTP/2 other requests share the connection
			h.w.Header().Set("Connection", "close")
		}
		return http.NewResponseController(h.w).EnableFullDuplex()
	}
	all, err := io.ReadAll(h.r.Body)
	h.body.R = bytes.NewReader(all)
	return err
}

// endStream interrupts a RecvMsg that is still waiting for the client.
func (h *httpGRPCStream) endStream() {
	if h.isFullDuplex {
		_ = http.NewResponseController(h.w).SetReadDeadline(time.Now()) // it fails only if the connection is closed
	}
	h.readMu.Lock()
	defer h.readMu.Unlock()
	h.requestDecoder = nil
}

func (h *httpGRPCStream) Context() context.Context   { return h.ctx }
func (*httpGRPCStream) SetHeader(metadata.MD) error  { return nil }
func (*httpGRPCStream) SendHeader(metadata.MD) error { return nil }
func (*httpGRPCStream) SetTrailer(metadata.MD)       {}

// RecvMsg reads the next request. An empty body is one request without fields.
func (h *httpGRPCStream) RecvMsg(request any) error {
	h.readMu.Lock()
	defer h.readMu.Unlock()
	if h.requestDecoder == nil {
		return io.EOF
	}
	var text json.RawMessage
	first := !h.receivedAny
	h.receivedAny, h.body.N = true, h.requestBytesMax
	err := h.requestDecoder.Decode(&text)
	switch {
	case err == nil:
		err = decode(text, request.(proto.Message))
	case h.body.N == 0:
		return rpctypes.ErrGRPCRequestTooLarge
	case err == io.EOF && first:
		return nil
	case err == io.EOF:
		return err
	}
	if err != nil {
		return status.Error(codes.InvalidArgument, err.Error())
	}
	return nil
}

func (h *httpGRPCStream) SendMsg(reply any) error {
	text, err := encode(reply)
	if err != nil {
		return err
	}
	return h.sendLine(http.StatusOK, map[string]any{"result": text})
}

// sendLine sends a line of a stream as one chunk, because some clients parse chunk by chunk.
func (h *httpGRPCStream) sendLine(code int, body any) error {
	if !h.replied {
		h.replied = true
		writeJSON(h.w, code, body)
	} else if err := json.NewEncoder(h.w).Encode(body); err != nil {
		return err
	}
	return http.NewResponseController(h.w).Flush()
}

// fail sends an error, with the fields of both older and newer releases of etcd.
func (h *httpGRPCStream) fail(err error) {
	s := status.Convert(err)
	code := cmp.Or(statuses[s.Code()], http.StatusInternalServerError)
	if !h.streaming {
		writeJSON(h.w, code, map[string]any{"error": s.Message(), "message": s.Message(), "code": s.Code()})
		return
	}
	fields := map[string]any{
		"message": s.Message(), "code": s.Code(), "grpc_code": s.Code(), "http_code": code, "http_status": http.StatusText(code),
	}
	_ = h.sendLine(code, map[string]any{"error": fields}) // fails only if the client has disconnected
}

// decode ignores unknown fields, as etcd does. Patroni sends some.
func decode(text []byte, request proto.Message) error {
	return protojson.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(text, request)
}

func encode(reply any) (json.RawMessage, error) {
	return protojson.MarshalOptions{UseProtoNames: true}.Marshal(reply.(proto.Message))
}
