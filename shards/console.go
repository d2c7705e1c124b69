package shards

import (
	"context"

	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/members"
)

// This file carries the requests of the web console between shards. It does not look into them.

// IDs returns the ID of this shard, and those of all shards. It returns none if the group is not a
// shard, or is suspended.
func (c *Cluster) IDs() (own string, all []string) {
	t := c.machine.Slots()
	if t == nil || t.Suspended {
		return "", nil
	}
	for _, s := range t.Shards {
		all = append(all, members.FormatID(s.ID))
	}
	return members.FormatID(t.Self), all
}

// OwnerOf returns the ID of the shard that owns a key, or "" if the group is not a shard.
func (c *Cluster) OwnerOf(db uint32, key []byte) string {
	t := c.machine.Slots()
	if t == nil {
		return ""
	}
	id, _ := c.owner(t, t.SlotOf(db, key))
	return members.FormatID(id)
}

// CallConsole passes a request to Options.ServeConsole on a node of another shard.
func (c *Cluster) CallConsole(ctx context.Context, shard string, data []byte) ([]byte, error) {
	t := c.machine.Slots()
	if t == nil {
		return nil, slot.ErrNotShard
	}
	id, err := c.findShard(t, shard)
	if err != nil {
		return nil, err
	}
	if c.isSilent(id) {
		return nil, errSilent
	}
	type outcome struct {
		a   *peerResponse
		err error
	}
	done := make(chan outcome, 1)
	c.Go(func() {
		a, err := c.call(id, callTimeout, "CONSOLE", peerRequest{Data: data})
		done <- outcome{a, err}
	})
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case o := <-done:
		if o.err != nil {
			return nil, o.err
		}
		return o.a.Data, nil
	}
}
