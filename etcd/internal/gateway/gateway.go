// Package gateway serves etcd's gRPC services as JSON over HTTP, at etcd's paths. It calls the same
// handlers, and starts no goroutine.
//
// grpc-gateway would need a gRPC connection to this process for watches and keep-alives, since its
// in-process handlers refuse streams. Its errors also lack the fields that clients of older etcd
// releases read.
package gateway

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/genproto/googleapis/api/annotations"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// Options holds what a Gateway needs in addition to the services.
type Options struct {
	UnaryInterceptor  grpc.UnaryServerInterceptor
	StreamInterceptor grpc.StreamServerInterceptor
	CheckHealth       func(ctx context.Context, serializable bool, excludedAlarms []string) error
	Version           string
	RequestBytesMax   int // bytes of one request as JSON
}

// Gateway is an HTTP handler with which gRPC services are registered.
type Gateway struct {
	o   Options
	mux *http.ServeMux
}

// New returns a Gateway without services.
func New(o Options) *Gateway {
	g := &Gateway{o, http.NewServeMux()}
	g.mux.HandleFunc("GET /version", func(w http.ResponseWriter, _ *http.Request) {
		writeJSON(w, http.StatusOK, map[string]string{"etcdserver": o.Version, "etcdcluster": o.Version})
	})
	g.mux.HandleFunc("GET /health", func(w http.ResponseWriter, r *http.Request) {
		query := r.URL.Query()
		if err := o.CheckHealth(r.Context(), query.Get("serializable") == "true", query["exclude"]); err != nil {
			writeJSON(w, http.StatusServiceUnavailable, map[string]string{"health": "false", "reason": status.Convert(err).Message()})
			return
		}
		writeJSON(w, http.StatusOK, map[string]string{"health": "true", "reason": ""})
	})
	g.mux.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "ok\n") })
	g.mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, r *http.Request) {
		if err := o.CheckHealth(r.Context(), false, []string{"NOSPACE"}); err != nil {
			http.Error(w, status.Convert(err).Message(), http.StatusServiceUnavailable)
			return
		}
		io.WriteString(w, "ok\n")
	})
	return g
}

// RegisterService serves each call of a service at the paths that its definition names.
func (g *Gateway) RegisterService(desc *grpc.ServiceDesc, service any) {
	for _, m := range desc.Methods {
		g.route(desc, m.MethodName, func(x *httpGRPCStream) error {
			reply, err := m.Handler(service, x.ctx, x.RecvMsg, g.o.UnaryInterceptor)
			if err != nil {
				return err
			}
			text, err := encode(reply)
			if err == nil {
				writeJSON(x.w, http.StatusOK, text)
			}
			return err
		})
	}
	for _, m := range desc.Streams {
		info := &grpc.StreamServerInfo{FullMethod: "/" + desc.ServiceName + "/" + m.StreamName}
		g.route(desc, m.StreamName, func(x *httpGRPCStream) error {
			if err := x.beginStream(); err != nil {
				return err
			}
			defer x.endStream()
			return g.o.StreamInterceptor(service, x, info, m.Handler)
		})
	}
}

func (g *Gateway) route(desc *grpc.ServiceDesc, method string, serve func(*httpGRPCStream) error) {
	handle := func(w http.ResponseWriter, r *http.Request) {
		md := metadata.Pairs(rpctypes.TokenFieldNameGRPC, r.Header.Get("Authorization"), rpctypes.MetadataRequireLeaderKey,
			r.Header.Get("Grpc-Metadata-Hasleader"))
		x := newExchange(metadata.NewIncomingContext(r.Context(), md), w, r, g.o.RequestBytesMax)
		if err := serve(x); err != nil {
			x.fail(err)
		}
	}
	for _, path := range pathsOf(desc, method) {
		g.mux.HandleFunc("POST /v3/"+path, handle)
		g.mux.HandleFunc("POST /v3beta/"+path, handle)
	}
}

// URLPathSegment is the Metadata of a service whose definition is not in the global registry. Its
// calls are served at /v3/FOLDER/METHOD, with the method in lower case.
type URLPathSegment string

// pathsOf returns the paths of a call, without the leading /v3/.
func pathsOf(desc *grpc.ServiceDesc, method string) (paths []string) {
	if folder, ok := desc.Metadata.(URLPathSegment); ok {
		return []string{string(folder) + "/" + strings.ToLower(method)}
	}
	d, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(desc.ServiceName + "." + method))
	if err != nil {
		panic("gateway: " + err.Error())
	}
	rule := proto.GetExtension(d.Options(), annotations.E_Http).(*annotations.HttpRule)
	for _, rule := range append([]*annotations.HttpRule{rule}, rule.GetAdditionalBindings()...) {
		if path, ok := strings.CutPrefix(rule.GetPost(), "/v3/"); ok {
			paths = append(paths, path)
		}
	}
	return paths
}

// ServeHTTP rejects requests from web pages. Otherwise any page could write to a node on the
// visitor's machine.
func (g *Gateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Origin") != "" {
		http.Error(w, "requests of web pages are not served", http.StatusForbidden)
		return
	}
	g.mux.ServeHTTP(w, r)
}

func writeJSON(w http.ResponseWriter, code int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_ = json.NewEncoder(w).Encode(body) // fails only if the client has disconnected
}
