package shards

import (
	"cmp"
	"slices"
	"sync"

	"github.com/redoubt-db/redoubt/internal/slot"
)

const (
	// slotWeight is how many bytes a slot counts for in addition to its keys, so that a cluster
	// with little data divides the slots evenly.
	slotWeight = 64
	// A shard gives no slots away unless it exceeds its share by more than 1/toleranceDivisor.
	toleranceDivisor = 100
)

// shardPlan is one shard's part in a rebalancing plan.
type shardPlan struct {
	slots         slot.Set // the slots that it owns or has requested
	isLeaving     bool
	incomingSlots slot.Set
	weightBytes   int64
}

// plan decides which slots each shard gets. Leaving shards give up all their slots; if even is set,
// the others give up what exceeds their share. Slots are taken from the end, and one shard is
// filled after the other, so that ranges stay long.
func plan(list []shardPlan, sizes []SlotSize, even bool) {
	var total int64
	var staying []*shardPlan
	for i := range list {
		h := &list[i]
		for first, last := range h.slots.Ranges() {
			for _, size := range sizes[first : last+1] {
				h.weightBytes += size.Bytes + slotWeight
			}
		}
		if total += h.weightBytes; !h.isLeaving {
			staying = append(staying, h)
		}
	}
	if others := int64(len(staying) - 1); others > 0 {
		whole := min(sizes[slot.Whole].Bytes, total/others) // with that much, the first shard gives up all slots
		list[0].weightBytes += whole
		total += whole
	}
	share := total / int64(len(staying))
	var to *shardPlan
	for i := range list {
		from := &list[i]
		if !from.isLeaving && (!even || from.weightBytes <= share+share/toleranceDivisor) {
			continue
		}
		for n := slot.Count - 1; n >= 0; n-- {
			weight := sizes[n].Bytes + slotWeight
			if !from.slots.Has(n) || !from.isLeaving && from.weightBytes-weight/2 < share {
				continue
			}
			if to == nil || to.weightBytes+weight/2 > share {
				to = slices.MinFunc(staying, func(a, b *shardPlan) int { return cmp.Compare(a.weightBytes, b.weightBytes) })
			}
			if from.isLeaving || to.weightBytes+weight < from.weightBytes {
				to.incomingSlots.AddRange(n, n)
				from.weightBytes, to.weightBytes = from.weightBytes-weight, to.weightBytes+weight
			}
		}
	}
}

// balance replaces the moves in progress with moves that give all shards the same number of bytes.
// It spreads their leaders first.
func (c *Cluster) balance(t *slot.Table) error {
	if err := c.changeAll(t, slot.Change{Op: slot.StopMoves}, 0); err != nil {
		return err
	}
	c.spreadLeaders(t)
	list, err := c.plannedSlots(t)
	if err != nil {
		return err
	}
	return c.distribute(t, list, true)
}

// plannedSlots asks all shards which slots they will have when the current moves are done.
func (c *Cluster) plannedSlots(t *slot.Table) ([]shardPlan, error) {
	tables := make([]*slot.Table, len(t.Shards))
	err := forEachShard(t, func(i int, id uint64) error {
		h, err := c.syncTable(id)
		if err == nil {
			tables[i] = h.Table
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	spans, wanted := t.Spans, slot.Set{}
	for _, other := range tables {
		spans, wanted = spans.Merge(other.Spans), wanted.With(other.Wanted)
	}
	var list []shardPlan
	for i, s := range t.Shards {
		list = append(list, shardPlan{
			slots: spans.Of(s.ID).Without(wanted).Without(tables[i].Lost).With(tables[i].Wanted), isLeaving: s.Leaving,
		})
	}
	return list, nil
}

// distribute measures all slots, and sends each shard its part of the plan.
func (c *Cluster) distribute(t *slot.Table, list []shardPlan, even bool) error {
	var adding sync.Mutex
	sizes := make([]SlotSize, slot.Whole+1)
	err := forEachShard(t, func(_ int, id uint64) error {
		a, err := c.call(id, longCallTimeout, "SIZES", peerRequest{})
		adding.Lock()
		defer adding.Unlock()
		for n := 0; err == nil && n < min(len(a.Sizes), len(sizes)); n++ {
			sizes[n].Bytes += a.Sizes[n].Bytes
		}
		return err
	})
	if err != nil {
		return err
	}
	plan(list, sizes, even)
	return forEachShard(t, func(i int, id uint64) (err error) {
		if !list[i].incomingSlots.Empty() {
			_, err = c.changeAt(id, slot.Change{Op: slot.RequestSlots, Slots: list[i].incomingSlots})
		}
		return err
	})
}

// drain moves the slots of leaving shards to the others. It removes a shard from the list once that
// shard is empty and cannot receive more slots.
func (c *Cluster) drain(t *slot.Table) error {
	if t.Self != t.First() || !slices.ContainsFunc(t.Shards, func(s slot.Shard) bool {
		return s.Leaving
	}) || !c.operatorCommandMu.TryLock() {
		return nil
	}
	defer c.operatorCommandMu.Unlock()
	list, err := c.plannedSlots(t)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(list, func(h shardPlan) bool { return h.isLeaving && !h.slots.Empty() }) {
		return c.distribute(t, list, false)
	}
	for _, s := range t.Shards {
		h, _ := c.lastHello(s.ID)
		if !s.Leaving || h.Table == nil || h.Table.Version != t.Version || !h.Table.IsDrained() {
			continue
		}
		if err := c.mergeTable(h.Table); err != nil {
			return err
		}
		return c.change(slot.Change{Op: slot.RemoveShard, Shard: s.ID, Count: t.Version}, nil)
	}
	return nil
}
