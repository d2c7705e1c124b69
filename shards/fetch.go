package shards

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/mvcc"
)

// The leader of the target drives a move. The table says where to continue: see package slot for
// the steps.

// Limits of a move.
const (
	slotsPerMoveMax   = 1024        // so that the source retains history for a short time only
	catchUpMax        = time.Minute // if clients write faster than the copy proceeds, they have to wait for it after this time
	skewMax           = time.Second // between the clocks of two shards; keys that move may expire earlier by that much
	pageTimeout       = time.Minute // for one page, which may contain a string of the maximum size
	handoffRetryDelay = 5 * time.Millisecond
)

// fetch continues the current import, or begins the next one.
func (c *Cluster) fetch(t *slot.Table) (firstErr error) {
	if t.Import != nil {
		return c.continueImport(t.Import.Number)
	}
	for i := 0; i < len(t.Shards) && !t.Wanted.Empty(); i++ {
		if id := t.Shards[i].ID; id != t.Self && !t.Fetchable(id).Empty() {
			begun, err := c.beginImport(t, id)
			if begun {
				return nil
			}
			firstErr = cmp.Or(firstErr, err)
		}
	}
	return firstErr
}

func (c *Cluster) beginImport(t *slot.Table, from uint64) (begun bool, err error) {
	before := c.o.Clock.Estimate()
	h, err := c.syncTable(from)
	if err != nil {
		return false, err
	}
	slots := t.Fetchable(from).Intersect(h.Table.Served()).Lowest(slotsPerMoveMax)
	switch skew := time.Duration(max(before-h.Now, h.Now-c.o.Clock.Estimate())) * time.Millisecond; {
	case skew > skewMax:
		return false, fmt.Errorf("the clock of shard %s differs by %v", members.FormatID(from), skew)
	case h.Table.Shard(t.Self) == nil, slots.Empty():
		return false, nil
	case c.isSource(t): // a new import raises this shard's revision, which would invalidate the outgoing copy
		return false, nil
	}
	if err := c.checkCanImport(h.Semantics); err != nil {
		return false, err
	}
	err = c.change(slot.Change{
		Op: slot.BeginImport, Shard: from, Slots: slots, Epoch: h.Table.Spans.Epoch(slots), Revision: h.Revision,
		Cursor: slot.Encode(mvcc.CopyCursor{Revision: h.Revision}),
	}, nil)
	return err == nil, err
}

// isSource reports whether another shard is copying slots of this one.
func (c *Cluster) isSource(t *slot.Table) bool {
	return slices.ContainsFunc(t.Shards, func(s slot.Shard) bool {
		h, fresh := c.lastHello(s.ID)
		return fresh && h.Table.Import != nil && h.Table.Import.Peer == t.Self
	})
}

// checkCanImport returns an error if this shard cannot accept keys from a shard with that semantics
// version.
func (c *Cluster) checkCanImport(semantics uint64) error {
	if semantics > c.machine.Semantics() {
		return errors.New("the other shard runs a newer version; the move continues when this one is upgraded")
	}
	if r := c.o.GrowthRefusal(); !r.IsNone() {
		return fmt.Errorf("this shard refuses writes: %s", r.Text())
	}
	return nil
}

// slotImport is the in-memory state of an import on one leader.
type slotImport struct {
	*Cluster
	handoff          *slot.Move // as the source has recorded it; nil before the handoff
	catchUpStartedAt time.Time  // when the initial copy ended and only changes were left
}

// restartError is an error after which a copy has to start from the beginning.
type restartError struct{ error }

func (c *Cluster) continueImport(number uint64) error {
	for k := (slotImport{Cluster: c}); c.isActiveLeader(); {
		t := c.machine.Slots()
		if t == nil || t.Import == nil || t.Import.Number != number || c.o.ClientsPaused() {
			return nil
		}
		err := k.step(t.Self, t.Import)
		switch {
		case isError(err, slot.ErrHandoffInProgress):
			c.sleep(handoffRetryDelay)
		case errors.As(err, &restartError{}):
			if abortErr := c.change(slot.Change{Op: slot.AbortImport, Number: number}, nil); abortErr != nil {
				return abortErr
			}
			return fmt.Errorf("the copy of %s begins again: %w", t.Import.Slots, err)
		case err != nil:
			return err
		}
	}
	return nil
}

// restartIfFinal turns a final refusal into a restartError. After other errors the same step is
// retried.
func restartIfFinal(err error) error {
	if err != nil && isFinalError(err) {
		return restartError{err}
	}
	return err
}

// step copies one page. If the page has the last change before the handoff, step commits the
// import.
func (s *slotImport) step(self uint64, in *slot.Move) error {
	if in.Cursor == nil {
		return restartError{errors.New("only a part of a page was applied")}
	}
	if in.CaughtUp && s.handoff == nil {
		t, err := s.changeAt(in.Peer, slot.Change{
			Op: slot.HandOff, Shard: self, Number: in.Number, Slots: in.Slots, Epoch: in.Epoch, Revision: in.Revision,
		})
		if err != nil {
			return restartIfFinal(err)
		}
		if t.Handoff == nil || t.Handoff.Number != in.Number {
			return restartError{slot.ErrOutdated}
		}
		s.handoff = t.Handoff
	}
	page, err := s.call(in.Peer, pageTimeout, "PAGE", peerRequest{Slots: in.Slots, Data: in.Cursor})
	if err != nil {
		return restartIfFinal(err)
	}
	if err := s.checkCanImport(page.Semantics); err != nil {
		return restartError{err}
	}
	if !page.Next.Walk.Done || s.catchUpStartedAt.IsZero() {
		s.catchUpStartedAt = time.Now()
	}
	last := slot.Change{Op: slot.ImportPage, Cursor: slot.Encode(page.Next), CaughtUp: page.Newest ||
		time.Since(s.catchUpStartedAt) > catchUpMax}
	if s.handoff != nil && page.Next.Walk.Done && page.Next.Revision >= s.handoff.Revision {
		last = slot.Change{Op: slot.CommitImport, Time: s.handoff.Time}
	}
	if err := s.apply(in, page.copyPagePieces, last); err != nil || last.Op != slot.CommitImport {
		return err
	}
	s.o.Log.Info("This shard has taken slots", "slots", in.Slots, "from", members.FormatID(in.Peer), "copy-ms", s.handoff.Time-in.Time,
		"pause-ms", s.o.Clock.Estimate()-s.handoff.Time)
	_, _ = s.call(in.Peer, helloTimeout, "LOOK", peerRequest{}) // otherwise the source asks within a second
	return nil
}

// apply proposes the pieces of a page one by one, so that clients' writes can run in between. The
// last piece is proposed with the change last.
func (s *slotImport) apply(in *slot.Move, pieces [][]byte, last slot.Change) error {
	if len(pieces) == 0 {
		pieces = [][]byte{nil}
	}
	for i, piece := range pieces {
		change := slot.Change{Op: slot.ImportPage}
		if i == len(pieces)-1 {
			change = last
		}
		change.Number, change.Count = in.Number, in.Pages+uint64(i)
		s.o.AddLogBytes(len(piece))
		if err := s.change(change, piece); err != nil {
			return restartIfFinal(err)
		}
	}
	return nil
}
