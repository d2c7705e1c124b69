package etcd

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/clients/accounts"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

func TestProtectedMode(t *testing.T) {
	set := conf.Default()
	users := accounts.New(accounts.Options{Conf: set, Log: slog.New(slog.DiscardHandler), Commands: acl.NewCommands(nil)})
	s := &Service{o: Options{Conf: set, Users: users, Group: servingGroup(), CountCall: func() {}}}
	for isLocal, want := range map[bool]error{false: errProtected, true: errUseBackup} {
		ctx := context.WithValue(t.Context(), clientAddrCtxKey{}, &clientAddr{isLocal: isLocal})
		if _, err := s.authorize(ctx, pb.Maintenance_Snapshot_FullMethodName, nil); err != want {
			t.Errorf("local %v: %v, want %v", isLocal, err, want)
		}
	}
}

func TestRepliesShareTheirMemory(t *testing.T) {
	s := &Service{o: Options{MemoryLimitBytes: replyShare * 10 * stepBytes}}
	first, second := readView{svc: s}, readView{svc: s}
	if first.reserve(10*stepBytes) != nil || second.reserve(stepBytes) != nil {
		t.Error("a reply within the limit, or a small one, is refused")
	}
	if err := second.reserve(1); err != errReplyTooLarge {
		t.Errorf("a second large reply: %v", err)
	}
	if first.release(); second.reserve(1) != nil {
		t.Error("the memory of a finished reply is not available")
	}
}

func TestOnlyBrokenStoreEndsProcess(t *testing.T) {
	s := &Service{o: Options{Log: slog.New(slog.DiscardHandler)}}
	call := func(reason string) (err error) {
		defer s.recoverPanic("method", &err)
		panic(reason)
	}
	wantError(t, errInternal, call("a bug in a handler"))
	defer func() { _ = recover() }()
	t.Errorf("a broken invariant becomes %v", call("mvcc: revision 1 follows 2"))
}

func TestAnonymousStreamNeedsNoLogin(t *testing.T) {
	s := &Service{o: Options{Group: servingGroup()}}
	wantError(t, errSent, authorizedStream{ServerStream: nullStream{}, svc: s}.SendMsg(nil))
}

func TestResetpassInvalidatesTokenOfNopassUser(t *testing.T) {
	if tokenOf(&acl.User{NoPass: true}, "key") == tokenOf(&acl.User{}, "key") {
		t.Error("the token stays the same")
	}
}

func TestPutsTimesDeletionsAreLimited(t *testing.T) {
	const puts = 1 << 13
	for n, want := range map[int]error{0: rpctypes.ErrGRPCDuplicateKey, 1: rpctypes.ErrGRPCTooManyOps} {
		f := txnFootprint{putKeys: make([][]byte, puts)}
		wantError(t, want, f.mergeNested([]txnFootprint{{deletedSpans: make([]keyspace.KeySpan, pairsMax/puts+n)}}))
	}
}

func TestBusyNodeRefusesWrites(t *testing.T) {
	s := newBareService(t, 7)
	s.requestBytesMax, s.o.ClientsPaused = 1<<10, func() bool { return false }
	s.o.Writer = &commit.Writer{Batcher: s.newBatcher()}
	defer s.o.Writer.Batcher.Close()
	process.Await(t, "the node is busy", s.o.Writer.Batcher.Busy)
	wantError(t, rpctypes.ErrGRPCRequestTooManyRequests, errOf(s.Compact(s.call, &pb.CompactionRequest{})))
}

func TestLeaseListsOnlyKeysOfEtcd(t *testing.T) {
	s := newBareService(t, 0)
	s.state.NowMillis = s.o.Clock.Estimate()
	s.state.Do("LEASE", "GRANT", "3600000", "ID", "7")
	s.state.Do("SET", "k", "v", "LEASE", "7")
	s.state.Do("SET", "", "v", "LEASE", "7")
	for db, want := range []string{`["k"]`, `[]`} {
		s.db = uint32(db)
		if r, err := s.LeaseTimeToLive(s.call, &pb.LeaseTimeToLiveRequest{ID: 7, Keys: true}); fmt.Sprintf("%q", r.Keys) != want {
			t.Errorf("database %d has %q, %v; want %s", db, r.Keys, err, want)
		}
	}
}

func TestFailedContenderGetsNoLock(t *testing.T) {
	s := newBareService(t, 0)
	var log strings.Builder
	s.o.Log = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	queue, entry := s.queueOf(nil), &mvccpb.KeyValue{Key: []byte("/7")}
	_, _, err := queue.enqueue(s.call, 0, nil)
	wantError(t, rpctypes.ErrGRPCRequestTooLarge, err)
	deletedUser := context.WithValue(s.call, callerCtxKey{}, &caller{account: &accounts.Account{}})
	wantError(t, rpctypes.ErrGRPCUserEmpty, errOf(queue.awaitFirst(deletedUser, entry)))
	wantError(t, context.Canceled, errOf(queue.awaitFirst(canceled(s.call), entry)))
	if !strings.Contains(log.String(), "stays in the queue") {
		t.Errorf("the log has %q", &log)
	}
}
