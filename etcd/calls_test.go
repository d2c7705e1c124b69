package etcd

import (
	"context"
	"log/slog"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/redoubt-db/redoubt/acl"
	"github.com/redoubt-db/redoubt/clients/accounts"
	"github.com/redoubt-db/redoubt/conf"
)

func TestProtectedMode(t *testing.T) {
	set := conf.Default()
	users := accounts.New(accounts.Options{Conf: set, Log: slog.New(slog.DiscardHandler), Commands: acl.NewCommands(nil)})
	s := &Service{o: Options{Conf: set, Users: users, CountCall: func() {}}}
	for isLocal, want := range map[bool]error{false: errProtected, true: errUseBackup} {
		ctx := context.WithValue(t.Context(), clientAddrCtxKey{}, &clientAddr{isLocal: isLocal})
		if _, err := s.authorize(ctx, pb.Maintenance_Snapshot_FullMethodName); err != want {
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
