package shards

import (
	"fmt"
	"iter"
	"strings"

	"github.com/redoubt-db/redoubt/members"
)

// OtherOwners yields a name and the last status of each other shard that has slots. It omits those
// that have never answered, for which DownReason raises an alarm.
func (c *Cluster) OtherOwners() iter.Seq2[string, ShardStatus] {
	return func(yield func(string, ShardStatus) bool) {
		t := c.machine.Slots()
		if t == nil || t.Suspended {
			return
		}
		for _, s := range t.Shards {
			if s.ID == t.Self || t.Spans.Of(s.ID).Empty() && (s.ID != t.First() || !t.HasWhole()) {
				continue
			}
			name := fmt.Sprintf("shard %s (%s)", members.FormatID(s.ID), strings.Join(s.Addresses, " "))
			if h, _ := c.lastHello(s.ID); h.ID != 0 && !yield(name, h) {
				return
			}
		}
	}
}
