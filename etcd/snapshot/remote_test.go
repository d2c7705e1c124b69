package snapshot

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"github.com/redoubt-db/redoubt/test/lib/certs"
)

// fakeServer has one lease, no keys and no users. One of its methods fails.
func fakeServer(t *testing.T, failing string) *Remote {
	ca := certs.NewAuthority(t)
	id := ca.Issue(t, "127.0.0.1")
	handle := func(_ any, stream grpc.ServerStream) error {
		switch method, _ := grpc.MethodFromServerStream(stream); method {
		case failing:
			return rpctypes.ErrGRPCTimeout
		case pb.Auth_Authenticate_FullMethodName:
			return rpctypes.ErrGRPCAuthNotEnabled
		case pb.Lease_LeaseLeases_FullMethodName:
			return stream.SendMsg(&pb.LeaseLeasesResponse{Leases: []*pb.LeaseStatus{{ID: 7}}})
		}
		return stream.SendMsg(&pb.RangeResponse{}) // an empty message is valid for every type
	}
	srv := grpc.NewServer(grpc.Creds(credentials.NewServerTLSFromCert(&id.Pair)), grpc.UnknownServiceHandler(handle))
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	go srv.Serve(l)
	r := must(Dial(l.Addr().String(), &tls.Config{RootCAs: ca.Pool}, "user", "password"))
	t.Cleanup(func() {
		r.Close()
		srv.Stop()
	})
	return r
}

func ignoreProgress(string, int64, int64) {}

func TestFailedExportLeavesNoFile(t *testing.T) {
	for _, method := range []string{
		pb.KV_RangeStream_FullMethodName, pb.Lease_LeaseLeases_FullMethodName, pb.Lease_LeaseTimeToLive_FullMethodName,
	} {
		dir := t.TempDir()
		_, err := fakeServer(t, method).Export(filepath.Join(dir, "snapshot.db"), ignoreProgress)
		if left := must(os.ReadDir(dir)); fmt.Sprint(err) != rpctypes.ErrTimeout.Error() || len(left) > 0 {
			t.Errorf("%s fails: %v, leaving %v", method, err, left)
		}
	}
}

func TestSnapshotIsNotOverwritten(t *testing.T) {
	r, path := fakeServer(t, ""), filepath.Join(t.TempDir(), "snapshot.db")
	must(r.Export(path, ignoreProgress))
	for name, want := range map[string]string{path: "exists already", filepath.Join(path, "file"): "not a directory"} {
		if _, err := r.Export(name, ignoreProgress); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("Export = %v, want %q", err, want)
		}
	}
	if err := r.Download(path, ignoreProgress); !errors.Is(err, os.ErrExist) {
		t.Errorf("Download = %v", err)
	}
	must(0, verifyChecksum(path))
}

func TestSilentServerIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		err := new(Remote).session(func(ctx context.Context, _ func()) error {
			<-ctx.Done()
			return status.FromContextError(ctx.Err()).Err()
		})
		if fmt.Sprint(err) != "the server has sent nothing for 1m0s" {
			t.Errorf("session = %v", err)
		}
	})
}
