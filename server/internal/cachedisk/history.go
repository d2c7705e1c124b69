package cachedisk

import (
	"cmp"
	"errors"
	"maps"
	"time"

	"github.com/redoubt-db/redoubt/commit"
)

// This file gives up the history that only slow readers keep, which may be several times the size
// of a small cache.

// Snapshots wait for a compaction at most snapshotDelayMax in each snapshotDelayPeriod, since it
// may need the vote of their receiver. They wait as long for the receiver's first status.
const (
	snapshotDelayMax    = 5 * time.Second
	snapshotDelayPeriod = 30 * time.Second
)

// A member may lack the space for a snapshot only briefly. So history is compacted for it, or it is
// repaired, only after shortageTimeMin. The leader's attempts are less than shortageGapMax apart.
const (
	shortageTimeMin = 30 * time.Second
	shortageGapMax  = 15 * time.Second
)

// repaidBytesPerCheck returns the borrowed reserve within about a minute. To the other steps that
// looks like slow writes, for which they free space in time.
const repaidBytesPerCheck = 200 << 10

var (
	errCompactingFirst = errors.New("history is compacted first, since the member's disk has no space for it")
	errShortage        = errors.New("the member's disk has no space for it; history is compacted if that lasts")
	errSpaceUnknown    = errors.New("the member has yet to report its free disk space")
)

// AdmitSnapshot returns an error if a snapshot should be attempted again after history has been
// compacted. Without a quorum, it cannot be.
func (g *Governor) AdmitSnapshot(node uint64) error {
	rev, stateBytes := g.surplusHistory()
	if rev == 0 || !g.HasQuorumWithout(node) {
		return nil
	}
	space, hasAnswered := g.SpaceOf(node)
	logBytes := g.Machine.MovableLogFileBytes()
	fitsSender := g.spareBytes.Load() >= stateBytes-logBytes
	storeBytes := loadedBytes(stateBytes, stateBytes+g.overheadBytes(), logBytes)
	fits := snapshotFits(stateBytes+storeBytes, fitsSender, space, g.Conf.Bytes("free-space-reserve"))
	if fits && hasAnswered {
		return nil
	}
	g.snapshotMu.Lock()
	defer g.snapshotMu.Unlock()
	if fitsSender && !fits && g.shortages.observe(node, time.Now()) < shortageTimeMin {
		return errShortage
	}
	if time.Since(g.snapshotDelayedAt) > snapshotDelayPeriod {
		g.snapshotDelayedAt, g.hasCompactedForSnapshot = time.Now(), false
	}
	switch isOverdue := time.Since(g.snapshotDelayedAt) > snapshotDelayMax; {
	case isOverdue && (fits || g.hasCompactedForSnapshot):
		return nil
	case !hasAnswered && !isOverdue:
		return errSpaceUnknown
	case !g.hasCompactedForSnapshot:
		g.snapshotDelayedAt, g.hasCompactedForSnapshot = time.Now(), true
		g.snapshotWaits.Store(true)
	}
	return errCompactingFirst
}

// shortages are the members that lack space for a snapshot.
type shortages struct{ byNode map[uint64]shortage }

type shortage struct{ beganAt, seenAt time.Time }

// observe returns for how long a member has lacked it.
func (s *shortages) observe(node uint64, now time.Time) time.Duration {
	if s.byNode == nil {
		s.byNode = map[uint64]shortage{}
	}
	maps.DeleteFunc(s.byNode, func(_ uint64, x shortage) bool { return now.Sub(x.seenAt) > shortageGapMax })
	s.byNode[node] = shortage{cmp.Or(s.byNode[node].beganAt, now), now}
	return now.Sub(s.byNode[node].beganAt)
}

// loadedBytes estimates the store that a snapshot gives, from the sender's files. Values in its log
// are not compressed yet. If they are the smaller part, they count like the others.
func loadedBytes(stateBytes, fileBytes, logBytes int64) int64 {
	if 2*logBytes < stateBytes {
		fileBytes = int64(float64(fileBytes-logBytes) / float64(stateBytes-logBytes) * float64(stateBytes))
	}
	return min(stateBytes, fileBytes)
}

// snapshotFits reports whether a member has space for a snapshot's file and its store. It may use
// its reserve only if the sender can keep the history for long. If the member does not report its
// space, its disk counts as one like the sender's.
func snapshotFits(neededBytes int64, fitsSender bool, memberBytes, reserveBytes int64) bool {
	switch {
	case memberBytes == 0:
		return fitsSender
	case fitsSender:
		return neededBytes <= memberBytes
	}
	return neededBytes+max(reserveBytes, lastResortBytes) <= memberBytes
}

// OnNoSpaceForSnapshot is called when the file of a snapshot has filled this member's disk.
func (g *Governor) OnNoSpaceForSnapshot() { g.snapshotHasFailed.Store(true) }

// isStuck is called after such a failure. It reports whether the member has made no progress since
// one that was shortageTimeMin ago.
func (g *Governor) isStuck() bool {
	defer g.Machine.RUnlock()
	if !g.Machine.RLock() {
		return false
	}
	if rev := g.Machine.Space().Store.Revision(); rev != g.stuckAtRev {
		g.stuckAtRev, g.stuckSince = rev, time.Now()
	}
	return time.Since(g.stuckSince) >= shortageTimeMin
}

// overheadBytes returns by how much the store's files exceed its data and history. Garbage raises
// that, and compression lowers it.
func (g *Governor) overheadBytes() int64 {
	defer g.Machine.RUnlock()
	if !g.Machine.RLock() {
		return 0
	}
	store := g.Machine.Space().Store
	return int64(store.DiskUsed()) - store.DataMemory().Size() - store.HistoryDiskBytes()
}

// borrowReserve is called at startup, and once in each checkInterval.
func (g *Governor) borrowReserve() {
	borrowed := max(0, g.Disk.BorrowedBytes.Load()-repaidBytesPerCheck)
	if g.IsCache() && g.hasSurplusHistory() {
		borrowed = historyMarginBytes(g.Conf.View())
	}
	g.Disk.BorrowedBytes.Store(borrowed)
}

// abortBackupsOfHistory ends the backups that keep much history which the cache has given up.
func (g *Governor) abortBackupsOfHistory() {
	defer g.Machine.RUnlock()
	if g.Machine.RLock() && g.IsCache() {
		g.AbortBackups(max(g.Machine.Space().Store.HistoryDiskBytes(), commit.HistoryDiskBytesMax(g.Conf.View())) + lastResortBytes)
	}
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
	defer g.Machine.RUnlock()
	if !g.Machine.RLock() || g.surplusBytes() <= lastResortBytes-min(0, g.spareBytes.Load()) {
		return 0, 0
	}
	store := g.Machine.Space().Store
	return store.RevisionBeforeBytes(commit.HistoryDiskBytesMax(g.Conf.View())), store.DataMemory().Size() + store.HistoryDiskBytes()
}

func (g *Governor) hasSurplusHistory() bool {
	defer g.Machine.RUnlock()
	return g.Machine.RLock() && g.surplusBytes() > lastResortBytes
}

// surplusBytes needs the machine's lock.
func (g *Governor) surplusBytes() int64 {
	view := g.Conf.View()
	if !g.IsCache() || view.String("compaction") == "off" {
		return 0
	}
	return g.Machine.Space().Store.HistoryDiskBytes() - commit.HistoryDiskBytesMax(view)
}
