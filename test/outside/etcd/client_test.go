package etcd

import (
	"strconv"
	"strings"
	"sync"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

func session(t *testing.T, addresses ...string) *concurrency.Session {
	s := must(concurrency.NewSession(dial(t, addresses...), concurrency.WithTTL(300)))
	t.Cleanup(s.Orphan)
	return s
}

func TestLocksAndElections(t *testing.T) {
	same(t, func(address string, note func(...any)) {
		ctx, a, b := within(t), session(t, address), session(t, address)
		c, done := a.Client(), make(chan error)

		first, second := concurrency.NewMutex(a, "lock"), concurrency.NewMutex(b, "lock")
		note("Lock", first.Lock(ctx), first.Header().Revision)
		note("TryLock", second.TryLock(ctx))
		queued := c.Watch(ctx, "lock/", clientv3.WithPrefix())
		go func() { done <- second.Lock(ctx) }()
		<-queued
		note("IsOwner", must(c.Txn(ctx).If(first.IsOwner()).Commit()).Succeeded)
		note("Unlock", first.Unlock(ctx))
		note("Lock of the next", <-done, second.Header().Revision)

		old, next := concurrency.NewElection(b, "vote"), concurrency.NewElection(a, "vote")
		_, err := old.Leader(ctx)
		note("Leader", err)
		note("Campaign", old.Campaign(ctx, "old"), old.Rev())
		leaders := next.Observe(ctx)
		note("Observe", string((<-leaders).Kvs[0].Value))
		note("Proclaim", old.Proclaim(ctx, "older"), next.Proclaim(ctx, "too early"))
		note("Observe", string((<-leaders).Kvs[0].Value))
		queued = c.Watch(ctx, "vote/", clientv3.WithPrefix())
		go func() { done <- next.Campaign(ctx, "next") }()
		<-queued
		note("Close of the leader's session", b.Close())
		note("Campaign of the next", <-done, next.Rev())
		note("Observe", string((<-leaders).Kvs[0].Value))
		note("TryLock of that session's lock", first.TryLock(ctx))
		note("Resign", next.Resign(ctx))

		var all sync.WaitGroup
		for range 20 {
			all.Go(func() {
				must(concurrency.NewSTM(c, func(s concurrency.STM) error {
					s.Put("tally", s.Get("tally")+"I")
					return nil
				}))
			})
		}
		all.Wait()
		note("STM", must(c.Get(ctx, "tally")).Kvs)
	})
}

func TestWatchesAndLimits(t *testing.T) {
	same(t, func(address string, note func(...any)) {
		ctx, c := within(t), dial(t, address)
		quiet := c.Watch(ctx, "quiet")
		for i := range 3 {
			must(c.Put(ctx, "large/"+strconv.Itoa(i), strings.Repeat("x", 1<<20)))
		}
		note("progress", c.RequestProgress(ctx), (<-quiet).Header.Revision)

		narrow := must(clientv3.New(clientv3.Config{
			Endpoints: []string{address}, MaxCallSendMsgSize: 1 << 20, MaxCallRecvMsgSize: 5 << 19,
		}))
		defer narrow.Close()
		deleted := narrow.Watch(ctx, "large/", clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithFragment())
		must(c.Delete(ctx, "large/", clientv3.WithPrefix()))
		for _, e := range (<-deleted).Events {
			note("in fragments", e.Type, e.Kv, len(e.PrevKv.Value))
		}

		_, err := c.Put(ctx, "too large", strings.Repeat("x", 1600<<10))
		note(err)
		var ops []clientv3.Op
		for i := range 129 {
			ops = append(ops, clientv3.OpPut(strconv.Itoa(i), ""))
		}
		for n := 127; n <= 129; n++ {
			_, err := c.Txn(ctx).Then(ops[:n]...).Commit()
			note(n, err)
		}
		_, err = c.Grant(ctx, 9_000_000_001)
		note(err)

		note("shortest lease", must(c.Grant(ctx, 0)).TTL)
		lease := must(c.Grant(ctx, 4)).ID
		rev := must(c.Put(ctx, "short", "", clientv3.WithLease(lease))).Header.Revision
		recordEvents(t, c.Watch(ctx, "short", clientv3.WithRev(1), clientv3.WithFilterPut()), rev+1, nil, note)
		note("expired", must(c.TimeToLive(ctx, lease)).TTL)

		must(c.Compact(ctx, rev))
		r := <-c.Watch(ctx, "short", clientv3.WithRev(rev-1))
		note("below the compaction", r.Err(), r.CompactRevision)
		note("at the compaction", len((<-c.Watch(ctx, "short", clientv3.WithRev(rev))).Events))
		must(c.Put(ctx, "0", "again"))
		must(c.Compact(ctx, rev+2))
		recordEvents(t, c.Watch(ctx, "0", clientv3.WithRev(rev+2), clientv3.WithPrevKV()), rev+2, nil, note)
	})
}
