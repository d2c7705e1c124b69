package slot

import (
	"errors"
	"fmt"
	"slices"
)

// Slots move from a source to a target through changes of their two tables:
//
//	target  BeginImport, ImportPage ... until CaughtUp
//	source  HandOff
//	target  ImportPage ..., CommitImport
//	source  MergeTable, SweepDone
//
// Between HandOff and CommitImport no shard serves the slots. If the target is silent after
// HandOff, the source makes it apply AbortImport, and reads the target's table after that. Either
// the slots have a newer epoch there, or the target can never commit this import, and the source
// applies AbortHandoff. Any of these changes may be lost, delayed or repeated.

// ChangeOp is the kind of a change. The strings are stored in Raft logs, so they never change.
type ChangeOp string

// The kinds of changes, each with the fields of Change that it uses.
const (
	CreateCluster ChangeOp = "found" // Shard, Addresses, Databases: a standalone group becomes the first shard of a new cluster
	JoinCluster   ChangeOp = "join"  // Shard, Table: an empty group becomes a shard of that cluster
	Detach        ChangeOp = "alone" // the shard becomes a standalone group

	AddShard     ChangeOp = "list"   // Shard, Addresses: the first shard adds a shard
	MarkLeaving  ChangeOp = "leave"  // Shard: the first shard marks it as leaving
	RemoveShard  ChangeOp = "unlist" // Shard, Count: the first shard removes one that has no slots
	ForceRemove  ChangeOp = "forget" // Shard: the first shard removes one that is lost, and serves its slots without their keys
	SetAddresses ChangeOp = "locate" // Shard, Addresses: its members have changed. With GroupIdentity: its group has changed too
	MergeTable   ChangeOp = "learn"  // Table: the table of another shard
	SyncCommon   ChangeOp = "common" // Count, Number: users, functions and directives were copied from the first shard

	RequestSlots ChangeOp = "want"  // Slots: the shard starts to import them
	StopMoves    ChangeOp = "stop"  // the shard requests no more slots, and aborts its import
	BeginImport  ChangeOp = "come"  // Shard, Slots, Epoch, Cursor, and the source's Revision
	ImportPage   ChangeOp = "rows"  // Number, Count, Cursor, CaughtUp
	HandOff      ChangeOp = "give"  // Shard, Number, Slots, Epoch, and the Revision at which the target began
	CommitImport ChangeOp = "take"  // Number, Count, and the source's Time at HandOff
	AbortImport  ChangeOp = "drop"  // Number: the target aborts this import, unless it has committed it
	AbortHandoff ChangeOp = "keep"  // Number: the source serves the slots again
	SweepDone    ChangeOp = "swept" // Slots, Count: their old keys are removed

	Suspend ChangeOp = "doubt" // the state has become the base of a new log, or another group has replaced this one
	Fence   ChangeOp = "fence" // Shard: any import from it is aborted, since it was restored or is lost
	Resume  ChangeOp = "trust" // all other shards have applied Fence, and their tables have been merged
)

// Change is a request to change a table.
type Change struct {
	Op        ChangeOp `json:"op"`
	Shard     uint64   `json:"shard,omitzero"`
	Addresses []string `json:"addresses,omitzero"`
	Databases []uint32 `json:"databases,omitempty"`
	Table     *Table   `json:"table,omitzero"`
	Slots     Set      `json:"slots,omitzero"`
	Number    uint64   `json:"number,omitzero"`
	// the value that the proposer saw of Move.Pages, or of the table's Sweeps, CommonSyncs or
	// Version
	Count       uint64 `json:"count,omitzero"`
	Epoch       uint64 `json:"epoch,omitzero"`
	Revision    uint64 `json:"revision,omitzero"`
	Time        int64  `json:"time,omitzero"`
	Cursor      []byte `json:"place,omitzero"`
	CaughtUp    bool   `json:"closing,omitzero"`
	Predecessor uint64 `json:"predecessor,omitzero"` // JoinCluster: see Table.Predecessor
	GroupIdentity
}

// ApplyContext describes the position in a shard's log at which a change is applied.
type ApplyContext struct {
	Revision      uint64
	LogTimeMillis int64
	Random        uint64
}

const (
	// revisionLead is the minimum number of revisions that the source may use while slots are
	// copied: two minutes at a million writes a second.
	revisionLead = 1 << 27

	// forceRemoveEpochs is added to the epoch of a lost shard's slots. It exceeds what moves
	// unknown to the first shard can have added.
	forceRemoveEpochs = 1 << 20
)

// Errors of changes.
var (
	// ErrOutdated means that the table is not as the proposer saw it.
	ErrOutdated = errors.New("the slots have changed meanwhile")
	// ErrHandoffInProgress means that the source can hand off the slots only after its previous
	// handoff has finished.
	ErrHandoffInProgress = errors.New("the shard is giving other slots away")
	// ErrNotShard means that there is no table.
	ErrNotShard = errors.New("this group is no shard of a cluster: RAFT SHARD ADD makes it one")
	// ErrSuspended means that Table.Suspended is set.
	ErrSuspended = errors.New("this shard was restored, or its cluster has removed it: see RAFT SHARD REJOIN and RAFT SHARD ALONE")

	errStale = errors.New("keys of slots that have moved away are still being removed; try again")
)

// Apply returns the table after a change. The table of a standalone group is nil.
func (t *Table) Apply(c *Change, at ApplyContext) (*Table, error) {
	if t == nil {
		return newTable(c, at)
	}
	next := *t
	next.Shards = slices.Clone(t.Shards)
	if err := next.apply(c, at); err != nil {
		return t, err
	}
	if c.Op == Detach {
		return nil, nil
	}
	next.Suspended = next.Suspended || next.wasForceRemoved()
	if next.Suspended || !next.IsActive(t.Self) {
		next.Wanted = Set{}
		next.abortImport()
	}
	if next.Spans.Of(t.Self) != t.Spans.Of(t.Self) {
		next.ChangedRevision = at.Revision
	}
	next.derive()
	return &next, nil
}

// wasForceRemoved reports whether the shard was removed by force. A shard that was drained and then
// removed keeps redirecting clients. As a standalone group it would accept the writes of clients
// with an old slot map, and the cluster would never see those.
func (t *Table) wasForceRemoved() bool { return t.Shard(t.Self) == nil && !t.Spans.Of(t.Self).Empty() }

func newTable(c *Change, at ApplyContext) (*Table, error) {
	t := &Table{Self: c.Shard, Spans: Spans{{Last: Count - 1}}}
	switch {
	case c.Op == CreateCluster:
		t.Cluster = at.Random
		t.Version = 1
		t.DividedDatabases = c.Databases
		t.Shards = []Shard{{ID: c.Shard, Addresses: c.Addresses}}
		t.Spans[0].Owner, t.Spans[0].Epoch = c.Shard, 1
	case c.Op == JoinCluster && c.Table != nil && c.Table.Shard(c.Shard) != nil &&
		(c.Predecessor != 0 || c.Table.IsActive(c.Shard) && c.Table.Spans.Of(c.Shard).Empty()):
		t.Suspended, t.Predecessor = c.Predecessor != 0, c.Predecessor
		t.Cluster = c.Table.Cluster
		t.Version = c.Table.Version
		t.Shards = c.Table.Shards
		t.DividedDatabases = c.Table.DividedDatabases
		t.Spans = t.Spans.Merge(c.Table.Spans)
	default:
		return nil, ErrNotShard
	}
	t.derive()
	return t, nil
}

func (t *Table) apply(c *Change, at ApplyContext) error {
	switch c.Op {
	case AddShard, MarkLeaving, RemoveShard, ForceRemove:
		return t.changeList(c, at)
	case RequestSlots, BeginImport, ImportPage, HandOff, CommitImport, AbortImport, AbortHandoff:
		return t.move(c, at)
	case Detach:
		return t.checkCanDetach()
	}
	switch {
	case c.Op == MergeTable && c.Table != nil && c.Table.Cluster == t.Cluster:
		t.merge(c.Table)
	case c.Op == SetAddresses && t.Shard(c.Shard) != nil:
		return t.Shard(c.Shard).locate(c)
	case c.Op == SyncCommon && c.Count == t.CommonSyncs:
		t.CommonSyncs, t.FirstUsersSerial = t.CommonSyncs+1, c.Number
	case c.Op == SweepDone && c.Count == t.Sweeps:
		t.Stale, t.Sweeps = t.Stale.Without(c.Slots), t.Sweeps+1
	case c.Op == StopMoves:
		t.Wanted = Set{}
		t.abortImport()
	case c.Op == Fence:
		if t.Import != nil && t.Import.Peer == c.Shard {
			t.abortImport()
		}
	case c.Op == Suspend:
		t.Suspended, t.Predecessor = true, 0
	case c.Op == Resume:
		if t.Predecessor != 0 { // it serves lost slots empty, unless old keys of them are left
			t.Lost = t.Lost.Intersect(t.Stale)
		}
		t.Suspended, t.Predecessor = false, 0
	default:
		return ErrOutdated
	}
	return nil
}

func (t *Table) checkCanDetach() error {
	switch {
	case !t.Suspended && len(t.Shards) > 1 && (t.IsActive(t.Self) || !t.IsDrained()):
		return errors.New("the cluster has other shards: RAFT SHARD REMOVE takes a shard out of it")
	case t.foreignSlots != nil:
		return errStale
	}
	return nil
}

func (t *Table) changeList(c *Change, at ApplyContext) error {
	s, slots := t.Shard(c.Shard), t.Spans.Of(c.Shard)
	switch {
	case t.Self != t.First():
		return ErrOutdated
	case c.Shard == t.Self:
		return errors.New("the first shard keeps the users, functions and directives of the cluster, and cannot leave it")
	case c.Op == AddShard && s != nil:
		s.Leaving = false
	case c.Op == AddShard && len(t.Shards) == ShardsMax:
		return fmt.Errorf("a cluster has at most %d shards", ShardsMax)
	case c.Op == AddShard:
		t.Shards = append(t.Shards, Shard{ID: c.Shard, Addresses: c.Addresses})
	case s == nil, c.Op == RemoveShard && (!s.Leaving || !slots.Empty() || c.Count != t.Version):
		return ErrOutdated
	case c.Op == MarkLeaving:
		s.Leaving = true
	case t.foreignSlots != nil && !slots.Intersect(*t.foreignSlots).Empty():
		return errStale
	default:
		t.Spans = t.Spans.assign(slots, Span{Owner: t.Self, Epoch: t.Spans.Epoch(slots) + forceRemoveEpochs, Since: at.Revision})
		t.Wanted = t.Wanted.Without(slots)
		t.Shards = slices.DeleteFunc(t.Shards, func(s Shard) bool { return s.ID == c.Shard })
	}
	t.Version++
	return nil
}

func (t *Table) move(c *Change, at ApplyContext) error {
	isImport := t.Import != nil && t.Import.Number == c.Number
	isHandoff := t.Handoff != nil && t.Handoff.Number == c.Number
	switch {
	case t.Suspended: // it cannot know whether it has committed an import
		return ErrSuspended
	case c.Op == RequestSlots && t.IsActive(t.Self):
		if !c.Slots.Intersect(t.Lost).Intersect(t.Stale).Empty() {
			return errStale
		}
		t.Wanted, t.Lost = t.Wanted.With(c.Slots.Without(t.servedSlots.With(t.Lost))), t.Lost.Without(c.Slots)
	case c.Op == BeginImport && t.Import == nil && c.Shard != t.Self && c.Epoch == t.Spans.Epoch(c.Slots) &&
		c.Slots.Without(t.Fetchable(c.Shard)).Empty():
		t.Import = &Move{Number: at.Random, Slots: c.Slots, Peer: c.Shard, Epoch: c.Epoch, Revision: at.Revision, Time: at.LogTimeMillis,
			Cursor: c.Cursor}
		if at.Revision < c.Revision+revisionLead {
			t.Import.Revision = c.Revision + 2*revisionLead
		}
	case c.Op == ImportPage && isImport && c.Count == t.Import.Pages:
		in := *t.Import
		in.Pages++
		in.Cursor = c.Cursor
		in.CaughtUp = in.CaughtUp || c.CaughtUp
		t.Import = &in
	case c.Op == HandOff && isHandoff:
	case c.Op == HandOff && t.Handoff != nil:
		return ErrHandoffInProgress
	case c.Op == HandOff && t.Shard(c.Shard) != nil && c.Slots.Without(t.servedSlots).Empty() && c.Epoch == t.Spans.Epoch(c.Slots) &&
		at.Revision < c.Revision:
		t.Handoff = &Move{Number: c.Number, Slots: c.Slots, Peer: c.Shard, Epoch: c.Epoch, Revision: at.Revision, Time: at.LogTimeMillis}
	case c.Op == CommitImport && isImport && c.Count == t.Import.Pages:
		t.Spans = t.Spans.assign(t.Import.Slots, Span{Owner: t.Self, Epoch: t.Import.Epoch + 1, Since: at.Revision})
		t.Wanted, t.Import = t.Wanted.Without(t.Import.Slots), nil
	case c.Op == AbortImport:
		if isImport {
			t.abortImport()
		}
	case c.Op == AbortHandoff && isHandoff:
		t.Wanted, t.Handoff = t.Wanted.Without(t.Handoff.Slots), nil
	default:
		return ErrOutdated
	}
	return nil
}

// Fetchable returns the requested slots of a shard that have no stale keys here. A delayed removal
// of such keys would hit the new copy.
func (t *Table) Fetchable(from uint64) Set {
	return t.Wanted.Intersect(t.Spans.Of(from)).Without(t.Stale)
}

func (t *Table) abortImport() {
	if t.Import != nil {
		t.Stale, t.Import = t.Stale.With(t.Import.Slots), nil
	}
}

// IsOlderThan reports whether another shard's table has newer information.
func (t *Table) IsOlderThan(other *Table) bool {
	return other.Version > t.Version || !slices.Equal(t.Spans, t.Spans.Merge(other.Spans)) ||
		slices.ContainsFunc(other.Shards, func(s Shard) bool { return t.newerIn(&s) != nil })
}

func (t *Table) merge(other *Table) {
	if other.Version > t.Version {
		list := slices.Clone(other.Shards)
		for i := range list {
			if known := t.Shard(list[i].ID); known != nil {
				list[i].Addresses, list[i].GroupIdentity = known.Addresses, known.GroupIdentity
			}
		}
		t.Shards, t.Version = list, other.Version
	}
	t.mergeIdentities(other)
	if t.wasForceRemoved() { // its keys may be the only remaining copy of their slots
		return
	}
	had := t.Spans.Of(t.Self)
	t.Spans = t.Spans.Merge(other.Spans)
	has := t.Spans.Of(t.Self)
	t.Stale, t.Lost = t.Stale.With(had.Without(has)), t.Lost.With(has.Without(had)).Intersect(has)
	if t.Handoff != nil && t.Spans.Epoch(t.Handoff.Slots) > t.Handoff.Epoch {
		t.Handoff = nil
	}
	if t.Import != nil && (t.Spans.Epoch(t.Import.Slots) > t.Import.Epoch || t.Shard(t.Import.Peer) == nil) {
		t.abortImport()
	}
}
