package shards

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/members"
)

// An address does not identify a shard. Its members may get other addresses, and a restored group
// may replace it while the old group still has its disks. So each request names the group that
// sends it and the group that it is meant for, and the tables record which group each shard is.

// startupCheckMax is how long a starting node tries to reach another shard.
const startupCheckMax = silentMax

var errReplaced = errors.New("a restored group has replaced the group that asks")

// recordsIdentities reports whether this group's log keeps slot.GroupIdentity.
func (c *Cluster) recordsIdentities() bool {
	return c.machine.Semantics() >= uint64(keyspace.SemanticsOfShardIdentities)
}

// expectedIdentity returns the identity that another shard must present. A newer one may be known
// from the shard's last ShardStatus before this group's log has it.
func (c *Cluster) expectedIdentity(t *slot.Table, id uint64) slot.GroupIdentity {
	want := t.IdentityOf(id)
	if h, _ := c.lastHello(id); h.Table != nil && !h.Table.Suspended && h.identity().Generation > want.Generation {
		return h.identity()
	}
	return want
}

// identity needs a ShardStatus with a table.
func (s *ShardStatus) identity() slot.GroupIdentity { return s.Table.OwnIdentity(s.ID) }

// IsIntendedGroup reports whether this node belongs to the group for which a request is meant. A
// restored group always does: it serves no slots, and other restored shards have to reach it.
func (c *Cluster) IsIntendedGroup(t *slot.Table, want slot.GroupIdentity) bool {
	return want.Generation == 0 || t.Suspended || !want.Excludes(t.OwnIdentity(c.o.DescribeGroup().ID))
}

// fromReplacedGroup reports whether a request must be refused because of its sender. A replaced
// group may only learn of its replacement, or rejoin. This shard's own requests name no group.
func fromReplacedGroup(t *slot.Table, verb string, q *peerRequest) bool {
	rejoins := verb == "CHANGE" && q.Change != nil && (q.Change.Op == slot.Fence || q.Change.Op == slot.SetAddresses)
	return verb != "HELLO" && !rejoins && q.Sender.Group != 0 && t.IdentityOf(q.From).Excludes(q.Sender)
}

// CheckMembership returns when this node knows whether its group was replaced or removed while the
// node was down. The node must not serve clients before. If no other shard answers within
// startupCheckMax, the node serves anyway, as one shard's outage must not stop the others.
func (c *Cluster) CheckMembership() {
	c.logReplayed.Store(true) // shards that start together ask each other
	started := time.Now()
	for end := started.Add(startupCheckMax); c.ctx.Err() == nil; c.sleep(retryEvery) {
		t := c.machine.Slots()
		if t == nil || t.Suspended || len(t.Shards) == 1 && t.First() == t.Self {
			return
		}
		c.runUntil(end, func() {
			_ = forEachShard(t, func(_ int, id uint64) error {
				if id == t.Self {
					return nil
				}
				return c.pollPeer(id, true)
			})
		})
		answered, err := c.applyMembership(t, started)
		if err == nil && answered {
			return
		}
		if err == nil && time.Now().After(end) {
			c.o.Log.Warn("No other shard answers, so this shard serves its slots without knowing whether a restored group has replaced it")
			return
		}
	}
}

// applyMembership records in the log what the responses received after since say about this group.
func (c *Cluster) applyMembership(t *slot.Table, since time.Time) (answered bool, err error) {
	for _, s := range t.Shards {
		var h ShardStatus
		c.withPeer(s.ID, func(p *peerShard) {
			if !p.statusRequestedAt.Before(since) {
				h = p.lastStatus
			}
		})
		if h.Table == nil {
			continue
		}
		if answered = true; c.isReplaced(t, h.Table) || h.Table.Shard(t.Self) == nil {
			err = cmp.Or(err, c.mergeTable(h.Table))
		}
	}
	return answered, err
}

// runUntil runs work on a new goroutine, and waits for it until the deadline at most.
func (c *Cluster) runUntil(deadline time.Time, work func()) {
	ctx, cancel := context.WithDeadline(c.ctx, deadline)
	defer cancel()
	c.Go(func() {
		defer cancel()
		work()
	})
	<-ctx.Done()
}

// isReplaced reports whether another table records a later group of this shard.
func (c *Cluster) isReplaced(t, other *slot.Table) bool {
	recorded := other.IdentityOf(t.Self)
	return recorded.Generation > 0 && recorded.Excludes(t.OwnIdentity(c.o.DescribeGroup().ID))
}

// retire stops this group from serving. Like a restored group, it keeps its keys.
func (c *Cluster) retire(by *slot.Shard) error {
	err := c.change(slot.Change{Op: slot.Suspend}, nil)
	if err == nil {
		c.o.Log.Error("Another group has replaced this shard, so this one serves no slots. Stop it for good, or, to return to its data, "+
			"stop the other one and send RAFT SHARD REJOIN here",
			"group", members.FormatID(by.Group), "addresses", by.Addresses)
	}
	return err
}

// recordSender records the member addresses that the requesting shard has announced. A starting
// node sends its request with Linearizable. This node fetches its ShardStatus before it responds,
// so that clients are sent there as soon as it serves.
func (c *Cluster) recordSender(t *slot.Table, q *peerRequest) {
	if len(q.Addresses) == 0 || q.From == t.Self || t.Shard(q.From) == nil || c.expectedIdentity(t, q.From).Excludes(q.Sender) {
		return
	}
	missed := false
	c.withPeer(q.From, func(p *peerShard) {
		// Without a recorded identity, only the last answer tells which group the shard is.
		if h := &p.lastStatus; h.Table == nil || h.Table.Suspended || h.ID == q.Sender.Group || q.Sender.Generation > 0 {
			p.announcedAddresses, missed = q.Addresses, p.lastPollFailed
		}
	})
	if missed && q.Linearizable {
		c.runUntil(time.Now().Add(jobEvery), func() { _, _ = c.fetchHello(q.From, false) })
	}
}

// candidateAddresses returns where an unresponsive shard may be now, according to itself and to the
// other shards. The caller holds mu.
func (c *Cluster) candidateAddresses(id uint64) []string {
	var list []string
	for _, p := range c.peersByShardID {
		if t := p.lastStatus.Table; t != nil && !t.Suspended && t.Shard(id) != nil {
			list = append(list, t.Shard(id).Addresses...)
		}
	}
	slices.Sort(list)
	return slices.Concat(c.peersByShardID[id].announcedAddresses, slices.Compact(list))
}

// relocate serves RAFT SHARD ADD with the new address of a shard that does not answer at its old
// ones. It reports false if the address is not that of such a shard. It needs no third shard.
func (c *Cluster) relocate(t *slot.Table, address string) (done bool, err error) {
	missing := func(s slot.Shard) (is bool) {
		c.withPeer(s.ID, func(p *peerShard) {
			is = s.ID != t.Self && (p.lastPollFailed || time.Since(p.statusRequestedAt) > helloEvery+helloTimeout)
		})
		return is
	}
	if !slices.ContainsFunc(t.Shards, missing) { // a new group would log the key of the shards as a wrong password
		return false, nil
	}
	a, _, err := c.callAddress(address, callTimeout, "HELLO", &peerRequest{Cluster: t.Cluster, Linearizable: true})
	if err != nil || a.Hello.Table == nil || a.Hello.Table.Self == t.Self || !t.IsActive(a.Hello.Table.Self) {
		return false, nil
	}
	return true, c.recordLocation(t, address, a.Hello)
}

// recordLocation records the addresses of a shard of this cluster whose new address an operator has
// given.
func (c *Cluster) recordLocation(t *slot.Table, address string, h *ShardStatus) error {
	id := h.Table.Self
	now, err := c.fetchHello(id, true)
	switch {
	case h.Table.Suspended || c.expectedIdentity(t, id).Excludes(h.identity()) || err == nil && now.ID != h.ID && !now.Table.Suspended:
		return errors.New(address + " was restored from a backup of a shard, or was replaced by one: see RAFT SHARD REJOIN")
	case err == nil && now.ID == h.ID:
		return nil
	}
	if err := c.locate(h); err != nil {
		return err
	}
	_, err = c.fetchHello(id, true)
	return err
}
