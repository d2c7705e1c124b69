package shards

import (
	"bytes"
	"encoding/json"
	"errors"
	"math"
	"time"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/shards/slot"
	"github.com/redoubt-db/redoubt/sm"
)

// This file has the source's part in a move.

const (
	giftPatience = time.Second      // for which the target may be silent while nobody serves the slots
	readerLife   = 30 * time.Second // for which history is kept for a target that is silent
	sweptAtOnce  = 500              // keys that one request removes
	sweptBytes   = 256 << 10        // of their names
)

// reader is a shard that copies slots from this node.
type reader struct {
	revision uint64 // it needs the history from here on
	asked    time.Time
}

// seenGift is the gift that this leader waits for.
type seenGift struct {
	number uint64
	since  time.Time
}

func (c *Cluster) page(q *question, a *answer) error {
	var from mvcc.Place
	if json.Unmarshal(q.Data, &from) != nil {
		return errQuestion
	}
	c.mu.Lock()
	c.readers[q.From] = reader{from.Revision, time.Now()}
	c.mu.Unlock()
	c.o.Writer.Pin(from.Revision)
	fault := errNoState
	_ = c.machine.Beside(func(s *keyspace.Space) error {
		var p mvcc.Page
		s.Store.RLock()
		keys := mvcc.Choice{Databases: s.Databases, Wanted: q.Slots.HasKey}
		s.Store.RUnlock()
		p, fault = s.Store.Copy(from, keys)
		a.pieces, a.Next, a.Newest, a.Semantics = p.Pieces, p.Next, p.Newest, c.machine.Semantics()
		return nil
	})
	c.o.Writer.AwaitSync() // the page may have changes that a group of one can still lose
	if errors.Is(fault, mvcc.ErrFuture) {
		return errors.New("TRYAGAIN this member has not come so far yet")
	}
	return fault
}

// Held returns the oldest revision that a copy from this node still needs, or math.MaxUint64.
func (c *Cluster) Held() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	held := uint64(math.MaxUint64)
	for id, r := range c.readers {
		if time.Since(r.asked) > readerLife {
			delete(c.readers, id)
		} else {
			held = min(held, r.revision)
		}
	}
	return held
}

// endGift ends a gift whose target has fallen silent. Only the target's log can say whether the slots were taken.
func (c *Cluster) endGift(t *slot.Table) error {
	out := t.Out
	if out == nil || !c.overdue(out) {
		return nil
	}
	if t.Shard(out.Other) != nil { // the table that removed it from the list had its last slots too
		other, err := c.changeAt(out.Other, slot.Change{Op: slot.Drop, Number: out.Number})
		if err != nil {
			return err
		}
		if other.Spans.Epoch(out.Slots) > out.Epoch {
			return c.learn(other)
		}
	}
	return c.change(slot.Change{Op: slot.Keep, Number: out.Number}, nil)
}

func (c *Cluster) overdue(out *slot.Move) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.gift.number != out.Number {
		c.gift = seenGift{out.Number, time.Now()}
	}
	return time.Since(c.gift.since) > giftPatience && time.Since(c.readers[out.Other].asked) > giftPatience
}

// sweep removes the keys of stale slots. No such key can be added meanwhile, so one walk finds all.
func (c *Cluster) sweep(t *slot.Table) error {
	if t.Stale.Empty() {
		return nil
	}
	for w := (mvcc.Walk{}); !w.Done; {
		if !c.drives() || c.o.Paused() {
			return nil
		}
		db, keys, err := c.staleKeys(&w, &t.Stale)
		if err == nil && len(keys) > 0 {
			_, err = c.submit(db, append([][]byte{[]byte(sm.SweepCommand)}, keys...)...)
		}
		if err != nil {
			return err
		}
	}
	return c.change(slot.Change{Op: slot.Swept, Slots: t.Stale, Count: t.Sweeps}, nil)
}

// staleKeys returns the next keys of a walk, all of one database.
func (c *Cluster) staleKeys(w *mvcc.Walk, stale *slot.Set) (db uint32, keys [][]byte, err error) {
	for size, room := 0, true; room && !w.Done && err == nil; {
		err = read(c.machine, func(s *keyspace.Space) {
			s.Store.View().Step(w, s.Databases, stale.HasKey, func(it *mvcc.Item) bool {
				if room = len(keys) == 0 || w.DB == db && len(keys) < sweptAtOnce && size < sweptBytes; room {
					db, keys, size = w.DB, append(keys, bytes.Clone(it.Key)), size+len(it.Key)
				}
				return room
			})
		})
	}
	return db, keys, err
}
