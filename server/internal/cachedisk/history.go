package cachedisk

import (
	"errors"
	"time"

	"github.com/redoubt-db/redoubt/commit"
)

// This file gives up the history that only slow readers keep, which may be several times the size
// of a small cache.

// Snapshots wait for at most snapshotDelayMax in each snapshotDelayPeriod, since the compaction may
// need the vote of their receiver.
const (
	snapshotDelayMax    = 5 * time.Second
	snapshotDelayPeriod = 30 * time.Second
)

var errCompactingFirst = errors.New("history is compacted first, since the disk has no space for a copy of it")

// AdmitSnapshot returns an error if a snapshot should be attempted again after history has been
// compacted. It would keep that history here, and take twice its size on a member's disk, which is
// usually like this one. Calls must not overlap.
func (g *Governor) AdmitSnapshot() error {
	if rev, stateBytes := g.surplusHistory(); rev == 0 || stateBytes-g.Machine.MovableLogFileBytes() <= g.spareBytes.Load() {
		return nil
	}
	if since := time.Since(g.snapshotDelayedAt); since > snapshotDelayPeriod {
		g.snapshotDelayedAt = time.Now()
		g.snapshotWaits.Store(true)
	} else if since > snapshotDelayMax {
		return nil
	}
	return errCompactingFirst
}

// dropHistory affects the readers of all members, so the disk of a learner is no reason for it.
func (g *Governor) dropHistory() {
	if rev, _ := g.surplusHistory(); rev > 0 && g.IsVoter() {
		g.Log.Warn("Compacting history that a slow reader may still need, since the cache needs its disk space", "revision", rev)
		g.CompactHistory(rev)
	}
}

// surplusHistory returns the revision to which a cache without readers would compact, and the size
// of the data with all history. The readers would have to start again, so rev is 0 unless the
// compaction frees enough to keep this node writable.
func (g *Governor) surplusHistory() (rev uint64, stateBytes int64) {
	view := g.Conf.View()
	defer g.Machine.RUnlock()
	if !g.Machine.RLock() || !g.IsCache() || view.String("compaction") == "off" {
		return 0, 0
	}
	store, usual := g.Machine.Space().Store, commit.HistoryDiskBytesMax(view)
	if store.HistoryDiskBytes()-usual <= lastResortBytes-min(0, g.spareBytes.Load()) {
		return 0, 0
	}
	return store.RevisionBeforeBytes(usual), store.DataMemory().Size() + store.HistoryDiskBytes()
}
