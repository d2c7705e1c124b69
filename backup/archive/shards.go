package archive

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redoubt-db/redoubt/internal/slot"
)

// Shard is the backup of one shard at a time.
type Shard struct {
	GroupID, ShardID uint64
	Slots            slot.Set
}

// Shards returns the shards whose backups cover the end of a second, by their lowest slots. Those
// without slots come last. It fails unless each slot is in exactly one of them.
func (r Reader) Shards(ctx context.Context, second time.Time) (list []Shard, err error) {
	ids, err := r.Groups(ctx)
	if err != nil {
		return nil, err
	}
	var details strings.Builder
	var all slot.Set
	count := 0
	for _, id := range ids {
		g := groupStore{r.Store, id}
		c, err := g.catalog(ctx)
		if err != nil {
			return nil, err
		}
		var objects []*backupObject
		if c, err = c.chooseHistory(""); err == nil {
			objects, err = c.plan(RestoreTarget{Time: second})
		}
		if err != nil { // it may be a former group
			fmt.Fprintf(&details, "\ngroup %016x: %v", id, err)
			continue
		}
		s, err := g.shardAt(ctx, objects, second)
		if err != nil {
			return nil, err
		}
		if s.ShardID != 0 {
			list = append(list, s)
			all = all.With(s.Slots)
			count += s.Slots.Len()
			fmt.Fprintf(&details, "\ngroup %016x has the slots %q", id, s.Slots)
		}
	}
	if all.Len() != slot.Count || count != slot.Count {
		return nil, fmt.Errorf("at %s the backups do not have each slot exactly once: choose another second if slots were moving, or "+
			"restore each shard with --group%s", formatSecond(second.Unix()), &details)
	}
	slices.SortStableFunc(list, func(a, b Shard) int { return cmp.Compare(lowestSlot(a.Slots), lowestSlot(b.Slots)) })
	return list, nil
}

// shardAt describes the result of a plan. Its ShardID is 0 if the group was not a shard.
func (g groupStore) shardAt(ctx context.Context, objects []*backupObject, second time.Time) (s Shard, err error) {
	last := objects[len(objects)-1]
	h, err := g.header(ctx, last)
	if err == nil && h.SlotsChanged && last.to.second() != second.Unix() { // see RestoreTarget.cut
		last = objects[len(objects)-2]
		h, err = g.header(ctx, last)
	}
	if s = (Shard{GroupID: g.groupID, ShardID: h.Shard}); err == nil {
		err = s.Slots.UnmarshalText([]byte(h.Slots))
	}
	if err != nil {
		return s, fmt.Errorf("%s: %w", g.path(last.name()), err)
	}
	return s, nil
}

func lowestSlot(s slot.Set) int {
	for first := range s.Ranges() {
		return first
	}
	return slot.Count
}
