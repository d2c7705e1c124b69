// Package cachedisk keeps a cache within its disk.
//
// A cache spends disk space to save writes: it leaves long strings in the Raft log, and garbage in
// the store's files. Backups, snapshots and RDB files need that space at times. So as the free
// space falls toward free-space-reserve, where writes are refused, the cache gives up in turn:
//
//  1. segments of the log: see logFileBytesMax;
//  2. garbage, below marginBytes;
//  3. what it retains for others: the history of a slow reader, below historyMarginBytes; the log
//     of a slow member, backups of that history, and the files that a repair has set aside, below
//     lastResortBytes.
//
// While it has such history, the cache borrows that margin from the reserve. So a reader loses its
// position only where writes would otherwise be refused, and these go on while the space is freed.
//
// Governor.Start starts a goroutine for each step, since the first two may take long. They exit
// when its context is done, and Wait waits for them.
package cachedisk

import (
	"context"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/server/internal/diskspace"
	"github.com/redoubt-db/redoubt/sm"
)

const (
	checkInterval = 100 * time.Millisecond
	sweepInterval = time.Second

	// A step is repeated when another 1/repeatDivisor of the spare space has been used. So a
	// cache that stays short of space works in proportion to its writes.
	repeatDivisor  = 4
	repeatBytesMin = 16 << 20
)

// Governor frees the disk space of one node.
type Governor struct {
	Conf             *conf.Set
	Log              *slog.Logger
	Machine          *sm.Machine
	Disk             *diskspace.Disk
	IsCache          func() bool // during startup it may not know the group's directives yet
	IsStartingUp     func() bool
	IsVoter          func() bool            // is called only after startup
	LoadsSnapshot    func() bool            // likewise
	HasQuorumWithout func(node uint64) bool // is called only on the leader
	CompactLog       func()                 // must not block
	CompactHistory   func(rev uint64)       // likewise
	AbortBackups     func(historyBytesMin int64)
	OnFullOfHistory  func()                                            // a snapshot has not fitted next to the history of slow readers
	SpaceOf          func(node uint64) (bytes int64, hasAnswered bool) // for a snapshot; 0 if it is not known

	freeBytes  atomic.Int64 // at the last Measure
	spareBytes atomic.Int64 // free space above the reserve
	isShort    atomic.Bool
	done       sync.WaitGroup

	snapshotWaits           atomic.Bool // for dropHistory
	snapshotHasFailed       atomic.Bool // for OnFullOfHistory
	snapshotMu              sync.Mutex
	hasCompactedForSnapshot bool
	snapshotDelayedAt       time.Time
	shortages               shortages

	// Each of these belongs to the goroutine of its step.
	sweptAt                      time.Time
	stuckAtRev                   uint64
	stuckSince                   time.Time
	reclaimAfter                 time.Time
	reclaim, history, lastResort trigger
}

// Start starts the goroutines.
func (g *Governor) Start(ctx context.Context) {
	// The last process may have used the reserve for history, which may be garbage by now.
	if g.Measure(); g.spareBytes.Load() < lastResortBytes && g.overheadBytes() > lastResortBytes {
		g.Disk.BorrowedBytes.Store(historyMarginBytes(g.Conf.View()))
	}
	g.borrowReserve()
	for _, step := range []func(context.Context){g.moveValues, g.reclaimGarbage, g.dropRetained} {
		g.done.Go(func() {
			for {
				select { // at multiples of the interval, so that an idle process wakes once for all its timers
				case <-time.After(checkInterval - time.Duration(time.Now().UnixNano())%checkInterval):
					step(ctx)
				case <-ctx.Done():
					return
				}
			}
		})
	}
}

// Wait returns when the goroutines have exited.
func (g *Governor) Wait() { g.done.Wait() }

// IsShort reports whether this node is a cache that should spend writes to save space.
func (g *Governor) IsShort() bool { return g.isShort.Load() }

// FreeBytes returns the free space of a cache, without waiting for its disk.
func (g *Governor) FreeBytes() int64 { return g.freeBytes.Load() }

// Measure reads the free space, and passes the limit for segments to the state machine.
func (g *Governor) Measure() {
	view, movable := g.Conf.View(), g.Machine.MovableLogFileBytes()
	var limit, spare int64 = 0, math.MaxInt64
	if isCache := g.IsCache(); isCache || movable > 0 || g.IsStartingUp() {
		if free, err := diskspace.Free(view.String("dir")); err == nil {
			if g.freeBytes.Store(free); isCache || movable > 0 {
				spare = free - g.Disk.ReserveBytes()
			}
			if isCache && spare >= marginBytes(view) {
				limit = logFileBytesMax(view, free+movable)
			}
		}
	}
	g.spareBytes.Store(spare)
	g.isShort.Store(spare < marginBytes(view))
	g.Machine.SetLogFileBytesMax(limit)
}

// moveValues returns when no segment is due. A move needs space at first, since the log may still
// have the segment too, so the last of it is left to reclaimGarbage.
func (g *Governor) moveValues(ctx context.Context) {
	for moved := true; moved && ctx.Err() == nil && g.spareBytes.Load() > 0 && (g.IsCache() || !g.IsStartingUp()); {
		var err error
		if moved = false; g.spareBytes.Load() >= lastResortBytes {
			moved, err = g.Machine.MoveLogValues(ctx.Done())
		}
		if !moved && time.Since(g.sweptAt) >= sweepInterval {
			if moved, err = g.Machine.SweepLogFiles(ctx.Done()); !moved {
				g.sweptAt = time.Now()
			}
		}
		g.logFailure(err)
	}
}

// reclaimGarbage works at most half of the time.
func (g *Governor) reclaimGarbage(ctx context.Context) {
	began := time.Now()
	if began.Before(g.reclaimAfter) || !g.reclaim.fires(g.spareBytes.Load(), marginBytes(g.Conf.View())) {
		return
	}
	g.logFailure(g.Machine.Reclaim(ctx, func() uint64 {
		free, _ := diskspace.Free(g.Conf.String("dir")) // 0 after an error
		if spare := free - g.Disk.ReserveBytes(); spare > 0 && !g.IsStartingUp() {
			return uint64(spare) // using the reserve would refuse writes
		}
		return uint64(max(0, free))
	}))
	g.reclaimAfter = time.Now().Add(time.Since(began))
}

// dropRetained also measures for the other steps.
func (g *Governor) dropRetained(context.Context) {
	g.borrowReserve()
	g.Measure()
	g.Disk.CheckIfFull()
	if g.snapshotHasFailed.Swap(false) && g.hasSurplusHistory() && g.isStuck() {
		g.OnFullOfHistory()
	}
	if g.IsStartingUp() {
		return
	}
	// The space of a snapshot comes back by itself, and no compaction makes it smaller.
	if !g.LoadsSnapshot() && g.history.fires(g.spareBytes.Load(), historyMarginBytes(g.Conf.View())) || g.snapshotWaits.Swap(false) {
		g.dropHistory()
	}
	if !g.lastResort.fires(g.spareBytes.Load(), lastResortBytes) {
		return
	}
	g.CompactLog()
	g.abortBackupsOfHistory()
	if dir := g.Conf.String("dir"); datadir.HasDamagedCopy(dir) {
		g.Log.Warn("Deleting the damaged files that a repair has set aside, since the cache needs their space")
		if err := datadir.DeleteDamagedCopy(dir); err != nil {
			g.Log.Warn("could not delete the damaged files", "err", err)
		}
	}
}

// logFailure is for errors that are expected while a snapshot is loaded, and during shutdown. The
// store itself reports damage, and errors of the disk.
func (g *Governor) logFailure(err error) {
	if err != nil {
		g.Log.Debug("could not free disk space; a later step tries again", "err", err)
	}
}

// trigger fires when the spare space is first below a threshold, and then as it keeps falling.
type trigger struct {
	hasFired      bool
	spareBytesMax int64 // since it has last fired
}

func (t *trigger) fires(spareBytes, threshold int64) bool {
	t.spareBytesMax = min(max(t.spareBytesMax, spareBytes), 2*threshold)
	if spareBytes >= threshold || t.hasFired && spareBytes > t.spareBytesMax-max(t.spareBytesMax/repeatDivisor, repeatBytesMin) {
		return false
	}
	*t = trigger{true, spareBytes}
	return true
}
