package etcd_test

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/redoubt-db/redoubt/test/lib/certs"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

func frame(m proto.Message) []byte {
	b := must(proto.Marshal(m))
	return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(b))), b...)
}

func unframe[M proto.Message](r io.Reader, m M) M {
	head := make([]byte, 5)
	must(io.ReadFull(r, head))
	b := make([]byte, binary.BigEndian.Uint32(head[1:]))
	must(io.ReadFull(r, b))
	return must(m, proto.Unmarshal(b, m))
}

// TestClientThatOffersBothProtocols sends gRPC and JSON on one connection, as a proxy does.
func TestClientThatOffersBothProtocols(t *testing.T) {
	ca := certs.NewAuthority(t)
	id := ca.Issue(t, "127.0.0.1")
	n := start(t, "--etcd-tls", "yes", "--tls-cert-file", id.CertFile, "--tls-key-file", id.KeyFile, "--tls-ca-cert-file", ca.File,
		"--etcd-max-request-size", "1kb")
	config := &tls.Config{RootCAs: ca.Pool, Certificates: []tls.Certificate{id.Pair}}
	proxy := &http.Client{Transport: &http.Transport{TLSClientConfig: config.Clone(), ForceAttemptHTTP2: true, MaxConnsPerHost: 1}}
	call := func(method string, body io.Reader) *http.Response {
		q := must(http.NewRequestWithContext(n.ctx, "POST", "https://"+n.address+method, body))
		q.Header.Set("Content-Type", "application/grpc")
		r := must(proxy.Do(q))
		t.Cleanup(func() { r.Body.Close() })
		return r
	}

	jsonWatch := n.openJSON(proxy, "https://"+n.address+"/v3/watch", "", `{"create_request":{"key":"aw=="}}`)
	jsonWatch.next()
	create := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("k")}}}
	watch := call(pb.Watch_Watch_FullMethodName, bytes.NewReader(frame(create)))
	n.is(fmt.Sprint(watch.Proto, " ", unframe(watch.Body, &pb.WatchResponse{}).Created), "HTTP/2.0 true")
	put := call(pb.KV_Put_FullMethodName, bytes.NewReader(frame(&pb.PutRequest{Key: []byte("k"), Value: []byte("v")})))
	must(io.ReadAll(put.Body))
	n.is(put.Trailer.Get("Grpc-Status"), "0")
	n.is(show(unframe(watch.Body, &pb.WatchResponse{}).Events[0].Kv), "k=v 2/2/1")
	if got := jsonWatch.next(); !strings.Contains(got, `"dg=="`) {
		t.Errorf("the watch in JSON gets %s", got)
	}

	// A stream may send more in all than the server reads ahead.
	const watches = 40
	create.GetCreateRequest().Key = bytes.Repeat([]byte("x"), 100<<10)
	long := call(pb.Watch_Watch_FullMethodName, bytes.NewReader(bytes.Repeat(frame(create), watches)))
	for range watches {
		unframe(long.Body, &pb.WatchResponse{})
	}

	// The server can end a stream whose client still has its side open.
	body, requests := io.Pipe()
	defer requests.Close()
	go requests.Write(frame(create))
	open := call(pb.Watch_Watch_FullMethodName, body)
	unframe(open.Body, &pb.WatchResponse{})
	n.Want("CONFIG SET requirepass secret", "OK")
	n.Want("SET "+string(create.GetCreateRequest().Key)+" v", "OK")
	must(io.ReadAll(open.Body))
	n.is(open.Trailer.Get("Grpc-Message"), "etcdserver: user name is empty")

	old := &http.Client{Transport: &http.Transport{TLSClientConfig: config.Clone(), DisableKeepAlives: true}}
	r := must(old.Get("https://" + n.address + "/health"))
	r.Body.Close()
	n.is(r.Proto+" "+r.Status, "HTTP/1.1 200 OK")

	closed := make(chan error, 1)
	go func() { closed <- n.srv.Close() }()
	process.Await(t, "the node has ended with open streams", func() bool { return len(closed) > 0 })
}
