package etcd

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/redoubt-db/redoubt/etcd/internal/gateway"
	"github.com/redoubt-db/redoubt/etcd/internal/lockpb"
)

// This file has the handlers of the Lock and Election services. They run on the handlers of KV,
// Lease and Watch, with the caller's permissions. lock_queue.go has the queue that both use.

// Clients recognize these errors by etcd's texts.
var (
	errNotLeader      = status.Error(codes.Unknown, "election: not leader")
	errNoLeader       = status.Error(codes.Unknown, "election: no leader")
	errLeaderMissing  = status.Error(codes.Unknown, `"leader" field must be provided`)
	errSessionExpired = status.Error(codes.Unknown, "mutex: session is expired")
)

func (a *grpcAPI) registerConcurrency(r grpc.ServiceRegistrar) {
	const lock, election = "v3lockpb.Lock", "v3electionpb.Election"
	r.RegisterService(&grpc.ServiceDesc{
		ServiceName: lock, HandlerType: (*any)(nil), Metadata: gateway.URLPathSegment("lock"),
		Methods: []grpc.MethodDesc{a.method(lock, "Lock", a.lock), a.method(lock, "Unlock", a.unlock)},
	}, a)
	r.RegisterService(&grpc.ServiceDesc{
		ServiceName: election, HandlerType: (*any)(nil), Metadata: gateway.URLPathSegment("election"),
		Methods: []grpc.MethodDesc{
			a.method(election, "Campaign", a.campaign), a.method(election, "Proclaim", a.proclaim),
			a.method(election, "Leader", a.leader), a.method(election, "Resign", a.resign),
		},
		Streams: []grpc.StreamDesc{{StreamName: "Observe", ServerStreams: true, Handler: a.observe}},
	}, a)
}

// method describes a unary call. Its request has the name of the call, followed by "Request". The
// call may wait for long, so it is canceled like a stream.
func (a *grpcAPI) method(service, name string, handle func(context.Context, lockpb.Message) (lockpb.Message, error)) grpc.MethodDesc {
	info := &grpc.UnaryServerInfo{Server: a, FullMethod: "/" + service + "/" + name}
	run := func(ctx context.Context, request any) (any, error) {
		ctx, release := a.boundToNode(ctx)
		defer release()
		reply, err := handle(ctx, request.(lockpb.Message))
		if err == rpctypes.ErrGRPCLeaseNotFound { // etcd's services pass on only its text
			err = status.Error(codes.Unknown, rpctypes.ErrorDesc(err))
		}
		return reply, err
	}
	return grpc.MethodDesc{MethodName: name,
		Handler: func(_ any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
			request := lockpb.New(name + "Request")
			if err := decode(request); err != nil {
				return nil, err
			}
			return intercept(ctx, request, info, run)
		}}
}

func (a *grpcAPI) lock(ctx context.Context, q lockpb.Message) (reply lockpb.Message, err error) {
	queue := a.queueOf(q.Bytes("name"))
	entry, _, err := queue.enqueue(ctx, q.Int("lease"), nil)
	if err != nil {
		return reply, err
	}
	header, err := queue.awaitFirst(ctx, entry)
	if err != nil {
		return reply, err
	}
	return lockpb.New("LockResponse").WithNested("header", header).WithBytes("key", entry.Key), nil
}

func (a *grpcAPI) unlock(ctx context.Context, q lockpb.Message) (reply lockpb.Message, err error) {
	r, err := a.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: q.Bytes("key")})
	if err != nil {
		return reply, err
	}
	return lockpb.New("UnlockResponse").WithNested("header", r.Header), nil
}

func (a *grpcAPI) campaign(ctx context.Context, q lockpb.Message) (reply lockpb.Message, err error) {
	queue, value := a.queueOf(q.Bytes("name")), q.Bytes("value")
	entry, header, err := queue.enqueue(ctx, q.Int("lease"), value)
	if err == nil && string(entry.Value) != string(value) { // the lease was a candidate already
		entry.Value = value
		_, err = a.updateEntry(ctx, entry)
	}
	if err == nil {
		_, err = queue.awaitFirst(ctx, entry)
	}
	if err != nil {
		return reply, err
	}
	leader := lockpb.New("LeaderKey").WithBytes("name", q.Bytes("name")).WithBytes("key", entry.Key).
		WithInt("rev", entry.CreateRevision).WithInt("lease", entry.Lease)
	return lockpb.New("CampaignResponse").WithNested("header", header).WithNested("leader", leader), nil
}

// leaderOf returns the queue entry that a request names.
func leaderOf(q lockpb.Message) (*mvccpb.KeyValue, error) {
	leader, ok := q.Nested("leader")
	if !ok {
		return nil, errLeaderMissing
	}
	return &mvccpb.KeyValue{Key: leader.Bytes("key"), CreateRevision: leader.Int("rev"), Lease: leader.Int("lease")}, nil
}

func (a *grpcAPI) proclaim(ctx context.Context, q lockpb.Message) (reply lockpb.Message, err error) {
	entry, err := leaderOf(q)
	if err != nil {
		return reply, err
	}
	entry.Value = q.Bytes("value")
	header, err := a.updateEntry(ctx, entry)
	if err != nil {
		return reply, err
	}
	return lockpb.New("ProclaimResponse").WithNested("header", header), nil
}

func (a *grpcAPI) resign(ctx context.Context, q lockpb.Message) (reply lockpb.Message, err error) {
	entry, err := leaderOf(q)
	if err != nil {
		return reply, err
	}
	r, err := a.Txn(ctx, deleteEntry(entry))
	if err != nil {
		return reply, err
	}
	return lockpb.New("ResignResponse").WithNested("header", r.Header), nil
}

func (a *grpcAPI) leader(ctx context.Context, q lockpb.Message) (reply lockpb.Message, err error) {
	first, header, err := a.queueOf(q.Bytes("name")).first(ctx)
	if err != nil {
		return reply, err
	}
	if first == nil {
		return reply, errNoLeader
	}
	return leaderResponse(header, first), nil
}

func leaderResponse(header *pb.ResponseHeader, leader *mvccpb.KeyValue) lockpb.Message {
	return lockpb.New("LeaderResponse").WithNested("header", header).WithNested("kv", leader)
}

func (a *grpcAPI) observe(_ any, stream grpc.ServerStream) error {
	q := lockpb.New("LeaderRequest")
	if err := stream.RecvMsg(q); err != nil {
		return err
	}
	return a.queueOf(q.Bytes("name")).observe(stream.Context(), func(header *pb.ResponseHeader, leader *mvccpb.KeyValue) error {
		if err := a.awaitDurable(); err != nil {
			return err
		}
		return stream.SendMsg(leaderResponse(header, leader))
	})
}
