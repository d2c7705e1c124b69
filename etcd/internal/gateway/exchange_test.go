package gateway

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

const rangeRequest = `{"key":"YQ=="}`

func exchangeWith(body string, limit int) *httpGRPCStream {
	r := httptest.NewRequest(http.MethodPost, "/v3/kv/range", strings.NewReader(body))
	return newExchange(r.Context(), httptest.NewRecorder(), r, limit)
}

func TestRequestSizeLimit(t *testing.T) {
	for spare, want := range map[int]error{-1: rpctypes.ErrGRPCRequestTooLarge, 0: nil, 1: nil} {
		var request pb.RangeRequest
		err := exchangeWith(rangeRequest, len(rangeRequest)+spare).RecvMsg(&request)
		if err != want || err == nil && string(request.Key) != "a" {
			t.Errorf("with %d bytes to spare: key %q, %v; want %v", spare, request.Key, err, want)
		}
	}
}

func TestBodyIsNotReadAfterTheHandler(t *testing.T) {
	x := exchangeWith(rangeRequest, 100)
	if err := x.beginStream(); err != nil {
		t.Fatal(err)
	}
	x.endStream()
	if err := x.RecvMsg(new(pb.RangeRequest)); err != io.EOF {
		t.Errorf("RecvMsg = %v, want EOF", err)
	}
}

func TestTruncatedBodyStartsNoStream(t *testing.T) {
	g := New(Options{RequestBytesMax: 100}) // without an interceptor, a call would panic
	pb.RegisterWatchServer(g, pb.UnimplementedWatchServer{})
	r := httptest.NewRequest(http.MethodPost, "/v3/watch", iotest.ErrReader(errors.New("connection reset")))
	r.ContentLength = 10
	w := httptest.NewRecorder()
	g.ServeHTTP(w, r)
	if w.Code != http.StatusInternalServerError || !strings.Contains(w.Body.String(), "connection reset") {
		t.Errorf("the response is %d %s", w.Code, w.Body)
	}
}
