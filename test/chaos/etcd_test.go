package chaos

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// etcdClient speaks etcd's API to one node at a time.
type etcdClient struct {
	*client
	tr   *harness
	h    *history
	link *grpc.ClientConn
}

func (e *etcdClient) dial() *grpc.ClientConn {
	if e.link == nil {
		port := e.node.Args[slices.Index(e.node.Args, "--etcd-port")+1]
		link, err := grpc.NewClient(e.node.Host+":"+port, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy())
		if err != nil {
			panic(err)
		}
		e.link = link
	}
	return e.link
}

// move hangs up, and chooses any node for the next call.
func (e *etcdClient) move() {
	if e.link != nil {
		e.link.Close()
	}
	e.link, e.node = nil, e.tr.rig.Nodes[e.rng.IntN(voters)]
	e.tr.wait(queuePause)
}

// call records a call with the number that it returns.
func (e *etcdClient) call(kind string, args []string, do func(context.Context) (int64, error)) op {
	ctx, cancel := context.WithTimeout(context.Background(), replyMax)
	defer cancel()
	o := op{kind: kind, client: e.id, args: args, begin: e.tr.now(), result: done}
	n, err := do(ctx)
	if o.reply, o.end = (wire.Reply{Kind: ':', Int: n}), e.tr.now(); err != nil {
		o.result = unknown
		if slices.Contains([]codes.Code{codes.Unimplemented, codes.InvalidArgument, codes.PermissionDenied}, status.Code(err)) {
			e.unexpected = fmt.Errorf("%w, for %s", err, kind)
		}
		e.move()
	}
	e.h.add(o)
	return o
}

// Kinds of operations. A sighting has the arguments version, revision and value.
const (
	etcdPut      = "etcd Put"     // of a value; the reply is its revision
	etcdList     = "etcd Range"   // a sighting, from which a watch goes on
	etcdEvent    = "etcd event"   // a sighting
	etcdLock     = "etcd lock"    // the reply is the create revision of the client's key if that is the oldest, or 0
	etcdLockedIn = "etcd in lock" // a write by the holder with that create revision; the reply is its revision, or 0 if the lock was lost
)

// etcdWatches has clients of both protocols write one key, and watches follow it from node to node.
// The key's version numbers its events.
func etcdWatches() workload {
	return workload{name: "etcd watches", clientsPerNode: 2, check: checkEtcdWatches, run: func(tr *harness, h *history, c *client) {
		e := &etcdClient{client: c, tr: tr, h: h}
		defer e.move()
		if c.id%2 == 0 {
			e.write(tr.key("watched"))
		} else {
			e.watch([]byte(tr.key("watched")))
		}
	}}
}

func (e *etcdClient) write(key string) {
	for i := 0; e.tr.running(); i++ {
		value := fmt.Sprint(e.id, ".", i)
		if e.tr.wait(queuePause); i%3 == 2 {
			e.tr.ask(e.h, e.client, "SET", []string{"SET", key, value})
			continue
		}
		put := e.call(etcdPut, []string{value}, func(ctx context.Context) (int64, error) {
			r, err := pb.NewKVClient(e.dial()).Put(ctx, &pb.PutRequest{Key: []byte(key), Value: []byte(value)})
			return r.GetHeader().GetRevision(), err
		})
		if put.ok() && e.rng.IntN(300) == 0 {
			e.call("etcd Compact", nil, func(ctx context.Context) (int64, error) {
				_, err := pb.NewKVClient(e.dial()).Compact(ctx, &pb.CompactionRequest{Revision: put.reply.Int})
				return 0, err
			})
		}
	}
}

func sighting(kv *mvccpb.KeyValue) []string {
	return []string{fmt.Sprint(kv.GetVersion()), fmt.Sprint(kv.GetModRevision()), string(kv.GetValue())}
}

// watch lists and follows as Kubernetes does. When the round is over, it must still reach the
// newest revision.
func (e *etcdClient) watch(key []byte) {
	var at, goal int64
	for deadline := time.Now().Add(startMax); !e.tr.Failed() && (goal == 0 || at < goal); e.move() {
		switch {
		case e.tr.running():
			deadline = time.Now().Add(startMax)
		case goal == 0:
			r, _ := e.do([]string{"REVISION"})
			goal = r.Int
		}
		if time.Now().After(deadline) {
			e.tr.Errorf("a watch stays at revision %d of %d", at, goal)
		}
		if at == 0 {
			seen := sighting(nil)
			at = e.call(etcdList, seen, func(ctx context.Context) (int64, error) {
				r, err := pb.NewKVClient(e.dial()).Range(ctx, &pb.RangeRequest{Key: key})
				for _, kv := range r.GetKvs() {
					copy(seen, sighting(kv))
				}
				return r.GetHeader().GetRevision(), err
			}).reply.Int
		}
		if at != 0 {
			at = e.follow(key, at, goal)
		}
	}
}

// follow watches on one node for some seconds. It returns the revision up to which it has all
// events, or 0 if the next ones are compacted.
func (e *etcdClient) follow(key []byte, at, goal int64) int64 {
	ctx, cancel := context.WithTimeout(context.Background(), time.Duration(1+e.rng.IntN(10))*time.Second)
	defer cancel()
	stream, err := pb.NewWatchClient(e.dial()).Watch(ctx)
	if err == nil {
		create := &pb.WatchCreateRequest{Key: key, StartRevision: at + 1, ProgressNotify: true}
		err = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}})
	}
	for err == nil && (e.tr.running() || at < goal) {
		var r *pb.WatchResponse
		switch r, err = stream.Recv(); {
		case err != nil:
		case r.CompactRevision != 0:
			return 0
		case len(r.Events) == 0 && !r.Created:
			at = r.Header.Revision
		case e.rng.IntN(4) == 0:
			err = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{}})
		}
		for _, event := range r.GetEvents() {
			at = event.Kv.ModRevision
			e.h.add(op{kind: etcdEvent, client: e.id, args: sighting(event.Kv), result: done, begin: e.tr.now(), end: e.tr.now()})
		}
	}
	return at
}

// checkEtcdWatches: each watch sees one version after the other, all see the same, and no
// acknowledged Put lies between two events or behind the last.
func checkEtcdWatches(ops []op) (wrong []string) {
	type position struct{ version, rev int64 }
	last, versions, values := map[int]position{}, map[int64][]string{}, map[int64]string{}
	var puts []int64
	for _, o := range ops {
		if o.kind == etcdPut && o.ok() {
			puts, values[o.reply.Int] = append(puts, o.reply.Int), o.args[0]
		}
	}
	slices.Sort(puts)
	for _, o := range ops {
		if !o.ok() || o.kind != etcdEvent && o.kind != etcdList {
			continue
		}
		before, now := last[o.client], position{wholeNumber(o.args[0]), wholeNumber(o.args[1])}
		next, _ := slices.BinarySearch(puts, before.rev+1)
		switch other := versions[now.version]; {
		case o.kind == etcdEvent && (now.version != before.version+1 || now.rev <= before.rev):
			wrong = append(wrong, fmt.Sprintf("%v follows the version %d", o, before.version))
		case o.kind == etcdEvent && next < len(puts) && puts[next] < now.rev:
			wrong = append(wrong, fmt.Sprintf("%v skips the Put at %d", o, puts[next]))
		case other != nil && !slices.Equal(other, o.args), values[now.rev] != "" && values[now.rev] != o.args[2]:
			wrong = append(wrong, fmt.Sprintf("%v: another watch saw %v, and the Put had %q", o, other, values[now.rev]))
		case o.kind == etcdList && slices.ContainsFunc(ops, func(p op) bool {
			return p.kind == etcdPut && p.ok() && p.end < o.begin && p.reply.Int > now.rev
		}):
			wrong = append(wrong, fmt.Sprintf("%v is stale", o))
		}
		last[o.client], versions[now.version] = now, o.args
	}
	// Each writer may have had one Put under way when the watches learned where to stop.
	for client, at := range last {
		if next, _ := slices.BinarySearch(puts, at.rev+1); len(puts)-next > voters {
			wrong = append(wrong, fmt.Sprintf("the watch of client %d lacks the last %d Puts", client, len(puts)-next))
		}
	}
	return wrong
}

func wholeNumber(text string) int64 {
	n, _ := strconv.ParseInt(text, 10, 64)
	return n
}

// etcdLocks has clients take a lock as etcd's libraries do: each puts a key on a lease, and the
// oldest key holds it. A holder writes a few times, on the condition that its key is still there.
// Some never unlock, and every second client asks the Lock service instead.
func etcdLocks() workload {
	return workload{name: "etcd locks", clientsPerNode: 1, check: checkEtcdLocks, run: func(tr *harness, h *history, c *client) {
		e := &etcdClient{client: c, tr: tr, h: h}
		defer e.move()
		for tr.running() {
			lease := e.call("etcd LeaseGrant", nil, func(ctx context.Context) (int64, error) {
				r, err := pb.NewLeaseClient(e.dial()).LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 2})
				return r.GetID(), err
			})
			if !lease.ok() {
				continue
			}
			if e.hold(lease.reply.Int); c.rng.IntN(100) > 0 {
				e.call("etcd LeaseRevoke", nil, func(ctx context.Context) (int64, error) {
					_, err := pb.NewLeaseClient(e.dial()).LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: lease.reply.Int})
					return 0, err
				})
			}
		}
	}}
}

func (e *etcdClient) hold(lease int64) {
	prefix := e.tr.key("lock")
	key := fmt.Append(nil, prefix, "/", lease)
	txn := func(ctx context.Context, created int64, then, otherwise []*pb.RequestOp) (*pb.TxnResponse, error) {
		is := &pb.Compare{Key: key, Target: pb.Compare_CREATE, TargetUnion: &pb.Compare_CreateRevision{CreateRevision: created}}
		return pb.NewKVClient(e.dial()).Txn(ctx, &pb.TxnRequest{Compare: []*pb.Compare{is}, Success: then, Failure: otherwise})
	}
	enter := &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key, Lease: lease}}}
	oldest := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{
		Key: []byte(prefix + "/"), RangeEnd: []byte(prefix + "0"), SortTarget: pb.RangeRequest_CREATE, SortOrder: pb.RangeRequest_ASCEND,
		Limit: 1,
	}}}
	var lock op
	for ; lock.reply.Int == 0; e.tr.wait(queuePause) {
		lock = e.call(etcdLock, nil, func(ctx context.Context) (int64, error) {
			if e.id%2 == 0 {
				return e.lockByService(ctx, prefix, lease)
			}
			r, err := txn(ctx, 0, []*pb.RequestOp{enter, oldest}, []*pb.RequestOp{oldest})
			for _, reply := range r.GetResponses() {
				if list := reply.GetResponseRange().GetKvs(); len(list) > 0 && list[0].Lease == lease {
					return list[0].CreateRevision, nil
				}
			}
			return 0, err
		})
		if !lock.ok() || !e.tr.running() {
			return
		}
	}
	for range 3 {
		e.call(etcdLockedIn, []string{fmt.Sprint(lock.reply.Int)}, func(ctx context.Context) (int64, error) {
			r, err := txn(ctx, lock.reply.Int, []*pb.RequestOp{enter}, nil)
			if !r.GetSucceeded() {
				return 0, err
			}
			return r.Header.Revision, nil
		})
	}
}

// lockByService waits for the lock with the Lock service, over the JSON gateway. It returns the
// create revision of the key that it got, or 0 if that key is gone already.
func (e *etcdClient) lockByService(ctx context.Context, name string, lease int64) (int64, error) {
	body := fmt.Sprintf(`{"name": %q, "lease": "%d"}`, base64.StdEncoding.EncodeToString([]byte(name)), lease)
	request, err := http.NewRequestWithContext(ctx, "POST", "http://"+e.dial().Target()+"/v3/lock/lock", strings.NewReader(body))
	if err != nil {
		return 0, err
	}
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	var lock struct{ Key []byte }
	if err := json.NewDecoder(response.Body).Decode(&lock); err != nil || lock.Key == nil {
		return 0, errors.Join(errors.New(response.Status), err)
	}
	r, err := pb.NewKVClient(e.dial()).Range(ctx, &pb.RangeRequest{Key: lock.Key})
	if len(r.GetKvs()) == 0 {
		return 0, err
	}
	return r.Kvs[0].CreateRevision, nil
}

// checkEtcdLocks: once a client was told that it has the lock, no earlier holder can write any
// more.
func checkEtcdLocks(ops []op) (wrong []string) {
	ops = slices.DeleteFunc(slices.Clone(ops), func(o op) bool { return !o.ok() || o.reply.Int == 0 })
	locks := slices.DeleteFunc(slices.Clone(ops), func(o op) bool { return o.kind != etcdLock })
	slices.SortFunc(locks, func(a, b op) int { return int(a.end - b.end) })
	sortOps(ops)
	newest := int64(0)
	for _, o := range ops {
		for ; len(locks) > 0 && locks[0].end < o.begin; locks = locks[1:] {
			newest = max(newest, locks[0].reply.Int)
		}
		if o.kind == etcdLockedIn && wholeNumber(o.args[0]) < newest || o.kind == etcdLock && o.reply.Int <= newest {
			wrong = append(wrong, fmt.Sprintf("%v, although the key of revision %d had the lock already", o, newest))
		}
	}
	return wrong
}

func TestChecksOfEtcd(t *testing.T) {
	var now time.Duration
	did := func(kind string, reply int64, args ...string) op {
		now++
		return op{kind: kind, args: args, reply: wire.Reply{Kind: ':', Int: reply}, result: done, begin: now, end: now}
	}
	one, two := did(etcdEvent, 0, "1", "5", "a"), did(etcdEvent, 0, "2", "9", "b")
	for name, ops := range map[string][]op{
		"": {did(etcdPut, 5, "a"), one, two, did(etcdLock, 3), did(etcdLockedIn, 7, "3"), did(etcdLock, 4),
			did(etcdLockedIn, 0, "3")},
		"twice":       {one, one, two},
		"gap":         {two},
		"lost put":    {did(etcdPut, 7, "c"), one, two},
		"other value": {did(etcdPut, 5, "c"), one},
		"stale list":  {did(etcdPut, 9, "b"), did(etcdList, 5, one.args...)},
		"two holders": {did(etcdLock, 3), did(etcdLock, 4), did(etcdLockedIn, 7, "3")},
	} {
		if wrong := append(checkEtcdWatches(ops), checkEtcdLocks(ops)...); (len(wrong) == 0) != (name == "") {
			t.Errorf("%q: %v", name, wrong)
		}
	}
}
