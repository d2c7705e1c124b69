package shards

import (
	"cmp"
	"errors"
	"slices"

	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/members"
)

// In a cache, a claimed group takes the place of the lost shard. Another shard gives it its table,
// users, functions and directives. The group is then like one that was restored from a backup
// without keys, and rejoins in the same way. So it can replace the first shard too.
//
// Its members must run at all addresses of the shard. Only that shows that the old group is gone,
// and not just cut off.

var errNoSuccessor = errors.New("this group cannot take the place of that shard")

// replacesLostShards also requires cross-shard, since a configuration of an earlier release may
// rely on disks that are mounted late.
func (c *Cluster) replacesLostShards() bool {
	return c.o.Conf.Bool("resume-after-data-loss") && c.o.Conf.String("cross-shard") == "split"
}

// offerSuccession asks a group that has accepted a claim to become the shard.
func (c *Cluster) offerSuccession(l *peerConn, t *slot.Table, id uint64) {
	if !c.replacesLostShards() || !c.o.IsLeader() {
		return
	}
	if common, err := c.ownCommon(); err == nil {
		join := slot.Change{Op: slot.JoinCluster, Shard: id, Table: t, Predecessor: cmp.Or(c.expectedIdentity(t, id).Group, id)}
		_, _ = l.call(helloTimeout, "SUCCEED", &peerRequest{Change: &join, Data: common.encoded}) // the next claim repeats it
	}
}

// acceptSuccession answers SUCCEED.
func (c *Cluster) acceptSuccession(join *slot.Change, common []byte) error {
	if join == nil || join.Op != slot.JoinCluster || join.Table == nil || join.Table.Shard(join.Shard) == nil {
		return errBadRequest
	}
	if !c.isClaimed() || !c.maySucceed(join.Table.Shard(join.Shard).Addresses) {
		return errNoSuccessor
	}
	err := c.change(*join, common)
	if err == nil {
		c.o.Log.Warn("A shard of a cache has lost all its disks. This group takes its place, without keys",
			"shard", members.FormatID(join.Shard))
	}
	return err
}

// maySucceed reports whether this group is a cache whose members have exactly these addresses. With
// more, it is probably another cache that reuses some.
func (c *Cluster) maySucceed(addresses []string) bool {
	if len(addresses) == 0 || !c.logReplayed.Load() || !c.replacesLostShards() ||
		c.machine.Semantics() < uint64(keyspace.SemanticsOfEmptiedShards) {
		return false
	}
	own := c.o.DescribeGroup()
	return slices.Equal(slices.Sorted(slices.Values(own.addresses())), slices.Sorted(slices.Values(addresses)))
}

// replacePredecessor rejoins the cluster, once members answer at all addresses of the shard.
func (c *Cluster) replacePredecessor(t *slot.Table) error {
	if t.Predecessor == 0 || t.Shard(t.Self) == nil {
		return nil
	}
	for _, n := range c.o.DescribeGroup().Nodes {
		if !n.Up && slices.Contains(t.Shard(t.Self).Addresses, n.address()) {
			return errors.New("the member at " + n.address() + " does not answer")
		}
	}
	return rejoinResumed(c, t, []uint64{t.Predecessor})
}

// NotReadyReason returns why load balancers should send no clients to this group, or "".
func (c *Cluster) NotReadyReason(mustBeShard bool) string {
	switch t := c.machine.Slots(); {
	case c.isClaimed():
		return "claimed by a cluster"
	case t != nil && t.Predecessor != 0:
		return "rejoining its cluster"
	case mustBeShard && (t == nil || t.Suspended || t.Shard(t.Self) == nil):
		return "not in a cluster"
	}
	return ""
}
