package shards

import (
	"cmp"
	"slices"
	"sync"

	"github.com/redoubt-db/redoubt/shards/slot"
)

const (
	// slotWeight is how many bytes a slot counts for in addition to its keys. So a cluster with few data divides the slots evenly.
	slotWeight = 64
	// evenEnough: a shard gives nothing away while it has less than its share and 1/evenEnough of that.
	evenEnough = 100
)

// holding is a shard in a plan.
type holding struct {
	slots   slot.Set // that it has, or has asked for
	leaving bool
	gets    slot.Set
	bytes   int64
}

// plan decides which slots each shard gets. Shards that leave give all of theirs; with even, the others give what is above their share. They
// give from the end, and one shard is filled after the other, so that ranges stay long.
func plan(list []holding, sizes []Size, even bool) {
	var total int64
	var staying []*holding
	for i := range list {
		h := &list[i]
		for first, last := range h.slots.Ranges() {
			for _, size := range sizes[first : last+1] {
				h.bytes += size.Bytes + slotWeight
			}
		}
		if total += h.bytes; !h.leaving {
			staying = append(staying, h)
		}
	}
	share := total / int64(len(staying))
	var to *holding
	for i := range list {
		from := &list[i]
		if !from.leaving && (!even || from.bytes <= share+share/evenEnough) {
			continue
		}
		for n := slot.Count - 1; n >= 0; n-- {
			weight := sizes[n].Bytes + slotWeight
			if !from.slots.Has(n) || !from.leaving && from.bytes-weight/2 < share {
				continue
			}
			if to == nil || to.bytes+weight/2 > share {
				to = slices.MinFunc(staying, func(a, b *holding) int { return cmp.Compare(a.bytes, b.bytes) })
			}
			if from.leaving || to.bytes+weight < from.bytes {
				to.gets.AddRange(n, n)
				from.bytes, to.bytes = from.bytes-weight, to.bytes+weight
			}
		}
	}
}

// balance replaces the moves that are under way by those that give all shards equally many bytes. Before that it spreads their leaders.
func (c *Cluster) balance(t *slot.Table) error {
	if err := c.changeAll(t, slot.Change{Op: slot.Stop}, 0); err != nil {
		return err
	}
	c.spreadLeaders(t)
	list, err := c.holdings(t)
	if err != nil {
		return err
	}
	return c.distribute(t, list, true)
}

// holdings asks all shards which slots they will have when the present moves are done.
func (c *Cluster) holdings(t *slot.Table) ([]holding, error) {
	tables := make([]*slot.Table, len(t.Shards))
	err := each(t, func(i int, id uint64) error {
		h, err := c.catchUp(id)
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
	var list []holding
	for i, s := range t.Shards {
		list = append(list, holding{slots: spans.Of(s.ID).Without(wanted).Without(tables[i].Lost).With(tables[i].Wanted), leaving: s.Leaving})
	}
	return list, nil
}

// distribute measures all slots, and tells the shards their parts of the plan.
func (c *Cluster) distribute(t *slot.Table, list []holding, even bool) error {
	var adding sync.Mutex
	sizes := make([]Size, slot.Count)
	err := each(t, func(_ int, id uint64) error {
		a, err := c.ask(id, longMax, "SIZES", question{})
		adding.Lock()
		defer adding.Unlock()
		for n := 0; err == nil && n < min(len(a.Sizes), slot.Count); n++ {
			sizes[n].Bytes += a.Sizes[n].Bytes
		}
		return err
	})
	if err != nil {
		return err
	}
	plan(list, sizes, even)
	return each(t, func(i int, id uint64) (err error) {
		if !list[i].gets.Empty() {
			_, err = c.changeAt(id, slot.Change{Op: slot.Want, Slots: list[i].gets})
		}
		return err
	})
}

// drain sends the slots of leaving shards to the others. It removes a shard from the list when that has nothing left, and can get nothing more.
func (c *Cluster) drain(t *slot.Table) error {
	if t.Self != t.First() || !slices.ContainsFunc(t.Shards, func(s slot.Shard) bool { return s.Leaving }) || !c.operating.TryLock() {
		return nil
	}
	defer c.operating.Unlock()
	list, err := c.holdings(t)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(list, func(h holding) bool { return h.leaving && !h.slots.Empty() }) {
		return c.distribute(t, list, false)
	}
	for _, s := range t.Shards {
		h, _ := c.lastHello(s.ID)
		if !s.Leaving || h.Table == nil || h.Table.Version != t.Version || !h.Table.Bare() {
			continue
		}
		if err := c.learn(h.Table); err != nil {
			return err
		}
		return c.change(slot.Change{Op: slot.Unlist, Shard: s.ID, Count: t.Version}, nil)
	}
	return nil
}
