package shards

import (
	"errors"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/internal/nodestate"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/members"
)

// A shard that has lost its disks starts again as a new group, which would serve all keys. The
// other shards stop sending clients there, but clients remember the address. So these shards claim
// the address, and the node then refuses commands on keys. They log in as for RAFT SHARD ADD, so a
// claim needs the same rights. A claim is kept in memory only: the shards repeat it.

// claimableFor is how long after its first start a group accepts a claim although it has keys.
// Clients of the lost shard may have written them. Older data belong to another application.
const claimableFor = time.Minute

// claimState is guarded by Cluster.mu.
type claimState struct {
	nodeStartedAt      time.Time // when this node started
	declaredStandalone bool      // the operator has declared that this group is meant to be standalone
}

// isWrongGroup reports whether an error comes from a node that is not a member of the requested
// shard.
func isWrongGroup(err error) bool {
	return isError(err, errOtherShard) || err != nil && strings.HasPrefix(err.Error(), "WRONGPASS")
}

// claim tells the node at an address that a shard is expected there. The node may refuse.
func (c *Cluster) claim(t *slot.Table, id uint64, address string) {
	if l, err := c.dial(c.ctx, address, ""); err == nil {
		defer l.close()
		q := peerRequest{Cluster: t.Cluster, From: t.Self, To: id, Addresses: t.Shard(id).Addresses}
		if _, err := l.call(helloTimeout, "CLAIM", &q); err == nil {
			c.offerSuccession(l, t, id)
		}
	}
}

// acceptClaim answers CLAIM, also while the node starts. addresses are those of the shard.
func (c *Cluster) acceptClaim(shard uint64, addresses []string) error {
	isNew := (c.o.IsNewGroup() || c.maySucceed(addresses) && c.o.IsFirstStartup()) && time.Since(c.claims.nodeStartedAt) < claimableFor
	if c.o.ShardsPassword() != "" || !isNew && (!c.logReplayed.Load() || !c.isEmpty()) {
		return errors.New("this group is not new")
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.claims.declaredStandalone || c.machine.Slots() != nil || c.isClaimed() {
		return nil
	}
	c.o.State.Set(nodestate.ClaimedByCluster, "a cluster expects its shard "+members.FormatID(shard)+
		" at this address, but this is a new group: "+
		"restore the shard, or remove it with FORCE and ADD this group, or send RAFT SHARD ALONE here")
	c.o.Log.Error("A cluster expects one of its shards at this address. This new group refuses commands on keys",
		"shard", members.FormatID(shard))
	return nil
}

func (c *Cluster) isEmpty() (empty bool) {
	_ = withReadLock(c.machine, func(s *keyspace.Space) { empty = countKeys(s) == 0 })
	return empty
}

func (c *Cluster) isClaimed() bool { return c.o.State.Has(nodestate.ClaimedByCluster) }

// rejectClaims clears a claim, and ignores further ones until the node restarts. It reports whether
// there was one.
func (c *Cluster) rejectClaims() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	had := c.o.State.Set(nodestate.ClaimedByCluster, "")
	c.claims.declaredStandalone = c.claims.declaredStandalone || had
	return had
}
