package shards

import (
	"bytes"
	"encoding/json"
	"errors"
	"math"
	"time"

	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/sm"
)

// This file has the source's part in a move.

const (
	handoffTimeout = time.Second      // how long the target may be silent while no shard serves the slots
	importerTTL    = 30 * time.Second // how long history is retained for a silent target
	sweepKeysMax   = 500              // keys that one request removes
	sweepBytesMax  = 256 << 10        // total size of their names
)

// importingShard is a shard that copies slots from this node.
type importingShard struct {
	neededFromRev uint64 // it needs the history from this revision on
	lastRequestAt time.Time
}

// pendingHandoff is the handoff whose outcome this leader waits for.
type pendingHandoff struct {
	moveNumber   uint64
	waitingSince time.Time
}

func (c *Cluster) servePage(q *peerRequest, a *peerResponse) error {
	var from mvcc.CopyCursor
	if json.Unmarshal(q.Data, &from) != nil {
		return errBadRequest
	}
	c.mu.Lock()
	c.importersByShardID[q.From] = importingShard{from.Revision, time.Now()}
	c.mu.Unlock()
	c.o.Writer.Pin(from.Revision)
	copyErr := errNoState // also after a panic, so that the other shard tries again
	_ = c.machine.WithSpace(func(s *keyspace.Space) error {
		var p mvcc.CopyPage
		s.Store.RLock()
		keys := mvcc.KeyFilter{DatabaseCount: s.DatabaseCount, WantsKey: q.Slots.HasKey, SkipsDatabase: s.Slots().IsWhole}
		s.Store.RUnlock()
		p, copyErr = s.Store.Copy(from, keys)
		a.copyPagePieces = p.EncodedPieces
		a.Next = p.NextCursor
		a.Newest = p.CaughtUp
		a.Semantics = c.machine.Semantics()
		return nil
	})
	c.o.Writer.AwaitSync() // the page may have changes that a single node can still lose
	if errors.Is(copyErr, mvcc.ErrFuture) {
		return errors.New("TRYAGAIN this member has not come so far yet")
	}
	return copyErr
}

// RetainedRevision returns the oldest revision that a copy from this node still needs, or
// math.MaxUint64.
func (c *Cluster) RetainedRevision() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	oldest := uint64(math.MaxUint64)
	for id, r := range c.importersByShardID {
		if time.Since(r.lastRequestAt) > importerTTL {
			delete(c.importersByShardID, id)
		} else {
			oldest = min(oldest, r.neededFromRev)
		}
	}
	return oldest
}

// resolveHandoff ends a handoff whose target has gone silent. Only the target's log can say whether
// it has committed the import.
func (c *Cluster) resolveHandoff(t *slot.Table) error {
	out := t.Handoff
	if out == nil || !c.handoffOverdue(out) {
		return nil
	}
	if t.Shard(out.Peer) != nil { // otherwise the table that removed it from the list also had its final slots
		other, err := c.changeAt(out.Peer, slot.Change{Op: slot.AbortImport, Number: out.Number})
		if err != nil {
			return err
		}
		if other.Spans.Epoch(out.Slots) > out.Epoch {
			return c.mergeTable(other)
		}
	}
	return c.change(slot.Change{Op: slot.AbortHandoff, Number: out.Number}, nil)
}

func (c *Cluster) handoffOverdue(out *slot.Move) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.handoff.moveNumber != out.Number {
		c.handoff = pendingHandoff{out.Number, time.Now()}
	}
	return time.Since(c.handoff.waitingSince) > handoffTimeout && time.Since(c.importersByShardID[out.Peer].lastRequestAt) > handoffTimeout
}

// sweep removes the keys of stale slots. No such key can be added meanwhile, so one walk finds all.
func (c *Cluster) sweep(t *slot.Table) error {
	if t.Stale.Empty() {
		return nil
	}
	for w := (mvcc.KeyWalkCursor{}); !w.Done; {
		if !c.isActiveLeader() || c.o.ClientsPaused() {
			return nil
		}
		db, keys, err := c.staleKeys(&w, t)
		if err == nil && len(keys) > 0 {
			_, err = c.submit(db, append([][]byte{[]byte(sm.SweepCommand)}, keys...)...)
		}
		if err != nil {
			return err
		}
	}
	return c.change(slot.Change{Op: slot.SweepDone, Slots: t.Stale, Count: t.Sweeps}, nil)
}

// staleKeys returns the next keys of a walk, all of one database.
func (c *Cluster) staleKeys(w *mvcc.KeyWalkCursor, t *slot.Table) (db uint32, keys [][]byte, err error) {
	isStale := func(key []byte) bool { return !t.IsWhole(w.DB) && t.Stale.HasKey(key) }
	for size, fits := 0, true; fits && !w.Done && err == nil; {
		err = withReadLock(c.machine, func(s *keyspace.Space) {
			s.Store.View().Step(w, s.DatabaseCount, isStale, func(it *mvcc.Item) bool {
				if fits = len(keys) == 0 || w.DB == db && len(keys) < sweepKeysMax && size < sweepBytesMax; fits {
					db = w.DB
					keys = append(keys, bytes.Clone(it.Key))
					size += len(it.Key)
				}
				return fits
			})
		})
	}
	return db, keys, err
}
