package shards

import (
	"cmp"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/resp"
)

// A command for all keys visits the shards at different moments. It misses a slot that moves from
// a shard that it has yet to visit to one that it has visited. So the node notes the owners before,
// and asks them afterward. An owner that has not handed off a slot, and has it with the same epoch,
// has had it all the time, since every move raises the epoch.

var errSuspendedOwner = errors.New(string(suspendedReply.Text()))

// layout is what a node knows of the owners of all slots at one moment.
type layout struct {
	table  *slot.Table
	spans  slot.Spans // equal on all nodes that know of the same moves
	owners []uint64   // sorted
}

// currentLayout returns resp.None, or the reason why this node forwards nothing.
func (c *Cluster) currentLayout() (l layout, refusal resp.Value) {
	l.table = c.machine.Slots()
	if refusal := ForwardingRefusal(l.table); !refusal.IsNone() {
		return l, refusal
	}
	l.spans = slot.Spans{{Last: slot.Count - 1}}.Merge(l.table.Spans) // without Span.Since
	if reported := c.Owners(l.table).fromPeers; reported != nil {
		l.spans = l.spans.Merge(reported)
	}
	for _, span := range l.spans {
		l.owners = append(l.owners, span.Owner)
	}
	slices.Sort(l.owners)
	l.owners = slices.Compact(l.owners)
	return l, resp.None
}

// isComplete reports whether the node's table has all owners. It may lack a new shard for a moment.
func (l *layout) isComplete() bool {
	return !slices.ContainsFunc(l.owners, func(id uint64) bool { return l.table.Shard(id) == nil })
}

func (l *layout) hash() uint64 {
	var b []byte
	for _, span := range l.spans {
		for _, n := range []uint64{uint64(span.Last), span.Owner, span.Epoch} {
			b = binary.BigEndian.AppendUint64(b, n)
		}
	}
	return xxhash.Sum64(b)
}

// unmovedSlots returns the slots of some owners that have stayed with them since the layout was
// taken. It blocks.
func (c *Cluster) unmovedSlots(l *layout, isStale bool, owners ...uint64) (all slot.Set, refusal resp.Value) {
	sets := make([]slot.Set, len(l.table.Shards))
	err := forEachShard(l.table, func(i int, id uint64) error {
		if !slices.Contains(owners, id) {
			return nil
		}
		t, err := c.tableOf(l, id, !isStale)
		switch {
		case err != nil:
			return err
		case t.Suspended:
			return errSuspendedOwner
		}
		sets[i] = l.unmovedIn(t)
		return nil
	})
	if err != nil {
		return all, ErrorReply(err)
	}
	for _, set := range sets {
		all = all.With(set)
	}
	return all, resp.None
}

// tableOf returns a shard's own table. It blocks.
func (c *Cluster) tableOf(l *layout, id uint64, linearizable bool) (*slot.Table, error) {
	if id != l.table.Self {
		h, err := c.fetchHello(id, linearizable)
		if err != nil {
			return nil, err
		}
		return h.Table, nil
	}
	if linearizable && c.o.Writer.AwaitReadIndex() != nil {
		return nil, errNoQuorum
	}
	if t := c.machine.Slots(); t != nil {
		return t, nil
	}
	return nil, slot.ErrNotShard
}

// unmovedIn returns the slots that a shard has in the layout, and still has in its own later table.
func (l *layout) unmovedIn(later *slot.Table) (slots slot.Set) {
	for n := 0; n < slot.Count; {
		before, after := l.spans.At(n), later.Spans.At(n)
		last := min(before.Last, after.Last)
		if before.Owner == later.Self && after.Owner == later.Self && before.Epoch == after.Epoch {
			slots.AddRange(n, last)
		}
		n = last + 1
	}
	return slots.Without(cmp.Or(later.Handoff, &slot.Move{}).Slots)
}
