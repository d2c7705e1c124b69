package shards

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/members"
)

// This file has the commands for a shard whose group is lost.

// rejoin lets a restored shard serve again. This is not automatic, since a backup may also be
// restored for inspection while the original shard still runs. addresses are those of other shards
// that were restored at new addresses too.
func (c *Cluster) rejoin(addresses [][]byte) error {
	t, own := c.machine.Slots(), c.o.DescribeGroup()
	if t == nil || !t.Suspended {
		return errors.New("this group is not a shard that was restored")
	}
	for _, address := range addresses {
		a, _, err := c.callAddress(string(address), callTimeout, "HELLO", &peerRequest{Cluster: t.Cluster})
		if err == nil && a.Hello.Table != nil {
			err = c.locate(a.Hello)
		}
		if err != nil {
			return atAddress(string(address), err)
		}
	}
	identity := slot.GroupIdentity{Group: own.ID}
	for version := uint64(0); ; version = t.Version { // the others may know of more shards
		if t = c.machine.Slots(); t == nil || t.Shard(t.Self) == nil {
			return errors.New("the cluster has removed this shard: RAFT SHARD ALONE makes its keys readable")
		}
		if t.Version == version {
			break
		}
		generation, err := c.checkOldGroupStopped(t, own.ID)
		identity.Generation = generation + 1
		if err == nil {
			err = c.changeAll(t, slot.Change{Op: slot.Fence, Shard: t.Self}, t.Self)
		}
		if now := c.machine.Slots(); err != nil && now != nil && now.Version == t.Version {
			return err
		}
	}
	if err := c.changeAll(t, slot.Change{Op: slot.SetAddresses, Shard: t.Self, Addresses: own.addresses(), GroupIdentity: identity},
		0); err != nil {
		return err
	}
	if !t.Lost.Empty() {
		c.o.Log.Error("This shard got slots after its backup was made, and their keys are lost. RAFT SHARD MOVE to this shard has it "+
			"serve them empty", "slots", t.Lost)
	}
	return c.change(slot.Change{Op: slot.Resume}, nil)
}

func (c *Cluster) locate(h *ShardStatus) error {
	if err := c.mergeTable(h.Table); err != nil {
		return err
	}
	return c.change(slot.Change{Op: slot.SetAddresses, Shard: h.Table.Self, Addresses: h.addresses()}, nil)
}

// checkOldGroupStopped returns an error if a member of the group that this one replaces still
// answers, at any address that a shard knows. It also returns the highest generation that a shard
// records for this one.
func (c *Cluster) checkOldGroupStopped(t *slot.Table, group uint64) (generation uint64, err error) {
	known, generations := make([][]string, len(t.Shards)), make([]uint64, len(t.Shards))
	err = forEachShard(t, func(i int, id uint64) error {
		h, err := c.fetchHello(id, true)
		if err == nil && h.Table.Shard(t.Self) != nil {
			known[i], generations[i] = h.Table.Shard(t.Self).Addresses, h.Table.IdentityOf(t.Self).Generation
		}
		return err
	})
	for _, address := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(known...)))) {
		if c.isRunningAt(address, t, t.Self, group) {
			return 0, errors.New("this shard still runs at " + address + ": stop all of its old members for good first")
		}
	}
	for _, s := range t.Shards { // a shard that does not answer may have been removed
		if h, fresh := c.lastHello(s.ID); fresh {
			err = cmp.Or(c.mergeTable(h.Table), err)
		}
	}
	return slices.Max(generations), err
}

// isRunningAt reports whether the node at an address is a member of a shard, in a group other than
// exceptGroup. A node that is still starting counts as one.
func (c *Cluster) isRunningAt(address string, t *slot.Table, id, exceptGroup uint64) bool {
	a, _, err := c.callAddress(address, callTimeout, "HELLO", &peerRequest{Cluster: t.Cluster, To: id})
	if err != nil {
		return strings.HasPrefix(err.Error(), "LOADING")
	}
	return a.Hello.ID != exceptGroup
}

// forceRemove removes a shard that is permanently lost. The first shard serves its slots, without
// their keys.
func (c *Cluster) forceRemove(t *slot.Table, name string) error {
	id, err := c.findShard(t, name)
	if err != nil {
		return err
	}
	for _, address := range c.addresses(t, id) {
		if c.isRunningAt(address, t, id, 0) {
			return errors.New(address + " answers, and FORCE would lose its keys: remove the shard without FORCE, or see `redoubt recover`")
		}
	}
	if err := c.changeAll(t, slot.Change{Op: slot.Fence, Shard: id}, id); err != nil {
		return err
	}
	if err := c.change(slot.Change{Op: slot.ForceRemove, Shard: id}, nil); err != nil {
		return err
	}
	c.o.Log.Warn("A shard was removed by force. This one serves its slots, without their keys", "shard", members.FormatID(id))
	c.announce()
	return nil
}
