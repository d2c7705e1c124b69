package etcd

import (
	"cmp"
	"flag"
	"math/rand/v2"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/protobuf/proto"

	"github.com/redoubt-db/redoubt/test/lib/seeding"
)

var (
	requests = flag.Int("requests", 1500, "random requests")
	seed     = flag.Uint64("seed", seeding.Or(1), "of the random requests; 0 takes a new one")
)

// generator creates requests on a few keys. Each has at most one reason to fail in apply, because
// the servers may check for them in different orders.
type generator struct {
	*rand.Rand
	rev   int64
	risky bool // the request has no such reason yet
}

func (d *generator) oneIn(n int) bool { return d.IntN(n) == 0 }

func (d *generator) risks(n int) bool {
	if d.risky && d.oneIn(n) {
		d.risky = false
		return true
	}
	return false
}

func (d *generator) of(list ...string) []byte { return []byte(list[d.IntN(len(list))]) }

// key has so few keys that etcd's sort is stable.
func (d *generator) key() []byte { return d.of("a", "a/", "a/1", "a0", "b", "\xff") }

func (d *generator) end() []byte { return d.of("", "", "", "\x00", "a0", "b", "c") }

func (d *generator) value() []byte { return d.of("", "1", "22", string(make([]byte, 300))) }

func (d *generator) recent() int64 { return d.rev + 1 - d.Int64N(12) }

func (d *generator) rangeRequest() *pb.RangeRequest {
	q := &pb.RangeRequest{Key: d.key(), RangeEnd: d.end(), Limit: d.Int64N(4), KeysOnly: d.oneIn(4), CountOnly: d.oneIn(8),
		Serializable: d.oneIn(4)}
	if d.oneIn(3) {
		q.SortOrder, q.SortTarget = pb.RangeRequest_SortOrder(1+d.IntN(2)), pb.RangeRequest_SortTarget(d.IntN(5))
	}
	for _, bound := range []*int64{&q.MinModRevision, &q.MaxModRevision, &q.MinCreateRevision, &q.MaxCreateRevision} {
		if d.oneIn(12) {
			*bound = d.recent()
		}
	}
	if d.risks(3) {
		q.Revision = max(d.recent(), 0)
	}
	return q
}

func (d *generator) put(standalone bool) *pb.PutRequest {
	q := &pb.PutRequest{Key: d.key(), Value: d.value(), PrevKv: d.oneIn(2)}
	switch {
	case d.risks(4):
		q.Lease = 1 + d.Int64N(3)
	case standalone && d.risks(6): // in a Txn after a deletion, these two can crash etcd
		q.Value, q.IgnoreValue = nil, true
	case standalone && d.risks(6):
		q.IgnoreLease = true
	}
	return q
}

func (d *generator) delete() *pb.DeleteRangeRequest {
	return &pb.DeleteRangeRequest{Key: d.key(), RangeEnd: d.end(), PrevKv: d.oneIn(2)}
}

func (d *generator) txn(depth int) *pb.TxnRequest {
	q := &pb.TxnRequest{Success: d.ops(depth), Failure: d.ops(depth)}
	for range d.IntN(3) {
		c := &pb.Compare{Key: d.key(), RangeEnd: d.end(), Result: pb.Compare_CompareResult(d.IntN(4)),
			Target: pb.Compare_CompareTarget(d.IntN(5))}
		switch c.Target {
		case pb.Compare_VERSION:
			c.TargetUnion = &pb.Compare_Version{Version: d.Int64N(3)}
		case pb.Compare_CREATE:
			c.TargetUnion = &pb.Compare_CreateRevision{CreateRevision: d.recent() * d.Int64N(2)}
		case pb.Compare_MOD:
			c.TargetUnion = &pb.Compare_ModRevision{ModRevision: d.recent()}
		case pb.Compare_VALUE:
			c.TargetUnion = &pb.Compare_Value{Value: d.value()}
		case pb.Compare_LEASE:
			c.TargetUnion = &pb.Compare_Lease{Lease: d.Int64N(3)}
		}
		q.Compare = append(q.Compare, c)
	}
	return q
}

func (d *generator) ops(depth int) (list []*pb.RequestOp) {
	for range d.IntN(4) {
		op := &pb.RequestOp{}
		switch n := d.IntN(8); {
		case n == 0 && depth < 2:
			op.Request = &pb.RequestOp_RequestTxn{RequestTxn: d.txn(depth + 1)}
		case n == 1:
			op.Request = &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: d.delete()}
		case n < 5:
			op.Request = &pb.RequestOp_RequestPut{RequestPut: d.put(false)}
		default:
			op.Request = &pb.RequestOp_RequestRange{RequestRange: d.rangeRequest()}
		}
		list = append(list, op)
	}
	return list
}

type headed interface{ GetHeader() *pb.ResponseHeader }

// anonymous leaves only the revisions in the headers of a reply. etcd gives a nested Txn none.
func anonymous(reply headed) {
	if h := reply.GetHeader(); h != nil {
		h.ClusterId, h.MemberId, h.RaftTerm = 0, 0, 0
	}
	if t, ok := reply.(*pb.TxnResponse); ok {
		for _, op := range t.GetResponses() {
			anonymous(op.GetResponseRange())
			if inner := op.GetResponseTxn(); inner != nil {
				inner.Header = nil
				anonymous(inner)
			}
		}
	}
}

func TestRandomRequests(t *testing.T) {
	chosen := cmp.Or(*seed, rand.Uint64())
	t.Logf("seed %d", chosen)
	same(t, func(address string, note func(...any)) {
		c, ctx := dial(t, address), t.Context()
		kv, leases := pb.NewKVClient(c.ActiveConnection()), pb.NewLeaseClient(c.ActiveConnection())
		d := &generator{Rand: rand.New(rand.NewPCG(chosen, 0))}
		watches := []clientv3.WatchChan{
			c.Watch(ctx, "", clientv3.WithPrefix()),
			c.Watch(ctx, "a/", clientv3.WithPrefix(), clientv3.WithFilterDelete()),
			c.Watch(ctx, "a/1"),
		}
		twice := map[change]bool{}
		for range *requests {
			var request proto.Message
			var reply headed
			var err error
			d.risky = true
			switch n := d.IntN(100); {
			case n < 25:
				request = d.put(true)
				reply, err = kv.Put(ctx, request.(*pb.PutRequest))
			case n < 50:
				request = d.rangeRequest()
				reply, err = kv.Range(ctx, request.(*pb.RangeRequest))
			case n < 55:
				request = d.delete()
				reply, err = kv.DeleteRange(ctx, request.(*pb.DeleteRangeRequest))
			case n < 58:
				reply, err = leases.LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: 1 + d.Int64N(3), TTL: 3600})
			case n < 60:
				reply, err = leases.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: 1 + d.Int64N(3)})
			case n < 62:
				reply, err = kv.Compact(ctx, &pb.CompactionRequest{Revision: max(d.recent(), 1)})
			default:
				request = d.txn(0)
				var done *pb.TxnResponse
				done, err = kv.Txn(ctx, request.(*pb.TxnRequest))
				reply = done
				for _, key := range putAndDeleted(request.(*pb.TxnRequest), done) {
					twice[change{done.Header.Revision, key}] = true
				}
			}
			anonymous(reply)
			d.rev = max(d.rev, reply.GetHeader().GetRevision())
			note(request, "=>", reply, err)
		}
		last := must(c.Put(ctx, "a/1", "last")).Header.Revision
		for _, w := range watches {
			recordEvents(t, w, last, twice, note)
		}
	})
}

// change names a key in a revision.
type change struct {
	rev int64
	key string
}

// putAndDeleted returns the keys that a Txn has put, and that one of its deletions covers. etcd
// refuses most such Txns. For the rest it may send two events of a key, where this server sends
// one.
func putAndDeleted(q *pb.TxnRequest, reply *pb.TxnResponse) (keys []string) {
	ops := executed(q, reply)
	for _, put := range ops {
		for _, op := range ops {
			p, d := put.GetRequestPut(), op.GetRequestDeleteRange()
			if p == nil || d == nil {
				continue
			}
			key, from, to := string(p.Key), string(d.Key), string(d.RangeEnd)
			if to == "" && key == from || to != "" && key >= from && (to == "\x00" || key < to) {
				keys = append(keys, key)
			}
		}
	}
	return keys
}

// executed returns the operations of the branches that a Txn and its nested Txns have taken.
func executed(q *pb.TxnRequest, reply *pb.TxnResponse) (ops []*pb.RequestOp) {
	branch := q.GetFailure()
	if reply.GetSucceeded() {
		branch = q.GetSuccess()
	}
	for i, done := range reply.GetResponses() {
		ops = append(append(ops, branch[i]), executed(branch[i].GetRequestTxn(), done.GetResponseTxn())...)
	}
	return ops
}

// recordEvents records the events of a watch up to a revision, except for the skipped ones.
func recordEvents(t *testing.T, w clientv3.WatchChan, last int64, skipped map[change]bool, note func(...any)) {
	for at, timeout := int64(0), within(t).Done(); at < last; {
		select {
		case r, open := <-w:
			if !open || r.Err() != nil {
				t.Fatalf("the watch has ended at %d of %d: %v", at, last, r.Err())
			}
			for _, e := range r.Events {
				if at = e.Kv.ModRevision; !skipped[change{at, string(e.Kv.Key)}] {
					note(e.Type, e.Kv, e.PrevKv)
				}
			}
		case <-timeout:
			t.Fatalf("the watch stays at %d of %d", at, last)
		}
	}
}
