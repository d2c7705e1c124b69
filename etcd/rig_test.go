package etcd_test

import (
	"context"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/redoubt-db/redoubt/server"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// These tests are about what etcd does not have. test/outside/etcd compares the rest.

// node is a running node with a client of each kind.
type node struct {
	*talk.Client
	pb.KVClient
	ctx     context.Context
	srv     *server.Server
	address string // of etcd-port
	redis   string // address of the other port
	conn    *grpc.ClientConn
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func start(t *testing.T, options ...string) *node {
	n := open(t, 0, options...)
	n.Client = talk.Dial(t, n.redis)
	return n
}

// open is start without the client of Redis.
func open(t *testing.T, semantics uint64, options ...string) *node {
	port := strconv.Itoa(must(process.FreePort()))
	set, address := talk.Configure(t, append([]string{"--etcd-port", port}, options...)...)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	n := &node{ctx: ctx, redis: address, address: "127.0.0.1:" + port, srv: must(server.Open(server.Options{
		Conf: set, Log: slog.New(slog.DiscardHandler), Semantics: semantics,
	}))}
	n.conn = must(grpc.NewClient(n.address, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithStaticStreamWindowSize(1<<16)))
	n.Client, n.KVClient = &talk.Client{T: t}, pb.NewKVClient(n.conn)
	t.Cleanup(func() {
		cancel()
		n.conn.Close()
		n.srv.Close()
	})
	return n
}

// show returns a key as key=value create/mod/version, with the length in place of a long value.
func show(kv *mvccpb.KeyValue) string {
	value := string(kv.Value)
	if len(value) > 20 {
		value = fmt.Sprintf("(%d)%s", len(value), value[len(value)-1:])
	}
	return fmt.Sprintf("%s=%s %d/%d/%d", kv.Key, value, kv.CreateRevision, kv.ModRevision, kv.Version)
}

// list returns the keys of a range, or the error.
func (n *node) list(from, to string, rev int64) string {
	r, err := n.Range(n.ctx, &pb.RangeRequest{Key: []byte(from), RangeEnd: []byte(to), Revision: rev})
	if err != nil {
		return status.Convert(err).Message()
	}
	var all []string
	for _, kv := range r.Kvs {
		all = append(all, show(kv))
	}
	return strings.Join(all, ", ")
}

// put returns the error of a Put, or nothing.
func (n *node) put(key, value string) string {
	_, err := n.Put(n.ctx, &pb.PutRequest{Key: []byte(key), Value: []byte(value)})
	return status.Convert(err).Message()
}

func (n *node) is(got, want string) {
	if n.T.Helper(); got != want {
		n.T.Errorf("got  %s\nwant %s", got, want)
	}
}

// watcher is a stream with one watch.
type watcher struct {
	pb.Watch_WatchClient
	lines []string
}

func (n *node) watch(from, to string, rev int64) *watcher {
	return n.watchWith(&pb.WatchCreateRequest{Key: []byte(from), RangeEnd: []byte(to), StartRevision: rev, PrevKv: true})
}

func (n *node) watchWith(create *pb.WatchCreateRequest) *watcher {
	w := &watcher{Watch_WatchClient: must(pb.NewWatchClient(n.conn).Watch(n.ctx))}
	must(0, w.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}))
	if r := must(w.Recv()); r.Canceled {
		w.lines = []string{r.CancelReason}
	}
	return w
}

// next returns the next event, or what else the stream says.
func (w *watcher) next() string {
	if len(w.lines) == 0 {
		r, err := w.Recv()
		switch {
		case err != nil:
			return status.Convert(err).Message()
		case r.CompactRevision != 0:
			return fmt.Sprint("compacted ", r.CompactRevision)
		case r.Canceled:
			return r.CancelReason
		case len(r.Events) == 0:
			return fmt.Sprint("progress ", r.Header.Revision)
		}
		for _, e := range r.Events {
			line := e.Type.String() + " " + show(e.Kv)
			if e.PrevKv != nil {
				line += " was " + show(e.PrevKv)
			}
			w.lines = append(w.lines, line)
		}
	}
	line := w.lines[0]
	w.lines = w.lines[1:]
	return line
}
