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

// Chain hashes cover what members wrote (compare.go). Content hashes cover what the data is now, in
// memory and on disk. The leader takes one part of the keys after the other, and asks the other
// members for their hash of it at the same revision. Each part is compared once per
// content-check-period.
const (
	contentPartKeys       = 1000 // approximately; a part takes about a millisecond
	contentBitsMin        = 6    // so that a small data set is compared a little at a time, not all at once
	contentIdle           = time.Second
	contentRequestTimeout = 5 * time.Second
	contentAttempts       = 20 // attempts to get a part's hash from all members that answer
	contentPause          = 50 * time.Millisecond
)

// contentChecker is the state of the content comparison. It is used by one goroutine.
type contentChecker struct {
	*Group
	currentPart          mvcc.KeyPartition
	partsLeft            uint64 // parts that remain in this pass
	passStart            time.Time
	loggedDivergentNodes []uint64 // the divergent nodes that were logged last
}

// CompareContent starts comparing the members' content whenever this node is the leader. It runs
// until Stop.
func (g *Group) CompareContent() {
	g.done.Go(func() {
		w := &contentChecker{Group: g}
		timer := time.NewTimer(contentIdle)
		defer timer.Stop()
		for {
			select {
			case <-timer.C:
				w.checkNextPart()
				timer.Reset(w.interval())
			case <-g.ctx.Done():
				return
			}
		}
	})
}

// ContentPasses returns how often all parts have been compared.
func (g *Group) ContentPasses() uint64 { return g.contentCheckPasses.Load() }

// interval returns the time until the next part.
func (w *contentChecker) interval() time.Duration {
	period := time.Duration(w.Conf.Int("content-check-period")) * time.Millisecond
	if period == 0 || w.partsLeft == 0 {
		return contentIdle
	}
	return max(period>>w.currentPart.CountLog2, time.Millisecond)
}

// checkNextPart compares the next part, if this node is the leader.
func (w *contentChecker) checkNextPart() {
	if w.Conf.Int("content-check-period") == 0 || !w.IsLeader() {
		w.partsLeft = 0
		return
	}
	if w.partsLeft == 0 {
		w.beginPass()
	}
	f := w.compare()
	if len(f.divergentNodes) > 0 {
		f = w.compare() // at another revision, so that a bug in the comparison itself is not blamed on a member
	}
	if len(f.divergentNodes) > 0 {
		w.raiseCorrupt(f, &w.loggedDivergentNodes, "part", strconv.FormatUint(w.currentPart.Index, 10)+"/"+
			strconv.FormatUint(1<<w.currentPart.CountLog2, 10))
	}
	w.currentPart.Index = (w.currentPart.Index + 1) & (1<<w.currentPart.CountLog2 - 1)
	if w.partsLeft--; w.partsLeft == 0 {
		w.contentCheckPasses.Add(1)
		w.Log.Debug("The content of all keys was compared",
			"parts", uint64(1)<<w.currentPart.CountLog2, "took", time.Since(w.passStart).Round(time.Millisecond))
	}
}

// beginPass starts a pass at a random part. A node that leads only briefly would otherwise compare
// the same parts each time.
func (w *contentChecker) beginPass() {
	keys := 0
	if w.machine.RLock() {
		v := w.machine.Space().Store.View()
		for _, db := range v.Databases() {
			keys += v.Len(db.Keyspace)
		}
	}
	w.machine.RUnlock()
	w.currentPart.CountLog2 = uint8(min(max(bits.Len(uint(keys/contentPartKeys)), contentBitsMin), mvcc.PartBitsMax))
	w.partsLeft, w.passStart = 1<<w.currentPart.CountLog2, time.Now()
	w.currentPart.Index = rand.Uint64N(w.partsLeft)
}

// compare asks all members that answer for their hash of the part. It asks those again that have
// not applied the revision yet.
func (w *contentChecker) compare() hashComparison {
	rev := w.revision()
	own, err := w.PartHash(rev, w.currentPart, w.ctx.Done())
	if err != nil {
		return hashComparison{}
	}
	reported := map[uint64][]mvcc.RevisionHash{w.replica.ID(): {{Revision: rev, ChainHash: own}}}
	var waiting []Member
	for _, m := range w.Members() {
		if _, ok := w.RecentStatus(m.NodeID); ok && m.NodeID != w.replica.ID() {
			waiting = append(waiting, m)
		}
	}
	for range contentAttempts {
		waiting = w.requestHashes(waiting, rev, reported)
		if len(waiting) == 0 {
			break
		}
		select {
		case <-time.After(contentPause):
		case <-w.ctx.Done():
			return hashComparison{}
		}
	}
	return compareHashes(reported)
}

// requestHashes asks all members at the same time, and returns the members to ask again.
func (w *contentChecker) requestHashes(members []Member, rev uint64, reported map[uint64][]mvcc.RevisionHash) (retry []Member) {
	hashes, errs := make([]uint64, len(members)), make([]error, len(members))
	var all sync.WaitGroup
	for i, m := range members {
		all.Go(func() { hashes[i], errs[i] = w.requestHash(m.ClientAddress, rev) })
	}
	all.Wait()
	for i, m := range members {
		refused := client.ErrorReply("")
		switch {
		case errs[i] == nil:
			reported[m.NodeID] = []mvcc.RevisionHash{{Revision: rev, ChainHash: hashes[i]}}
		case errors.As(errs[i], &refused) && strings.HasPrefix(string(refused), "FUTUREREV"):
			retry = append(retry, m)
		case w.ctx.Err() == nil: // the member is shutting down, or its version has no such command
			w.Log.Debug("The content of a member was not compared", "node", FormatID(m.NodeID), "part", w.currentPart.Index, "err", errs[i])
		}
	}
	return retry
}

func (w *contentChecker) requestHash(address string, rev uint64) (uint64, error) {
	c, err := w.Dial(w.ctx, address)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	defer context.AfterFunc(w.ctx, func() { c.Close() })()
	number := func(n uint64) string { return strconv.FormatUint(n, 10) }
	r, err := c.Do(contentRequestTimeout, "RAFT", "HASH", number(rev), number(w.currentPart.Index), number(uint64(w.currentPart.CountLog2)))
	if err != nil {
		return 0, err
	}
	return strconv.ParseUint(r.Text, 16, 64)
}

// PartHash returns this node's hash of a part as of a revision. It returns early when stop is
// closed.
func (g *Group) PartHash(rev uint64, part mvcc.KeyPartition, stop <-chan struct{}) (uint64, error) {
	sum, err := g.machine.PartHash(rev, part, stop)
	switch {
	case err == nil, errors.Is(err, mvcc.ErrCompacted), errors.Is(err, mvcc.ErrFuture), errors.Is(err, mvcc.ErrStopped):
	default: // the disk could not be read
		g.Log.Warn("The content of this node could not be compared with that of others", "part", part.Index, "err", err)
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
