package shards

import (
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/members"
)

// A leader has more work than the other members. After failures one machine may lead many shards.
// Machines are identified by their host names.

// spreadLeaders transfers leaderships until all machines lead about the same number of shards. A
// shard whose transfer fails keeps its leader.
func (c *Cluster) spreadLeaders(t *slot.Table) {
	groups := make([]Group, len(t.Shards))
	_ = forEachShard(t, func(i int, id uint64) error {
		if h, err := c.fetchHello(id, true); err == nil && h.HasLeader && len(h.Nodes) > 0 {
			groups[i] = h.Group
		}
		return nil
	})
	chosen := chooseLeaders(groups)
	_ = forEachShard(t, func(i int, id uint64) error {
		if chosen[i] == 0 {
			return nil
		}
		if _, err := c.call(id, callTimeout, "LEAD", peerRequest{Node: groups[i].Nodes[chosen[i]].ID}); err != nil {
			c.o.Log.Warn("A shard keeps its leader", "shard", members.FormatID(id), "err", err)
		}
		return nil
	})
}

// chooseLeaders returns for each group the index of the node that should lead it. That is 0 if the
// leader stays. A leadership moves only to a machine that has at least two fewer, so each step
// makes the counts more even, and the loop ends.
func chooseLeaders(groups []Group) []int {
	chosen, leads := make([]int, len(groups)), map[string]int{}
	for _, g := range groups {
		if len(g.Nodes) > 0 {
			leads[g.Nodes[0].Host]++
		}
	}
	for moved := true; moved; {
		moved = false
		for i, g := range groups {
			for at, n := range g.Nodes {
				if from := g.Nodes[chosen[i]].Host; n.Up && n.IsVoter && leads[n.Host]+2 <= leads[from] {
					leads[from]--
					leads[n.Host]++
					chosen[i], moved = at, true
				}
			}
		}
	}
	return chosen
}
