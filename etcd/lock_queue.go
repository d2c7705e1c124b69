package etcd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const (
	defaultSessionTTL = 60              // seconds, of the lease that a request without one gets, as in etcd
	withdrawTimeout   = 5 * time.Second // for removing the entry of a call that was canceled
)

// lockQueue is a lock or an election. Each contender has an entry: the key NAME/LEASE, with the
// lease in hexadecimal. The entry that was created first holds the lock. Client libraries use the
// same keys, so their locks and those of the services exclude each other.
type lockQueue struct {
	*grpcAPI
	keyPrefix, rangeEnd []byte
}

func (a *grpcAPI) queueOf(name []byte) lockQueue {
	return lockQueue{a, []byte(string(name) + "/"), []byte(string(name) + "0")} // '0' follows '/'
}

// enqueue creates the entry of a lease, or returns the one that it has.
func (q lockQueue) enqueue(ctx context.Context, lease int64, value []byte) (*mvccpb.KeyValue, *pb.ResponseHeader, error) {
	caller := callerOf(ctx)
	if err := caller.mayRead(spanOf(q.keyPrefix, q.rangeEnd)); err != nil { // before there is an entry that blocks others
		return nil, nil, err
	}
	if lease == 0 {
		if err := caller.mayRun("lease|grant"); err != nil {
			return nil, nil, err
		}
		granted, err := q.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: defaultSessionTTL})
		if err != nil {
			return nil, nil, err
		}
		lease = granted.ID
	}
	entry := &mvccpb.KeyValue{Key: fmt.Appendf(nil, "%s%x", q.keyPrefix, lease), Value: value, Lease: lease}
	r, err := q.Txn(ctx, &pb.TxnRequest{Compare: isUnchanged(entry), Success: putEntry(entry),
		Failure: []*pb.RequestOp{rangeOp(&pb.RangeRequest{Key: entry.Key})}})
	if err != nil {
		return nil, nil, err
	}
	entry.CreateRevision = r.Header.Revision
	if !r.Succeeded {
		existing := r.Responses[0].GetResponseRange().Kvs[0]
		entry.CreateRevision, entry.Value = existing.CreateRevision, existing.Value
	}
	return entry, r.Header, nil
}

// awaitFirst returns when no entry is older than this one, with the revision at which that was
// true. After an error it withdraws the entry.
func (q lockQueue) awaitFirst(ctx context.Context, entry *mvccpb.KeyValue) (_ *pb.ResponseHeader, err error) {
	defer func() {
		if err != nil && err != errSessionExpired {
			q.withdraw(ctx, entry)
		}
	}()
	predecessor := &pb.RangeRequest{Key: q.keyPrefix, RangeEnd: q.rangeEnd, MaxCreateRevision: entry.CreateRevision - 1, KeysOnly: true,
		SortTarget: pb.RangeRequest_CREATE, SortOrder: pb.RangeRequest_DESCEND, Limit: 1}
	for {
		if err := q.checkLogin(callerOf(ctx)); err != nil {
			return nil, err
		}
		r, err := q.Txn(ctx, &pb.TxnRequest{Compare: isUnchanged(entry), Success: []*pb.RequestOp{rangeOp(predecessor)}})
		if err != nil {
			return nil, err
		}
		if !r.Succeeded {
			return nil, errSessionExpired
		}
		older := r.Responses[0].GetResponseRange().Kvs
		if len(older) == 0 {
			return r.Header, nil
		}
		deletion := &pb.WatchCreateRequest{Key: older[0].Key, StartRevision: r.Header.Revision + 1,
			Filters: []pb.WatchCreateRequest_FilterType{pb.WatchCreateRequest_NOPUT}}
		if err := q.watchEvents(ctx, deletion, func(*mvccpb.Event) error { return errStopWatching }); err != nil {
			return nil, err
		}
	}
}

// withdraw removes the entry of a call that has failed, unless it is the first by now. The client
// may have repeated the call on another member, and that call may have been told that it holds the
// lock. If withdraw fails, the entry stays until its lease ends.
func (q lockQueue) withdraw(ctx context.Context, entry *mvccpb.KeyValue) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), withdrawTimeout)
	defer cancel()
	noneIsOlder := &pb.Compare{Key: q.keyPrefix, RangeEnd: q.rangeEnd, Target: pb.Compare_CREATE, Result: pb.Compare_GREATER,
		TargetUnion: &pb.Compare_CreateRevision{CreateRevision: entry.CreateRevision - 1}}
	_, err := q.Txn(ctx, &pb.TxnRequest{Compare: []*pb.Compare{noneIsOlder},
		Failure: []*pb.RequestOp{{Request: &pb.RequestOp_RequestTxn{RequestTxn: deleteEntry(entry)}}}})
	if err != nil {
		q.o.Log.Debug("A canceled call stays in the queue of a lock until its lease ends", "key", entry.Key, "err", err)
	}
}

// first returns the oldest entry, or nil.
func (q lockQueue) first(ctx context.Context) (*mvccpb.KeyValue, *pb.ResponseHeader, error) {
	r, err := q.Range(ctx, &pb.RangeRequest{Key: q.keyPrefix, RangeEnd: q.rangeEnd, SortTarget: pb.RangeRequest_CREATE,
		SortOrder: pb.RangeRequest_ASCEND, Limit: 1})
	if err != nil || len(r.Kvs) == 0 {
		return nil, r.GetHeader(), err
	}
	return r.Kvs[0], r.Header, nil
}

// observe sends the oldest entry, and sends it again whenever it changes or another one takes over.
func (q lockQueue) observe(ctx context.Context, send func(*pb.ResponseHeader, *mvccpb.KeyValue) error) error {
	var sent int64 // the mod revision of the last message
	for {
		leader, header, err := q.first(ctx)
		if err == nil && leader != nil && leader.ModRevision != sent {
			sent, err = leader.ModRevision, send(header, leader)
		}
		if err != nil {
			return err
		}
		all := &pb.WatchCreateRequest{Key: q.keyPrefix, RangeEnd: q.rangeEnd, StartRevision: header.Revision + 1}
		err = q.watchEvents(ctx, all, func(e *mvccpb.Event) error {
			switch {
			case leader != nil && string(e.Kv.Key) != string(leader.Key):
				return nil
			case e.Type == mvccpb.Event_DELETE || leader != nil && e.Kv.CreateRevision != leader.CreateRevision:
				return errStopWatching
			}
			leader, sent = e.Kv, e.Kv.ModRevision
			return send(q.header(uint64(sent)), leader)
		})
		if err != nil {
			return err
		}
	}
}

// updateEntry sets the value of an entry that still exists. Without a lease in entry, the key keeps
// the one that it has.
func (a *grpcAPI) updateEntry(ctx context.Context, entry *mvccpb.KeyValue) (*pb.ResponseHeader, error) {
	if entry.CreateRevision <= 0 { // the comparison would succeed for a missing key
		return nil, errNotLeader
	}
	r, err := a.Txn(ctx, &pb.TxnRequest{Compare: isUnchanged(entry), Success: putEntry(entry)})
	if err == nil && !r.Succeeded {
		err = errNotLeader
	}
	return r.GetHeader(), err
}

// isUnchanged compares the create revision of an entry, which is 0 if it does not exist.
func isUnchanged(entry *mvccpb.KeyValue) []*pb.Compare {
	return []*pb.Compare{{Key: entry.Key, Target: pb.Compare_CREATE, Result: pb.Compare_EQUAL,
		TargetUnion: &pb.Compare_CreateRevision{CreateRevision: entry.CreateRevision}}}
}

func putEntry(entry *mvccpb.KeyValue) []*pb.RequestOp {
	put := &pb.PutRequest{Key: entry.Key, Value: entry.Value, Lease: entry.Lease, IgnoreLease: entry.Lease == 0}
	return []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: put}}}
}

func deleteEntry(entry *mvccpb.KeyValue) *pb.TxnRequest {
	op := &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: &pb.DeleteRangeRequest{Key: entry.Key}}
	return &pb.TxnRequest{Compare: isUnchanged(entry), Success: []*pb.RequestOp{{Request: op}}}
}

func rangeOp(q *pb.RangeRequest) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: q}}
}

// errStopWatching is returned by the handler of watchEvents when it needs no more events.
var errStopWatching = errors.New("etcd: stop watching")

// watchEvents passes the events of a watch to handle. It returns nil when handle returns
// errStopWatching, or when events were compacted. In both cases the caller reads the keys again.
func (a *grpcAPI) watchEvents(ctx context.Context, create *pb.WatchCreateRequest, handle func(*mvccpb.Event) error) error {
	if err := a.Watch(&localWatch{ctx: ctx, createRequest: create, onEvent: handle}); err != errStopWatching {
		return err
	}
	return nil
}

// localWatch is the stream of a single watch that this node itself consumes.
type localWatch struct {
	grpc.ServerStream // nil; the feed uses only the methods below

	ctx           context.Context
	createRequest *pb.WatchCreateRequest // nil once Recv has returned it
	onEvent       func(*mvccpb.Event) error
}

func (w *localWatch) Context() context.Context { return w.ctx }

func (w *localWatch) Recv() (*pb.WatchRequest, error) {
	create := w.createRequest
	w.createRequest = nil
	if create == nil {
		return nil, io.EOF
	}
	return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}, nil
}

func (w *localWatch) Send(r *pb.WatchResponse) error {
	switch {
	case r.CompactRevision != 0:
		return errStopWatching
	case r.Canceled:
		return status.Error(codes.Unknown, r.CancelReason)
	}
	for _, e := range r.Events {
		if err := w.onEvent(e); err != nil {
			return err
		}
	}
	return nil
}
