package keyspace

import "github.com/redoubt-db/redoubt/internal/slot"

// AllowsAnySlots reports whether a request may have keys of several slots although the group is a
// shard. Nodes split or refuse such requests, so only those arrive that were in flight when the
// group became the first shard.
func (tx *Tx) AllowsAnySlots() bool { return tx.space.allowsAnySlots() }

// AllowsAnySlots is Tx.AllowsAnySlots.
func (v *View) AllowsAnySlots() bool { return v.space.allowsAnySlots() }

func (s *Space) allowsAnySlots() bool {
	return s.semantics >= SemanticsOfSharedLinks && s.groupDirectives["cross-shard"] == "split" &&
		s.slotTable.Served() == slot.Range(0, slot.Count-1)
}
