package shards

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/members"
)

// assignSlotsTimeout is how long FOLLOW waits for the empty slots to reach their shards.
const assignSlotsTimeout = 2 * time.Minute

// redisClusterMaster is a master of a Redis Cluster.
type redisClusterMaster struct {
	address string
	slots   slot.Set
}

// replicateCluster gives each shard the slots of one master of a Redis Cluster, and makes the shard
// replicate from that master. After a failover in that cluster, the same command finds the new
// masters.
func (c *Cluster) replicateCluster(t *slot.Table, address string) error {
	if _, err := c.findShard(t, address); err == nil {
		return errors.New(address + " is a node of this cluster")
	}
	if t.IsWhole(0) {
		return errors.New("that cluster divides database 0, and this one does not: see shard-databases")
	}
	masters, err := c.mastersAt(address)
	if err != nil {
		return atAddress(address, err)
	}
	if len(masters) != len(t.Shards) {
		return fmt.Errorf("that cluster has %d masters with slots, and this one has %d shards: each shard follows one master",
			len(masters), len(t.Shards))
	}
	err = forEachShard(t, func(_ int, id uint64) error {
		h, err := c.fetchHello(id, true)
		if err == nil && h.Keys > 0 && h.ReplicaOf == "" {
			err = fmt.Errorf("shard %s has keys, which those of the other cluster would replace: remove them with FLUSHALL first",
				members.FormatID(id))
		}
		return err
	})
	if err == nil {
		err = c.stopMoves(t)
	}
	if err == nil {
		err = forEachShard(t, func(i int, id uint64) error { return c.assignSlots(id, masters[i].slots) })
	}
	if err != nil {
		return err
	}
	return c.setSources(t, masters)
}

// assignSlots returns when a shard serves exactly these slots.
func (c *Cluster) assignSlots(id uint64, slots slot.Set) error {
	for end := time.Now().Add(assignSlotsTimeout); time.Now().Before(end) && c.ctx.Err() == nil; c.sleep(jobEvery) {
		h, err := c.fetchHello(id, true)
		if err != nil || h.Table.Served() == slots && h.Table.Handoff == nil {
			return err
		}
		if missing := slots.Without(h.Table.Served()).Without(h.Table.Wanted); !missing.Empty() {
			if _, err := c.changeAt(id, slot.Change{Op: slot.RequestSlots, Slots: missing}); err != nil {
				return err
			}
		}
	}
	return errors.New("the slots have not reached their shards yet: see RAFT SHARD LIST, and repeat the command")
}

func (c *Cluster) setSources(t *slot.Table, masters []redisClusterMaster) error {
	return forEachShard(t, func(i int, id uint64) error {
		_, err := c.call(id, callTimeout, "FOLLOW", peerRequest{Linearizable: true, Data: []byte(masters[i].address)})
		return err
	})
}

// mastersAt asks a node of a Redis Cluster for the masters, in the order of their lowest slots.
func (c *Cluster) mastersAt(address string) ([]redisClusterMaster, error) {
	r, err := c.o.CallRedis(c.ctx, address, callTimeout, "CLUSTER", "SLOTS")
	if err != nil {
		return nil, err
	}
	asked, _, _ := net.SplitHostPort(address)
	var owners [slot.Count]string
	for _, span := range r.List {
		var slots slot.Set
		if len(span.List) < 3 || len(span.List[2].List) < 2 || slots.UnmarshalText([]byte(span.List[0].Text+"-"+span.List[1].Text)) != nil {
			return nil, client.ErrReply
		}
		node := net.JoinHostPort(cmp.Or(span.List[2].List[0].Text, asked), span.List[2].List[1].Text)
		for first, last := range slots.Ranges() {
			for n := first; n <= last; n++ {
				owners[n] = node
			}
		}
	}
	var list []redisClusterMaster
	for n, owner := range &owners {
		if owner == "" {
			return nil, fmt.Errorf("slot %d has no master", n)
		}
		i := slices.IndexFunc(list, func(m redisClusterMaster) bool { return m.address == owner })
		if i < 0 {
			i, list = len(list), append(list, redisClusterMaster{address: owner})
		}
		list[i].slots.AddRange(n, n)
	}
	return list, nil
}
