package diagnostics

import (
	"sync/atomic"

	"github.com/redoubt-db/redoubt/internal/slot"
)

// SlotStats count the commands of this node's clients by hash slot, while
// cluster-slot-stats-enabled is set.
type SlotStats struct {
	CrossSlotCommands atomic.Int64 // commands and transactions with keys of several slots
	BySlot            [slot.Count]struct{ Nanos, BytesIn, BytesOut atomic.Int64 }
}

// CountSlots enables or disables counting by slot.
func (s *Stats) CountSlots(on bool) {
	if !on {
		s.Slots.Store(nil)
	} else if s.Slots.Load() == nil {
		s.Slots.Store(new(SlotStats))
	}
}
