package members

import (
	"context"
	"errors"
	"math/bits"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/internal/client"
	"github.com/redoubt-db/redoubt/mvcc"
)

// Chain hashes cover what members wrote (compare.go). What became of it since, in memory and on disk, is compared by content hashes. The leader takes one part of the keys
// after the other, and asks the other members for their hash of it at the same revision. All parts have their turn once in content-check-period.
const (
	contentPartKeys = 1000 // about; a part takes a millisecond or so
	contentBitsMin  = 6    // so that few keys are compared now and then, and not all at once
	contentIdle     = time.Second
	contentAskMax   = 5 * time.Second
	contentTries    = 20 // to have a part compared by all members that answer
	contentPause    = 50 * time.Millisecond
)

// contentWatch belongs to one goroutine.
type contentWatch struct {
	*Group
	part  mvcc.Part
	left  uint64 // parts of this pass
	since time.Time
	said  []uint64 // the nodes that were named last
}

// CompareContent has the content of the members compared from now on, while this node leads. It ends with Stop.
func (g *Group) CompareContent() {
	g.done.Go(func() {
		w := &contentWatch{Group: g}
		timer := time.NewTimer(contentIdle)
		defer timer.Stop()
		for {
			select {
			case <-timer.C:
				w.turn()
				timer.Reset(w.pause())
			case <-g.life.Done():
				return
			}
		}
	})
}

// ContentPasses returns how often all parts have been compared.
func (g *Group) ContentPasses() uint64 { return g.passes.Load() }

// pause is the time to the next part.
func (w *contentWatch) pause() time.Duration {
	period := time.Duration(w.Conf.Int("content-check-period")) * time.Millisecond
	if period == 0 || w.left == 0 {
		return contentIdle
	}
	return max(period>>w.part.Bits, time.Millisecond)
}

// turn has the next part compared, if this node leads.
func (w *contentWatch) turn() {
	if w.Conf.Int("content-check-period") == 0 || !w.Leads() {
		w.left = 0
		return
	}
	if w.left == 0 {
		w.begin()
	}
	f := w.compare()
	if len(f.differ) > 0 {
		f = w.compare() // at another revision, so that a fault of the comparison itself is not taken for one of a member
	}
	if len(f.differ) > 0 {
		w.raiseCorrupt(f, &w.said, "part", strconv.FormatUint(w.part.Number, 10)+"/"+strconv.FormatUint(1<<w.part.Bits, 10))
	}
	w.part.Number = (w.part.Number + 1) & (1<<w.part.Bits - 1)
	if w.left--; w.left == 0 {
		w.passes.Add(1)
		w.Log.Debug("The content of all keys was compared", "parts", uint64(1)<<w.part.Bits, "took", time.Since(w.since).Round(time.Millisecond))
	}
}

// begin starts a pass at any part. A node that leads for short times only would otherwise compare the same parts each time.
func (w *contentWatch) begin() {
	keys := 0
	if w.machine.RLock() {
		v := w.machine.Space().Store.View()
		for _, db := range v.Databases() {
			keys += v.Len(db.Keyspace)
		}
	}
	w.machine.RUnlock()
	w.part.Bits = uint8(min(max(bits.Len(uint(keys/contentPartKeys)), contentBitsMin), mvcc.PartBitsMax))
	w.left, w.since = 1<<w.part.Bits, time.Now()
	w.part.Number = rand.Uint64N(w.left)
}

// compare asks all members that answer for their hash of the part. It asks those again that have not applied the revision yet.
func (w *contentWatch) compare() finding {
	rev := w.revision()
	own, err := w.PartHash(rev, w.part, w.life.Done())
	if err != nil {
		return finding{}
	}
	told := map[uint64][]mvcc.Milestone{w.replica.ID(): {{Revision: rev, Chain: own}}}
	var waiting []Member
	for _, m := range w.Members() {
		if _, ok := w.News(m.Node); ok && m.Node != w.replica.ID() {
			waiting = append(waiting, m)
		}
	}
	for range contentTries {
		waiting = w.ask(waiting, rev, told)
		if len(waiting) == 0 {
			break
		}
		select {
		case <-time.After(contentPause):
		case <-w.life.Done():
			return finding{}
		}
	}
	return compareHashes(told)
}

// ask asks all members at the same time, and returns the members to ask again.
func (w *contentWatch) ask(members []Member, rev uint64, told map[uint64][]mvcc.Milestone) (again []Member) {
	hashes, errs := make([]uint64, len(members)), make([]error, len(members))
	var all sync.WaitGroup
	for i, m := range members {
		all.Go(func() { hashes[i], errs[i] = w.askOne(m.Client, rev) })
	}
	all.Wait()
	for i, m := range members {
		refused := client.Refusal("")
		switch {
		case errs[i] == nil:
			told[m.Node] = []mvcc.Milestone{{Revision: rev, Chain: hashes[i]}}
		case errors.As(errs[i], &refused) && strings.HasPrefix(string(refused), "FUTUREREV"):
			again = append(again, m)
		case w.life.Err() == nil: // the member ends, or its version has no such command
			w.Log.Debug("The content of a member was not compared", "node", FormatID(m.Node), "part", w.part.Number, "err", errs[i])
		}
	}
	return again
}

func (w *contentWatch) askOne(address string, rev uint64) (uint64, error) {
	c, err := w.Dial(w.life, address)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	defer context.AfterFunc(w.life, func() { c.Close() })()
	number := func(n uint64) string { return strconv.FormatUint(n, 10) }
	r, err := c.Do(contentAskMax, "RAFT", "HASH", number(rev), number(w.part.Number), number(uint64(w.part.Bits)))
	if err != nil {
		return 0, err
	}
	return strconv.ParseUint(r.Text, 16, 64)
}

// PartHash returns this node's hash of a part as of a revision. It ends early when stop is closed.
func (g *Group) PartHash(rev uint64, part mvcc.Part, stop <-chan struct{}) (uint64, error) {
	sum, err := g.machine.PartHash(rev, part, stop)
	switch {
	case err == nil, errors.Is(err, mvcc.ErrCompacted), errors.Is(err, mvcc.ErrFuture), errors.Is(err, mvcc.ErrStopped):
	default: // the disk could not be read
		g.Log.Warn("The content of this node could not be compared with that of others", "part", part.Number, "err", err)
	}
	return sum, err
}

func (g *Group) revision() uint64 {
	defer g.machine.RUnlock()
	if !g.machine.RLock() {
		return 0
	}
	return g.machine.Space().Store.Revision()
}
