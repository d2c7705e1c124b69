package etcd

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"math/rand/v2"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/clients/accounts"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/etcd/internal/watches"
	"github.com/redoubt-db/redoubt/internal/diagnostics"
	"github.com/redoubt-db/redoubt/internal/nodestate"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/sm"
	"github.com/redoubt-db/redoubt/test/lib/memdisk"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/simulate"
)

// bareService has a state and a replica that are not connected, and neither a port nor a writer. So
// a test can put it into states that last only a moment on a node. Every write is too large for it.
type bareService struct {
	*grpcAPI
	state *simulate.Standalone
	call  context.Context // of the default user
}

// idleMachine ignores its log.
type idleMachine struct{ replica.Machine }

func (idleMachine) Open(string) (uint64, error) { return 0, nil }
func (idleMachine) Sync() error                 { return nil }
func (idleMachine) Close() error                { return nil }

func (idleMachine) Apply(entries iter.Seq2[uint64, []byte]) error {
	for range entries {
	}
	return nil
}

// newBareService returns a single node, or one that waits in vain for the group joinGroupID.
func newBareService(t *testing.T, joinGroupID uint64) bareService {
	t.Parallel()
	set, log, state := conf.Default(), slog.New(slog.DiscardHandler), simulate.NewStandalone(t)
	r, err := replica.Open(replica.Options{
		FS: memdisk.New(), RaftDir: "/raft", MachineDir: "/data", Machine: idleMachine{}, Logger: log,
		AdvertisedAddress: fmt.Sprint("127.0.0.1:", process.MustPort(t)), JoinGroupID: joinGroupID,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.Close() })
	if joinGroupID == 0 {
		wantError(t, nil, r.AwaitLeader(t.Context()), errOf(r.Replay(t.Context())))
	}
	users := accounts.New(accounts.Options{Conf: set, Log: log, Commands: acl.NewCommands(nil)})
	s := &Service{ctx: t.Context(), txnOpsMax: 8, watchFeed: watches.NewFeed(watches.Options{}), o: Options{
		Conf: set, Log: log, Machine: state.Machine, Replica: r, Users: users, Clock: members.NewClock(nil), CountCall: func() {},
		Group: servingGroup(), Failures: &diagnostics.Failures{},
	}}
	s.readBatcher.readIndex = r.ReadIndex
	call := context.WithValue(t.Context(), clientAddrCtxKey{}, &clientAddr{isLocal: true})
	state.Do("SET", "k", "v")
	return bareService{&grpcAPI{Service: s}, state, context.WithValue(call, callerCtxKey{}, &caller{account: users.DefaultAccount()})}
}

// newBatcher returns one that only asks for its incarnation, and reports that it is busy.
func (s bareService) newBatcher() *replica.Batcher[*sm.LocalBatch] {
	return replica.NewBatcher(s.o.Replica, replica.BatcherOptions[*sm.LocalBatch]{
		EncodeIncarnation: func(node, nonce uint64) []byte { return sm.AppendIncarnate(nil, node, nonce) },
		RandomSeed:        rand.Uint64, WriteTimeout: time.Hour, WaitingBatchesMax: -1,
	})
}

// nullStream receives empty requests, and refuses to send.
type nullStream struct {
	grpc.ServerStream
	ctx context.Context
}

var errSent = errors.New("a reply is sent")

func (s nullStream) Context() context.Context { return s.ctx }
func (nullStream) RecvMsg(any) error          { return nil }
func (nullStream) SendMsg(any) error          { return errSent }

func streamOf[Request, Reply any](ctx context.Context) *grpc.GenericServerStream[Request, Reply] {
	return &grpc.GenericServerStream[Request, Reply]{ServerStream: nullStream{ctx: ctx}}
}

func canceled(ctx context.Context) context.Context {
	ctx, cancel := context.WithCancel(ctx)
	cancel()
	return ctx
}

func errOf[T any](_ T, err error) error { return err }

func wantError(t *testing.T, want error, results ...error) {
	t.Helper()
	for i, err := range results {
		if !errors.Is(err, want) {
			t.Errorf("result %d is %v, want %v", i, err, want)
		}
	}
}

func servingGroup() *members.Group {
	return &members.Group{
		Options:      members.Options{State: &nodestate.State{}},
		OwnAddresses: members.Addresses{ClientAddress: "127.0.0.1:1"},
	}
}
