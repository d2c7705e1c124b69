package archive

import (
	"context"
	"fmt"
	"time"

	"github.com/redoubt-db/redoubt/internal/slot"
)

// OtherShard is another shard of the cluster that has slots.
type OtherShard struct {
	GroupID       uint64
	Name          string
	LogTimeMillis int64 // when it last answered, by its own clock
}

// checkOtherShards fails unless each shard has recent objects in this group's location. The leader
// of a shard that uploads verifies the rest.
func (g groupStore) checkOtherShards(ctx context.Context, shards []OtherShard, s Settings) error {
	for _, shard := range shards {
		other := groupStore{g.store, shard.GroupID}
		newest, err := other.newest(ctx, shard.LogTimeMillis-(s.UploadInterval+time.Minute).Milliseconds())
		if err != nil {
			return fmt.Errorf("cannot list the backup of %s: %w", shard.Name, err)
		}
		if newest == nil {
			return fmt.Errorf("the slots of %s have no recent backup at this location: give all shards the same backup-url and "+
				"backup-interval", shard.Name)
		}
		if s.Recipients == "" {
			continue
		}
		if h, err := other.header(ctx, newest); err == nil && h.Recipients == "" {
			return fmt.Errorf("the backup of %s is not encrypted: give all shards the same backup-recipients", shard.Name)
		}
	}
	return nil
}

// MissingSlots returns the slots that no shard has at the end of its backup. It is empty if no
// group is a shard.
func MissingSlots(groups []Summary) slot.Set {
	missing, hasShards := slot.Range(0, slot.Count-1), false
	for _, s := range groups {
		var slots slot.Set
		if s.ShardID != 0 && slots.UnmarshalText([]byte(s.Slots)) == nil {
			missing, hasShards = missing.Without(slots), true
		}
	}
	if !hasShards {
		return slot.Set{}
	}
	return missing
}
