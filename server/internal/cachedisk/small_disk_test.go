package cachedisk

import (
	"math"
	"testing"

	"github.com/redoubt-db/redoubt/server/internal/diskspace"
)

func TestStoreReclaimsEarlyOnlyOnASmallDisk(t *testing.T) {
	store := &measurement{plan: plan{spareBytes: math.MaxInt64}}
	for sizes, want := range map[[2]int64]bool{{128, 159}: true, {128, 160}: false, {128, 0}: false, {0, 1}: false} {
		spare, margin := garbageSpace(store, diskspace.SmallDisk{GarbageMarginBytes: sizes[0]}, sizes[1], 32)
		if got := spare < margin; got != want {
			t.Errorf("with a margin of %d and %d free, reclaims = %v", sizes[0], sizes[1], got)
		}
	}
}
