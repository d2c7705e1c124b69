package slot

import (
	"encoding/json"
	"errors"
	"slices"
)

// ShardsMax is how many shards a cluster may have. Each node asks every other shard once a second.
const ShardsMax = 1000

// Table is what the log of one shard records about its cluster. A standalone group has none. A
// table is immutable: Apply returns a new one. Tables are stored and sent as JSON, so the names in
// the tags never change.
type Table struct {
	Cluster uint64 `json:"cluster"`
	Self    uint64 `json:"self"`

	// Only the first shard adds and removes shards. The others copy the list with the highest
	// version.
	Shards  []Shard `json:"shards"`
	Version uint64  `json:"version"`

	DividedDatabases []uint32 `json:"databases,omitempty"` // empty means all. It never changes, and is equal in all shards

	Spans           Spans  `json:"spans"`   // authoritative for the shard's own slots, and possibly outdated for others
	ChangedRevision uint64 `json:"changed"` // the shard's revision when it last gained or lost slots

	Wanted  Set   `json:"wanted"` // slots that the operator has assigned to this shard, and that have not arrived yet
	Import  *Move `json:"in"`     // slots that are being copied to this shard
	Handoff *Move `json:"out"`    // slots that this shard has handed off; it does not know yet whether the target has committed the import

	Stale  Set    `json:"stale"`  // slots that may have old keys here. Invariant: none of them is served or copied
	Sweeps uint64 `json:"sweeps"` // counts SweepDone, so that a delayed one has no effect

	Suspended bool `json:"doubt"` // the state is from a backup, or the cluster has removed or replaced this shard: it serves no slot
	Lost      Set  `json:"lost"`  // owned slots that arrived after the backup from which the state was restored

	Predecessor uint64 `json:"predecessor,omitzero"` // while Suspended: the group that this one replaces without an operator, or 0

	CommonSyncs      uint64 `json:"commons"`     // counts SyncCommon, so that a delayed one has no effect
	FirstUsersSerial uint64 `json:"first-users"` // the serial that the copied users had in the first shard

	servedSlots  Set
	servedHash   uint64
	foreignSlots *Set
}

// Shard is a group in the list of shards.
type Shard struct {
	ID        uint64   `json:"id"`
	Addresses []string `json:"addresses"`        // the client addresses of its members. Each shard keeps them up to date itself
	Leaving   bool     `json:"leaving,omitzero"` // it accepts no slots, and is removed when it has none
	GroupIdentity
}

// Move is one attempt to move slots.
type Move struct {
	Number uint64 `json:"number"` // random, and never used again
	Slots  Set    `json:"slots"`
	Peer   uint64 `json:"other"` // the shard at the other end
	Epoch  uint64 `json:"epoch"` // the highest epoch of the slots when the copy began

	// The source must hand off the slots below the revision at which the target began. So a key
	// never gets a revision that it had before.
	Revision uint64 `json:"revision"` // Import: the revision at which the target began. Handoff: the revision of the handoff
	Time     int64  `json:"time"`     // log time at that moment

	// Only the target has these.
	Pages    uint64 `json:"pages,omitzero"`   // applied so far
	Cursor   []byte `json:"place,omitzero"`   // where the next page begins; nil in the middle of a page that takes several requests
	CaughtUp bool   `json:"closing,omitzero"` // the copy has caught up, and the source is asked to hand off the slots
}

// UnmarshalJSON reads a table, and refuses one that the methods could not use.
func (t *Table) UnmarshalJSON(text []byte) error {
	type fields Table
	if err := json.Unmarshal(text, (*fields)(t)); err != nil {
		return err
	}
	if !t.Spans.valid() || len(t.Shards) == 0 || len(t.Shards) > ShardsMax {
		return errors.New("a table needs shards, and an owner for each slot")
	}
	t.derive()
	return nil
}

// derive computes the fields that follow from the others.
func (t *Table) derive() {
	t.servedSlots, t.foreignSlots = t.Owned(), nil
	if t.Handoff != nil {
		t.servedSlots = t.servedSlots.Without(t.Handoff.Slots)
	}
	if t.Suspended {
		t.servedSlots = Set{}
	}
	t.servedHash = 0
	for _, word := range t.servedSlots {
		t.servedHash = (t.servedHash ^ t.servedHash>>29 + word + 1) * 0x9e3779b97f4a7c15
	}
	foreign := t.Stale
	if t.Import != nil {
		foreign = foreign.With(t.Import.Slots)
	}
	if !foreign.Empty() {
		t.foreignSlots = &foreign
	}
}

// Serves reports whether requests for a slot are served here. A nil table serves all.
func (t *Table) Serves(n int) bool {
	if t != nil && n == Whole {
		return t.Self == t.First() && !t.Suspended
	}
	return t == nil || t.servedSlots.Has(n)
}

// ServesKey is Serves for the slot of a key.
func (t *Table) ServesKey(db uint32, key []byte) bool { return t == nil || t.Serves(t.SlotOf(db, key)) }

// Served returns the slots that are served here.
func (t *Table) Served() Set {
	if t == nil {
		return Range(0, Count-1)
	}
	return t.servedSlots
}

// ServedHash identifies the result of Served. It is 0 only without a table. Log entries contain it,
// so its formula must never change.
func (t *Table) ServedHash() uint64 {
	if t == nil {
		return 0
	}
	return t.servedHash | 1
}

// Owned returns the slots whose keys belong to this shard: those that it serves, is handing off, or
// would serve if it were not suspended.
func (t *Table) Owned() Set { return t.Spans.Of(t.Self).Without(t.Lost) }

// Foreign returns the slots whose keys here are an incomplete copy, or left over from a move. It is
// nil if there are none.
func (t *Table) Foreign() *Set {
	if t == nil {
		return nil
	}
	return t.foreignSlots
}

// First returns the shard that created the cluster.
func (t *Table) First() uint64 { return t.Shards[0].ID }

// Shard returns a shard of the list, or nil.
func (t *Table) Shard(id uint64) *Shard {
	if i := slices.IndexFunc(t.Shards, func(s Shard) bool { return s.ID == id }); i >= 0 {
		return &t.Shards[i]
	}
	return nil
}

// IsActive reports whether a shard is in the list, and is not leaving.
func (t *Table) IsActive(id uint64) bool {
	s := t.Shard(id)
	return s != nil && !s.Leaving
}

// IsDrained reports whether the shard has no slot and no key.
func (t *Table) IsDrained() bool {
	return t.Spans.Of(t.Self).Empty() && t.Import == nil && t.Stale.Empty()
}

// Encode returns a table, a change, or any other value that JSON can hold.
func Encode(v any) []byte {
	text, err := json.Marshal(v)
	if err != nil {
		panic("slot: " + err.Error())
	}
	return text
}
