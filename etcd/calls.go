package etcd

import (
	"context"
	"runtime/debug"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/sm"
)

// This file has what all calls pass, by gRPC or as JSON.

// rule says which clients may make a call. Rights on keys are checked by its handler.
type rule struct {
	anybody bool   // it needs no login
	as      string // the user must be allowed to run this command
	refusal error  // it is not served
}

// rules has the calls for which a login is not the whole rule.
var rules = map[string]rule{
	pb.KV_Compact_FullMethodName:               {as: "compact"},
	pb.Lease_LeaseGrant_FullMethodName:         {as: "lease|grant"},
	pb.Lease_LeaseRevoke_FullMethodName:        {as: "lease|revoke"},
	pb.Lease_LeaseKeepAlive_FullMethodName:     {as: "lease|keepalive"},
	pb.Lease_LeaseTimeToLive_FullMethodName:    {as: "lease|ttl"},
	pb.Lease_LeaseLeases_FullMethodName:        {as: "lease|list"},
	pb.Cluster_MemberList_FullMethodName:       {anybody: true}, // Patroni asks before it logs in
	pb.Cluster_MemberAdd_FullMethodName:        {refusal: errUseJoin},
	pb.Cluster_MemberUpdate_FullMethodName:     {refusal: errUseJoin},
	pb.Cluster_MemberRemove_FullMethodName:     {as: "raft|remove"},
	pb.Cluster_MemberPromote_FullMethodName:    {as: "raft|promote"},
	pb.Maintenance_MoveLeader_FullMethodName:   {as: "raft|transfer"},
	pb.Maintenance_HashKV_FullMethodName:       {as: "raft|hash"},
	pb.Maintenance_Defragment_FullMethodName:   {as: "compact"},
	pb.Maintenance_Hash_FullMethodName:         {refusal: errUseBackup},
	pb.Maintenance_Snapshot_FullMethodName:     {refusal: errUseBackup},
	pb.Maintenance_Downgrade_FullMethodName:    {refusal: errUseBackup},
	pb.Auth_Authenticate_FullMethodName:        {anybody: true},
	pb.Auth_AuthStatus_FullMethodName:          {anybody: true},
	grpc_health_v1.Health_Check_FullMethodName: {anybody: true},
	grpc_health_v1.Health_Watch_FullMethodName: {anybody: true},
}

// api has the handlers of all calls.
type api struct {
	*Service
	pb.UnimplementedKVServer
	pb.UnimplementedWatchServer
	pb.UnimplementedLeaseServer
	pb.UnimplementedClusterServer
	pb.UnimplementedMaintenanceServer
	pb.UnimplementedAuthServer
}

func (s *Service) register(r grpc.ServiceRegistrar) {
	a := &api{Service: s}
	pb.RegisterKVServer(r, a)
	pb.RegisterWatchServer(r, a)
	pb.RegisterLeaseServer(r, a)
	pb.RegisterClusterServer(r, a)
	pb.RegisterMaintenanceServer(r, a)
	pb.RegisterAuthServer(r, a)
}

// call runs a call that has one request and one reply.
func (s *Service) call(ctx context.Context, request any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (reply any, err error) {
	defer s.survive(info.FullMethod, &err)
	if ctx, err = s.admit(ctx, info.FullMethod); err != nil {
		return nil, err
	}
	reply, err = handle(ctx, request)
	if err := s.awaitDurable(); err != nil {
		return nil, err
	}
	return reply, errorOfStore(err)
}

// stream runs a call with many messages. Its context also ends when the node ends, or has lost a leader that the client requires.
func (s *Service) stream(service any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) (err error) {
	defer s.survive(info.FullMethod, &err)
	ctx, err := s.admit(stream.Context(), info.FullMethod)
	if err != nil {
		return err
	}
	until := s.life
	if requiresLeader(ctx) {
		until = *s.led.Load()
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(until, func() { cancel(context.Cause(until)) })()
	c, _ := ctx.Value(callerKey{}).(*caller)
	return errorOfStore(handle(service, admitted{stream, ctx, s, c}))
}

// admitted is a stream with the context that admit has made. No message passes in either direction
// once the caller's login has become invalid.
type admitted struct {
	grpc.ServerStream
	ctx    context.Context
	s      *Service
	caller *caller // nil if the call needs no login
}

func (a admitted) Context() context.Context { return a.ctx }

func (a admitted) RecvMsg(request any) error {
	if err := a.ServerStream.RecvMsg(request); err != nil {
		return err
	}
	return a.checkLogin()
}

func (a admitted) SendMsg(reply any) error {
	if err := a.checkLogin(); err != nil {
		return err
	}
	return a.ServerStream.SendMsg(reply)
}

func (a admitted) checkLogin() error {
	if a.caller == nil {
		return nil
	}
	return a.s.checkLogin(a.caller)
}

// admit refuses a call, or returns its context with the caller in it.
func (s *Service) admit(ctx context.Context, method string) (context.Context, error) {
	s.o.Answered()
	from := remoteOf(ctx)
	r, listed := rules[method]
	switch unready := s.unready.Load(); {
	case !from.local && s.o.Users.Default().NoPass && s.o.Conf.Bool("protected-mode"):
		return nil, errProtected
	case r.refusal != nil:
		return nil, r.refusal
	case !listed && strings.HasPrefix(method, "/etcdserverpb.Auth/"):
		return nil, errUseACL
	case unready != nil:
		return nil, *unready
	case !s.o.Replica.Leader().Known && requiresLeader(ctx):
		return nil, rpctypes.ErrGRPCNoLeader
	case r.anybody:
		return ctx, nil
	}
	c, err := s.identify(ctx, from)
	if err == nil && r.as != "" {
		err = c.mayRun(r.as)
	}
	return context.WithValue(ctx, callerKey{}, c), err
}

func requiresLeader(ctx context.Context) bool {
	return slices.Contains(metadata.ValueFromIncomingContext(ctx, rpctypes.MetadataRequireLeaderKey), rpctypes.MetadataHasLeader)
}

// survive turns the panic of a handler into an error, unless an invariant of the store is broken.
func (s *Service) survive(method string, err *error) {
	reason := recover()
	if reason == nil {
		return
	}
	if sm.Invariant(reason) {
		panic(reason)
	}
	s.o.Log.Error("A call of one of etcd's clients has panicked", "call", method, "reason", reason, "stack", string(debug.Stack()))
	*err = errInternal
}

func (s *Service) header(rev uint64) *pb.ResponseHeader {
	r := s.o.Replica
	return &pb.ResponseHeader{ClusterId: r.Cluster(), MemberId: r.ID(), Revision: int64(rev), RaftTerm: r.Leader().Term}
}

// headerNow returns a header with this node's newest revision.
func (s *Service) headerNow() *pb.ResponseHeader {
	defer s.o.Machine.RUnlock()
	if !s.o.Machine.AwaitRLock() {
		return s.header(0)
	}
	return s.header(s.o.Machine.Space().Store.Revision())
}

// Watch serves a stream of watches.
func (a *api) Watch(stream pb.Watch_WatchServer) error {
	c := callerOf(stream.Context())
	err := a.feed.Serve(stream, func(key, end []byte) (keyspace.KeySpan, func() error) {
		if len(key) == 0 {
			key = []byte{0}
		}
		span := spanOf(key, end)
		return span, func() error { return c.mayRead(span) }
	})
	if err == rpctypes.ErrGRPCInvalidAuthToken {
		// On this code etcd's client logs in again and resumes its watches. On others it ends them.
		return status.Error(codes.Unavailable, rpctypes.ErrorDesc(err))
	}
	return err
}
