package etcd

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

// TestGroup manages three nodes with etcdctl, and kills two of them under a watch and a lock.
func TestGroup(t *testing.T) {
	t.Parallel()
	rig := cluster.MustRig(t, program, "--bind", "127.0.0.1")
	var addresses, ids []string
	for i := range 3 {
		n, port := must(rig.Add()), must(process.FreePort())
		n.Args = []string{"--etcd-port", strconv.Itoa(port)}
		if err := n.Start([]string{"--join", rig.Nodes[0].Addr(), "--join-as", "learner"}[:2*i]...); err != nil {
			t.Fatal(err)
		}
		addresses, ids = append(addresses, local(port)), append(ids, must(n.Info())["node"])
	}
	says := func(line, want string, times int) {
		t.Helper()
		process.Eventually(t, func() error {
			if out, _ := etcdctl(t, strings.Join(addresses, ","), line); strings.Count(out, want) != times {
				return fmt.Errorf("%s:\n%s\nwant %q %d times", line, out, want, times)
			}
			return nil
		})
	}
	says("member list", ", true", 1)
	says("member promote "+ids[2], "promoted", 1)
	says("member list", ", false", 3)
	says("endpoint health --cluster", "is healthy", 3)
	says("move-leader "+ids[1], "Leadership transferred", 1)
	says("endpoint status", "true", 1)
	says("member add more --peer-urls http://127.0.0.1:1", "Error: rpc error: code = Unimplemented", 1)

	ctx, c := within(t), dial(t, addresses[0])
	if err := c.Sync(ctx); err != nil || len(c.Endpoints()) != 3 {
		t.Fatalf("the client knows %v: %v", c.Endpoints(), err)
	}
	hash := must(c.HashKV(ctx, addresses[0], 1)).Hash
	says("endpoint hashkv --rev 1", fmt.Sprint(", ", hash), 3)

	// The watch and the lock's session begin on the leader.
	leader := slices.Index(rig.Nodes, must(rig.Leader()))
	holder := session(t, addresses[leader])
	events, lock := holder.Client().Watch(ctx, "count"), concurrency.NewMutex(holder, "lock")
	process.Eventually(t, func() error { return lock.Lock(ctx) })
	holder.Client().SetEndpoints(addresses...)
	put := func() error { _, err := c.Put(ctx, "count", ""); return err }
	for i := range 20 {
		if process.Eventually(t, put); i == 10 {
			rig.Nodes[leader].Kill()
		}
	}
	last, seen := must(c.Get(ctx, "count")).Kvs[0], int64(0)
	if recordEvents(t, events, last.ModRevision, nil, func(...any) { seen++ }); seen != last.Version {
		t.Errorf("%d events of %d puts", seen, last.Version)
	}
	addresses = slices.Delete(addresses, leader, leader+1)
	if err := concurrency.NewMutex(session(t, addresses...), "lock").TryLock(ctx); !errors.Is(err, concurrency.ErrLocked) {
		t.Errorf("TryLock of a lock that is held: %v", err)
	}
	says("member remove "+ids[leader], "removed", 1)
	says("member list", "started", 2)

	alone := dial(t, addresses[0])
	led := alone.Watch(clientv3.WithRequireLeader(ctx), "count")
	rig.Running()[1].Kill()
	if r := <-led; !errors.Is(r.Err(), rpctypes.ErrNoLeader) {
		t.Errorf("a watch that requires a leader ends with %v", r.Err())
	}
	if got := must(alone.Get(ctx, "count", clientv3.WithSerializable())).Count; got != 1 {
		t.Errorf("a serializable read without a quorum finds %d keys", got)
	}
}
