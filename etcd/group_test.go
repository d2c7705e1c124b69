package etcd

import (
	"context"
	"errors"
	"io"
	"math"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/sm"
)

func TestErrorsOfMembershipChanges(t *testing.T) {
	for cause, want := range map[error]error{
		members.ErrNoQuorum:      rpctypes.ErrGRPCTimeout,
		context.DeadlineExceeded: rpctypes.ErrGRPCTimeout,
		errors.New("it lags"):    redoubtError(codes.FailedPrecondition, "it lags"),
	} {
		wantError(t, want, changeMember(t.Context(), func(context.Context, uint64) error { return cause }, 7))
	}
}

func TestOnlyNamedAlarmIsDisarmed(t *testing.T) {
	s := newBareService(t, 0)
	s.state.Do(sm.AlarmCommand, members.NoSpace, "7", "1")
	s.o.Group.SubmitAndWait = func(...[]byte) error { return members.ErrNoQuorum }
	disarm := func(member uint64, kind pb.AlarmType) error {
		return errOf(s.Alarm(s.call, &pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE, MemberID: member, Alarm: kind}))
	}
	wantError(t, nil, disarm(8, pb.AlarmType_NOSPACE), disarm(7, pb.AlarmType_CORRUPT))
	wantError(t, rpctypes.ErrGRPCTimeout, disarm(7, pb.AlarmType_NOSPACE))
}

func TestFailedMaintenanceIsReported(t *testing.T) {
	s := newBareService(t, 0)
	wantError(t, mvcc.ErrFuture, errOf(s.HashKV(s.call, &pb.HashKVRequest{Revision: 99})))
	s.o.CompactableRevMax = func(uint64) uint64 { return math.MaxUint64 }
	s.o.AwaitDiskReclaimed = func(context.Context) error { return io.EOF }
	wantError(t, redoubtError(codes.Unavailable, "disk space was not freed: EOF"), errOf(s.Defragment(s.call, nil)))
	s.state.Do(command.EtcdCompact, "1")
	wantError(t, rpctypes.ErrGRPCRequestTooLarge, errOf(s.Defragment(s.call, nil)))
}
