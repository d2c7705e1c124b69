package shards

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/shards/slot"
)

// The leader of the target drives a move. The table says where to go on: see package slot for the steps.

// Limits of a move.
const (
	slotsAtOnce = 1024        // so that the source keeps history for a short time only
	chaseMax    = time.Minute // if clients write faster than the copy follows, they have to wait for it after this time
	skewMax     = time.Second // between the clocks of two shards; keys that move may expire earlier by that much
	pageMax     = time.Minute // for one page, which may have the longest string
	againSoon   = 5 * time.Millisecond
)

// fetch goes on with a copy, or begins the next one.
func (c *Cluster) fetch(t *slot.Table) (fault error) {
	if t.In != nil {
		return c.copyOn(t.In.Number)
	}
	for i := 0; i < len(t.Shards) && !t.Wanted.Empty(); i++ {
		if id := t.Shards[i].ID; id != t.Self && !t.Fetchable(id).Empty() {
			begun, err := c.begin(t, id)
			if begun {
				return nil
			}
			fault = cmp.Or(fault, err)
		}
	}
	return fault
}

func (c *Cluster) begin(t *slot.Table, from uint64) (begun bool, err error) {
	before := c.o.Clock.Estimate()
	h, err := c.catchUp(from)
	if err != nil {
		return false, err
	}
	slots := t.Fetchable(from).Among(h.Table.Served()).Lowest(slotsAtOnce)
	switch skew := time.Duration(max(before-h.Now, h.Now-c.o.Clock.Estimate())) * time.Millisecond; {
	case skew > skewMax:
		return false, fmt.Errorf("the clock of shard %s differs by %v", members.FormatID(from), skew)
	case h.Table.Shard(t.Self) == nil, slots.Empty():
		return false, nil
	case c.isSource(t): // a new copy raises this shard's revision, which would spoil the other one
		return false, nil
	}
	if err := c.mayTake(h.Semantics); err != nil {
		return false, err
	}
	err = c.change(slot.Change{
		Op: slot.Come, Shard: from, Slots: slots, Epoch: h.Table.Spans.Epoch(slots), Revision: h.Revision, Place: slot.Encode(mvcc.Place{Revision: h.Revision}),
	}, nil)
	return err == nil, err
}

// isSource reports whether another shard is copying slots of this one.
func (c *Cluster) isSource(t *slot.Table) bool {
	return slices.ContainsFunc(t.Shards, func(s slot.Shard) bool {
		h, fresh := c.lastHello(s.ID)
		return fresh && h.Table.In != nil && h.Table.In.Other == t.Self
	})
}

// mayTake returns why this shard cannot take keys from one with that semantics version.
func (c *Cluster) mayTake(semantics uint64) error {
	if semantics > c.machine.Semantics() {
		return errors.New("the other shard runs a newer version; the move goes on when this one does")
	}
	if r := c.o.Writer.Guard.Refusal(); !r.IsNone() {
		return fmt.Errorf("this shard has no room: %s", r.Text())
	}
	return nil
}

// copier is what one leader remembers of a copy.
type copier struct {
	*Cluster
	gift    *slot.Move // as the source has given it; nil before
	chasing time.Time  // since when only changes are left
}

// spoiled is an error after which a copy has to begin again.
type spoiled struct{ error }

func (c *Cluster) copyOn(number uint64) error {
	for k := (copier{Cluster: c}); c.drives(); {
		t := c.machine.Slots()
		if t == nil || t.In == nil || t.In.Number != number || c.o.Paused() {
			return nil
		}
		err := k.step(t.Self, t.In)
		switch {
		case is(err, slot.ErrGiving):
			c.rest(againSoon)
		case errors.As(err, &spoiled{}):
			if fault := c.change(slot.Change{Op: slot.Drop, Number: number}, nil); fault != nil {
				return fault
			}
			return fmt.Errorf("the copy of %s begins again: %w", t.In.Slots, err)
		case err != nil:
			return err
		}
	}
	return nil
}

// spoils marks a refusal as the end of the copy. After other errors the same step is tried again.
func spoils(err error) error {
	if err != nil && final(err) {
		return spoiled{err}
	}
	return err
}

// step copies one page. If that has the last change before the gift, it takes the slots.
func (k *copier) step(self uint64, in *slot.Move) error {
	if in.Place == nil {
		return spoiled{errors.New("only a part of a page was applied")}
	}
	if in.Closing && k.gift == nil {
		t, err := k.changeAt(in.Other, slot.Change{Op: slot.Give, Shard: self, Number: in.Number, Slots: in.Slots, Epoch: in.Epoch, Revision: in.Revision})
		if err != nil {
			return spoils(err)
		}
		if t.Out == nil || t.Out.Number != in.Number {
			return spoiled{slot.ErrOutdated}
		}
		k.gift = t.Out
	}
	page, err := k.ask(in.Other, pageMax, "PAGE", question{Slots: in.Slots, Data: in.Place})
	if err != nil {
		return spoils(err)
	}
	if err := k.mayTake(page.Semantics); err != nil {
		return spoiled{err}
	}
	if !page.Next.Walk.Done || k.chasing.IsZero() {
		k.chasing = time.Now()
	}
	last := slot.Change{Op: slot.Rows, Place: slot.Encode(page.Next), Closing: page.Newest || time.Since(k.chasing) > chaseMax}
	if k.gift != nil && page.Next.Walk.Done && page.Next.Revision >= k.gift.Revision {
		last = slot.Change{Op: slot.Take, Time: k.gift.Time}
	}
	if err := k.apply(in, page.pieces, last); err != nil || last.Op != slot.Take {
		return err
	}
	k.o.Log.Info("This shard has taken slots", "slots", in.Slots, "from", members.FormatID(in.Other), "copy-ms", k.gift.Time-in.Time, "pause-ms", k.o.Clock.Estimate()-k.gift.Time)
	_, _ = k.ask(in.Other, helloMax, "LOOK", question{}) // otherwise the source asks within a second
	return nil
}

// apply proposes the pieces of a page one by one, so that the writes of clients come in between. The last one goes with last.
func (k *copier) apply(in *slot.Move, pieces [][]byte, last slot.Change) error {
	if len(pieces) == 0 {
		pieces = [][]byte{nil}
	}
	for i, piece := range pieces {
		change := slot.Change{Op: slot.Rows}
		if i == len(pieces)-1 {
			change = last
		}
		change.Number, change.Count = in.Number, in.Pages+uint64(i)
		k.o.Spend(len(piece))
		if err := k.change(change, piece); err != nil {
			return spoils(err)
		}
	}
	return nil
}
