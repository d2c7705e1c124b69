package shards

import (
	"errors"
	"slices"

	"github.com/redoubt-db/redoubt/internal/slot"
)

var errOtherSuccessor = errors.New("another group has replaced this shard")

// RejoinResumed does in the background what an operator does for a restored shard, if this group
// has resumed from the given ones after a loss of data: RAFT SHARD REJOIN, and MOVE for slots whose
// keys are lost.
func RejoinResumed(c *Cluster, predecessors []uint64) {
	if len(predecessors) == 0 {
		return
	}
	c.Go(func() {
		for logged := ""; c.ctx.Err() == nil; c.sleep(jobEvery) {
			t := c.machine.Slots()
			if t == nil || t.Shard(t.Self) == nil || !t.Suspended && t.Lost.Empty() {
				return
			}
			if !c.o.IsLeader() {
				continue
			}
			if err := rejoinResumed(c, t, predecessors); err != nil && err.Error() != logged {
				logged = err.Error()
				c.o.Log.Warn("This shard has resumed, and does not serve all its slots yet", "reason", err)
			}
		}
	})
}

func rejoinResumed(c *Cluster, t *slot.Table, predecessors []uint64) error {
	if !t.Suspended {
		return c.change(slot.Change{Op: slot.RequestSlots, Slots: t.Lost}, nil)
	}
	own := c.o.DescribeGroup().ID
	err := forEachShard(t, func(_ int, id uint64) error {
		h, err := c.fetchHello(id, true)
		if err != nil {
			return err
		}
		if known := h.Table.IdentityOf(t.Self); known.Generation > 0 && known.Group != own && !slices.Contains(predecessors, known.Group) {
			return errOtherSuccessor
		}
		return nil
	})
	if err != nil {
		return err
	}
	return c.rejoin(nil)
}
