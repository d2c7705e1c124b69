package slot

import (
	"errors"
	"fmt"
	"slices"
)

// Slots move from a source to a target by changes of their two tables:
//
//	target   Come  Rows  Rows ... Rows, closing          Rows  Take
//	source                                        Give               Learn  Swept
//
// Between Give and Take nobody serves them. If the target is silent after Give, the source has it apply Drop, and learns the target's table
// behind that. Either the slots have a newer epoch there, or the target can never take this copy, and the source applies Keep. Any of these may
// be lost, late or repeated.

// Op is the kind of a change. The words are in logs, so they never change.
type Op string

// The kinds of changes, each with the fields of Change that it uses.
const (
	Found Op = "found" // Shard, Addresses: a group that is alone becomes the first shard of a new cluster
	Join  Op = "join"  // Shard, Table: an empty group becomes a shard of that cluster
	Alone Op = "alone" // the shard becomes a group that is alone

	List   Op = "list"   // Shard, Addresses: the first shard adds a shard
	Leave  Op = "leave"  // Shard: the first shard marks it as leaving
	Unlist Op = "unlist" // Shard, Count: the first shard removes one that has no slots
	Forget Op = "forget" // Shard: the first shard removes one that is lost, and serves its slots without their keys
	Locate Op = "locate" // Shard, Addresses: its members have changed. With Identity: so has its group
	Learn  Op = "learn"  // Table: of another shard
	Common Op = "common" // Count, Number: users, functions and directives were copied from the first shard

	Want  Op = "want"  // Slots
	Stop  Op = "stop"  // no more slots are wanted
	Come  Op = "come"  // Shard, Slots, Epoch, Place, and the source's Revision
	Rows  Op = "rows"  // Number, Count, Place, Closing
	Give  Op = "give"  // Shard, Number, Slots, Epoch, and the Revision at which the target began
	Take  Op = "take"  // Number, Count, and the source's Time at Give
	Drop  Op = "drop"  // Number: the target ends this copy, unless it has taken it
	Keep  Op = "keep"  // Number: the source serves the slots again
	Swept Op = "swept" // Slots, Count: their old keys are removed

	Doubt Op = "doubt" // the state has become the base of a new log, or another group has replaced this one
	Fence Op = "fence" // Shard: any copy from it ends, since it was restored or is lost
	Trust Op = "trust" // all other shards have applied Fence, and their tables are learned
)

// Change is a request to change a table.
type Change struct {
	Op        Op       `json:"op"`
	Shard     uint64   `json:"shard,omitzero"`
	Addresses []string `json:"addresses,omitzero"`
	Table     *Table   `json:"table,omitzero"`
	Slots     Set      `json:"slots,omitzero"`
	Number    uint64   `json:"number,omitzero"`
	Count     uint64   `json:"count,omitzero"` // what the proposer saw of Move.Pages, or of Sweeps, Commons or Version of the table
	Epoch     uint64   `json:"epoch,omitzero"`
	Revision  uint64   `json:"revision,omitzero"`
	Time      int64    `json:"time,omitzero"`
	Place     []byte   `json:"place,omitzero"`
	Closing   bool     `json:"closing,omitzero"`
	Identity
}

// Moment is the place in a shard's log at which a change is applied.
type Moment struct {
	Revision uint64
	Time     int64
	Random   uint64
}

const (
	// revisionLead is how many revisions the source may make at least while slots are copied: two minutes at a million writes a second.
	revisionLead = 1 << 27

	// forgottenEpochs is added to the epoch of a lost shard's slots. It is more than any move adds that the first shard has not heard of.
	forgottenEpochs = 1 << 20
)

// Errors of changes.
var (
	// ErrOutdated means that the table is not as the proposer saw it.
	ErrOutdated = errors.New("the slots have changed meanwhile")
	// ErrGiving means that the source can give the slots when its last gift has ended.
	ErrGiving = errors.New("the shard is giving other slots away")
	// ErrAlone means that there is no table.
	ErrAlone = errors.New("this group is no shard of a cluster: RAFT SHARD ADD makes it one")
	// ErrDoubt means that Table.Doubt is set.
	ErrDoubt = errors.New("this shard was restored, or its cluster has removed it: see RAFT SHARD REJOIN and RAFT SHARD ALONE")

	errStale = errors.New("keys of slots that have moved away are still being removed; try again")
)

// Apply returns the table behind a change. Both tables are nil for a group that is alone.
func (t *Table) Apply(c *Change, at Moment) (*Table, error) {
	if t == nil {
		return begin(c, at)
	}
	next := *t
	next.Shards = slices.Clone(t.Shards)
	if err := next.apply(c, at); err != nil {
		return t, err
	}
	if c.Op == Alone {
		return nil, nil
	}
	if next.Doubt = next.Doubt || next.forgotten(); next.Doubt || !next.Stays(t.Self) {
		next.Wanted = Set{}
		next.drop()
	}
	if next.Spans.Of(t.Self) != t.Spans.Of(t.Self) {
		next.Changed = at.Revision
	}
	next.derive()
	return &next, nil
}

// forgotten reports whether the shard was removed by force. One that was emptied and removed goes on redirecting clients. As a group of its own
// it would take the writes of clients whose map is old, and the cluster would never see those.
func (t *Table) forgotten() bool { return t.Shard(t.Self) == nil && !t.Spans.Of(t.Self).Empty() }

func begin(c *Change, at Moment) (*Table, error) {
	t := &Table{Self: c.Shard, Spans: Spans{{Last: Count - 1}}}
	switch {
	case c.Op == Found:
		t.Cluster, t.Version, t.Shards = at.Random, 1, []Shard{{ID: c.Shard, Addresses: c.Addresses}}
		t.Spans[0].Owner, t.Spans[0].Epoch = c.Shard, 1
	case c.Op == Join && c.Table != nil && c.Table.Stays(c.Shard) && c.Table.Spans.Of(c.Shard).Empty():
		t.Cluster, t.Version, t.Shards = c.Table.Cluster, c.Table.Version, c.Table.Shards
		t.Spans = t.Spans.Merge(c.Table.Spans)
	default:
		return nil, ErrAlone
	}
	t.derive()
	return t, nil
}

func (t *Table) apply(c *Change, at Moment) error {
	switch c.Op {
	case List, Leave, Unlist, Forget:
		return t.changeList(c, at)
	case Want, Come, Rows, Give, Take, Drop, Keep:
		return t.move(c, at)
	case Alone:
		return t.mayBeAlone()
	}
	switch {
	case c.Op == Learn && c.Table != nil && c.Table.Cluster == t.Cluster:
		t.learn(c.Table)
	case c.Op == Locate && t.Shard(c.Shard) != nil:
		return t.Shard(c.Shard).locate(c)
	case c.Op == Common && c.Count == t.Commons:
		t.Commons, t.FirstUsers = t.Commons+1, c.Number
	case c.Op == Swept && c.Count == t.Sweeps:
		t.Stale, t.Sweeps = t.Stale.Without(c.Slots), t.Sweeps+1
	case c.Op == Stop:
		t.Wanted = Set{}
		t.drop()
	case c.Op == Fence:
		if t.In != nil && t.In.Other == c.Shard {
			t.drop()
		}
	case c.Op == Doubt, c.Op == Trust:
		t.Doubt = c.Op == Doubt
	default:
		return ErrOutdated
	}
	return nil
}

func (t *Table) mayBeAlone() error {
	switch {
	case !t.Doubt && len(t.Shards) > 1 && (t.Stays(t.Self) || !t.Bare()):
		return errors.New("the cluster has other shards: RAFT SHARD REMOVE takes a shard out of it")
	case t.foreign != nil:
		return errStale
	}
	return nil
}

func (t *Table) changeList(c *Change, at Moment) error {
	s, slots := t.Shard(c.Shard), t.Spans.Of(c.Shard)
	switch {
	case t.Self != t.First():
		return ErrOutdated
	case c.Shard == t.Self:
		return errors.New("the first shard keeps the users, functions and directives of the cluster, and cannot leave it")
	case c.Op == List && s != nil:
		s.Leaving = false
	case c.Op == List && len(t.Shards) == ShardsMax:
		return fmt.Errorf("a cluster has at most %d shards", ShardsMax)
	case c.Op == List:
		t.Shards = append(t.Shards, Shard{ID: c.Shard, Addresses: c.Addresses})
	case s == nil, c.Op == Unlist && (!s.Leaving || !slots.Empty() || c.Count != t.Version):
		return ErrOutdated
	case c.Op == Leave:
		s.Leaving = true
	case t.foreign != nil && !slots.Among(*t.foreign).Empty():
		return errStale
	default:
		t.Spans = t.Spans.assign(slots, Span{Owner: t.Self, Epoch: t.Spans.Epoch(slots) + forgottenEpochs, Since: at.Revision})
		t.Wanted = t.Wanted.Without(slots)
		t.Shards = slices.DeleteFunc(t.Shards, func(s Shard) bool { return s.ID == c.Shard })
	}
	t.Version++
	return nil
}

func (t *Table) move(c *Change, at Moment) error {
	copies := t.In != nil && t.In.Number == c.Number
	gave := t.Out != nil && t.Out.Number == c.Number
	switch {
	case t.Doubt: // it cannot say whether it has taken a copy
		return ErrDoubt
	case c.Op == Want && t.Stays(t.Self):
		if !c.Slots.Among(t.Lost).Among(t.Stale).Empty() {
			return errStale
		}
		t.Wanted, t.Lost = t.Wanted.With(c.Slots.Without(t.served.With(t.Lost))), t.Lost.Without(c.Slots)
	case c.Op == Come && t.In == nil && c.Shard != t.Self && c.Epoch == t.Spans.Epoch(c.Slots) && c.Slots.Without(t.Fetchable(c.Shard)).Empty():
		t.In = &Move{Number: at.Random, Slots: c.Slots, Other: c.Shard, Epoch: c.Epoch, Revision: at.Revision, Time: at.Time, Place: c.Place}
		if at.Revision < c.Revision+revisionLead {
			t.In.Revision = c.Revision + 2*revisionLead
		}
	case c.Op == Rows && copies && c.Count == t.In.Pages:
		in := *t.In
		in.Pages, in.Place, in.Closing = in.Pages+1, c.Place, in.Closing || c.Closing
		t.In = &in
	case c.Op == Give && gave:
	case c.Op == Give && t.Out != nil:
		return ErrGiving
	case c.Op == Give && t.Shard(c.Shard) != nil && c.Slots.Without(t.served).Empty() && c.Epoch == t.Spans.Epoch(c.Slots) && at.Revision < c.Revision:
		t.Out = &Move{Number: c.Number, Slots: c.Slots, Other: c.Shard, Epoch: c.Epoch, Revision: at.Revision, Time: at.Time}
	case c.Op == Take && copies && c.Count == t.In.Pages:
		t.Spans = t.Spans.assign(t.In.Slots, Span{Owner: t.Self, Epoch: t.In.Epoch + 1, Since: at.Revision})
		t.Wanted, t.In = t.Wanted.Without(t.In.Slots), nil
	case c.Op == Drop:
		if copies {
			t.drop()
		}
	case c.Op == Keep && gave:
		t.Wanted, t.Out = t.Wanted.Without(t.Out.Slots), nil
	default:
		return ErrOutdated
	}
	return nil
}

// Fetchable returns the wanted slots of a shard that have no old keys here. A late removal of those would hit the new copy.
func (t *Table) Fetchable(from uint64) Set { return t.Wanted.Among(t.Spans.Of(from)).Without(t.Stale) }

func (t *Table) drop() {
	if t.In != nil {
		t.Stale, t.In = t.Stale.With(t.In.Slots), nil
	}
}

// Behind reports whether another shard's table has newer facts.
func (t *Table) Behind(other *Table) bool {
	return other.Version > t.Version || !slices.Equal(t.Spans, t.Spans.Merge(other.Spans)) ||
		slices.ContainsFunc(other.Shards, func(s Shard) bool { return t.newerIn(&s) != nil })
}

func (t *Table) learn(other *Table) {
	if other.Version > t.Version {
		list := slices.Clone(other.Shards)
		for i := range list {
			if known := t.Shard(list[i].ID); known != nil {
				list[i].Addresses, list[i].Identity = known.Addresses, known.Identity
			}
		}
		t.Shards, t.Version = list, other.Version
	}
	t.learnIdentities(other)
	if t.forgotten() { // its keys may be the only ones that are left of their slots
		return
	}
	had := t.Spans.Of(t.Self)
	t.Spans = t.Spans.Merge(other.Spans)
	has := t.Spans.Of(t.Self)
	t.Stale, t.Lost = t.Stale.With(had.Without(has)), t.Lost.With(has.Without(had)).Among(has)
	if t.Out != nil && t.Spans.Epoch(t.Out.Slots) > t.Out.Epoch {
		t.Out = nil
	}
	if t.In != nil && (t.Spans.Epoch(t.In.Slots) > t.In.Epoch || t.Shard(t.In.Other) == nil) {
		t.drop()
	}
}
