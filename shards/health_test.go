package shards

import (
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/internal/slot"
)

func TestMoveTracker(t *testing.T) {
	var m slotMoveProgress
	for i, step := range []struct {
		second, wanted, pages int
		err                   string
		total                 int
		stuck                 bool
	}{
		{0, 100, 0, "", 100, false},
		{60, 100, 0, "", 100, false}, // a page may take this long
		{61, 100, 9, "", 100, false},
		{63, 100, 0, "full", 100, false},
		{67, 100, 5, "", 100, true}, // the copy starts again and again
		{68, 100, 10, "", 100, false},
		{69, 40, 0, "", 100, false},
		{70, 60, 0, "", 120, false}, // 20 more are assigned
		{200, 60, 0, "", 120, true},
		{201, 0, 0, "", 0, false},
	} {
		table, now := &slot.Table{Import: &slot.Move{Pages: uint64(step.pages)}}, time.Unix(int64(step.second), 0)
		if step.wanted > 0 {
			table.Wanted = slot.Range(0, step.wanted-1)
		}
		if m.update(table, false, now); step.err != "" {
			m.lastErr = step.err
		}
		if reason := m.stuckReason(now); m.assignedSlots != step.total || (reason != "") != step.stuck {
			t.Errorf("step %d: total %d, %q", i, m.assignedSlots, reason)
		}
	}
}
