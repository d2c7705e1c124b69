package snapshot

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// stallTimeout is how long a server may take to answer a call, or to send the next message of a
// stream.
const stallTimeout = time.Minute

// Remote is a connection to a server that speaks etcd's API.
type Remote struct {
	conn           *grpc.ClientConn
	user, password string
}

// Dial prepares a connection to host:port. config is nil without TLS, and user is empty without a
// login.
func Dial(address string, config *tls.Config, user, password string) (*Remote, error) {
	transport := insecure.NewCredentials()
	if config != nil {
		transport = credentials.NewTLS(config)
	}
	conn, err := grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(transport),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)))
	return &Remote{conn, user, password}, err
}

// Close closes the connection.
func (r *Remote) Close() error { return r.conn.Close() }

// session logs in and runs work. The context is canceled if work does not call alive for
// stallTimeout. Each session logs in again, because etcd's tokens expire.
func (r *Remote) session(work func(ctx context.Context, alive func()) error) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	timer := time.AfterFunc(stallTimeout, cancel)
	defer timer.Stop()
	var err error
	if r.user != "" {
		var login *pb.AuthenticateResponse
		login, err = pb.NewAuthClient(r.conn).Authenticate(ctx, &pb.AuthenticateRequest{Name: r.user, Password: r.password})
		if err == nil {
			ctx = metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, login.Token)
		} else if rpctypes.Error(err) == rpctypes.ErrAuthNotEnabled {
			err = nil
		}
	}
	if err == nil {
		err = work(ctx, func() { timer.Reset(stallTimeout) })
	}
	if s, ofServer := status.FromError(err); err != nil && ofServer {
		if ctx.Err() != nil {
			return fmt.Errorf("the server has sent nothing for %s", stallTimeout)
		}
		if rpctypes.Error(err) == rpctypes.ErrUserEmpty {
			return errors.New("the server requires a login: give --user, and --pass or REDISCLI_AUTH")
		}
		return errors.New(s.Message())
	}
	return err
}

// Revision returns the newest revision. The member has applied all earlier writes when it answers.
func (r *Remote) Revision() (rev uint64, err error) {
	err = r.session(func(ctx context.Context, _ func()) error {
		reply, err := pb.NewKVClient(r.conn).Range(ctx, &pb.RangeRequest{Key: []byte{0}, CountOnly: true})
		rev = uint64(reply.GetHeader().GetRevision())
		return err
	})
	return rev, err
}

// Download writes a snapshot of an etcd to a new file. It has all writes that were acknowledged
// before the call.
func (r *Remote) Download(path string, progress func(step string, done, total int64)) error {
	if _, err := r.Revision(); err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	err = r.session(func(ctx context.Context, alive func()) error {
		stream, err := pb.NewMaintenanceClient(r.conn).Snapshot(ctx, &pb.SnapshotRequest{})
		for done := int64(0); err == nil; alive() {
			var part *pb.SnapshotResponse
			if part, err = stream.Recv(); err == nil {
				done += int64(len(part.Blob))
				progress("downloading the snapshot", done, done+int64(part.RemainingBytes))
				_, err = f.Write(part.Blob)
			}
		}
		if err == io.EOF {
			return nil
		}
		return err
	})
	return errors.Join(err, f.Close())
}
