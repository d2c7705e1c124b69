// Package cachedisk keeps a cache within its disk.
//
// A cache spends disk space to save writes: it leaves long strings in the Raft log, and garbage in
// the store's files. Backups, snapshots and RDB files need that space at times. So as the free
// space falls toward free-space-reserve, where writes are refused, the cache gives up in turn:
//
//  1. segments of the log: see logFileBytesMax;
//  2. garbage, below garbageMarginBytes;
//  3. what it retains for others: the history of a slow reader, below historyMarginBytes; the log
//     of a slow member, backups of that history, and the files that a repair has set aside, below
//     lastResortBytes.
//
// While it has such history, the cache borrows that margin from the reserve. So a reader loses its
// position only where writes would otherwise be refused, and these go on while the space is freed.
//
// The function decide has all these rules. Governor.Start starts a goroutine for each step, since
// the first two may take long. They exit when its context is done, and Wait waits for them.
package cachedisk

import (
	"context"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/internal/tick"
	"github.com/redoubt-db/redoubt/server/internal/diskspace"
	"github.com/redoubt-db/redoubt/sm"
)

const (
	// LogEntryOverheadBytes covers the headers and the padding of a record with one entry.
	LogEntryOverheadBytes = 176

	checkInterval = 100 * time.Millisecond
	sweepInterval = time.Second

	// While writes are refused, no trigger fires. Garbage is then reclaimed after each pause, which
	// is a multiple of the last run, since a run may rewrite the whole store.
	fullPauseMin    = 3 * time.Second
	fullPauseFactor = 4

	// A step is repeated when another 1/repeatDivisor of the spare space has been used. So a
	// cache that stays short of space works in proportion to its writes.
	repeatDivisor  = 4
	repeatBytesMin = 16 << 20
)

// PauseMove spreads the move of a segment full of popular pages, which all members do at once.
func PauseMove() { time.Sleep(3 * time.Millisecond) }

// Node has the facts that come from the other parts of the server.
type Node struct {
	EvictsOnDisk, IsStartingUp bool // during startup it may not know the group's directives yet
	IsVoter, LoadsSnapshot     bool
	LogBytes                   int64 // of the Raft log
}

// Governor gathers the input of decide for one node, and carries out the plan.
type Governor struct {
	Conf           *conf.Set
	Log            *slog.Logger
	Machine        *sm.Machine
	Disk           *diskspace.Disk
	Node           func() Node
	CompactLog     func()           // must not block
	CompactHistory func(rev uint64) // likewise
	AbortBackups   func(historyBytesMin int64)
	Repair         func()
	SmallDisk      diskspace.SmallDisk
	IsFull         atomic.Bool // the disk or the quota refuses writes, also in a store

	last atomic.Pointer[measurement] // not nil after Measure
	done sync.WaitGroup

	snapshotWaits, snapshotHasFailed atomic.Bool
	delays                           snapshotDelays

	// Each of these belongs to the goroutine of its step.
	sweptAt, reclaimAfter, fullAfter, stuckSince time.Time
	stuckAtRev                                   uint64
	reclaim, history, lastResort                 trigger
}

type measurement struct {
	facts facts
	plan  plan
}

// Start starts the goroutines.
func (g *Governor) Start(ctx context.Context) {
	g.Measure(true)
	for _, step := range []func(context.Context){g.moveValues, g.reclaimGarbage, g.dropRetained} {
		g.done.Go(func() {
			for {
				select {
				case <-tick.After(checkInterval):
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
func (g *Governor) IsShort() bool { return g.last.Load().plan.reclaimsGarbage }

// FreeBytes returns the free space of a cache, or 0. It does not wait for the disk.
func (g *Governor) FreeBytes() int64 { return g.last.Load().facts.freeBytes }

// OnNoSpaceForSnapshot is called when the file of a snapshot has filled this member's disk.
func (g *Governor) OnNoSpaceForSnapshot() { g.snapshotHasFailed.Store(true) }

// AdmitSnapshot returns an error if the snapshot for a member should be attempted again after
// history has been compacted. spaceBytes is 0 if the member has not reported its space.
func (g *Governor) AdmitSnapshot(node uint64, spaceBytes int64, hasAnswered bool) error {
	f := g.last.Load().facts
	f.receiverBytes = spaceBytes
	compacts, err := g.delays.admit(decide(&f), node, hasAnswered, time.Now())
	g.snapshotWaits.CompareAndSwap(false, compacts)
	return err
}

// Measure makes a plan. The server calls it before Start, so that startup can limit segments.
func (g *Governor) Measure(isFirstCheck bool) {
	view := g.Conf.View()
	limits := commit.LimitsOf(view)
	f := facts{Node: g.Node(), isFirstCheck: isFirstCheck, reserveBytes: view.Bytes("free-space-reserve"),
		dataBytesMax: limits.DataBytesMax, historyBytesMax: commit.HistoryDiskBytesMax(view),
		mayLeaveValuesInLog: !limits.ExceedsMemory() && view.Bytes("quota-bytes") == 0, mayCompact: view.String("compaction") != "off",
		borrowedBytes: g.Disk.BorrowedBytes.Load(), movableBytes: g.Machine.MovableLogFileBytes()}
	if f.EvictsOnDisk || f.movableBytes > 0 || f.IsStartingUp {
		g.readSizes(&f)
	}
	p := decide(&f)
	g.last.Store(&measurement{f, p})
	g.Disk.BorrowedBytes.Store(p.borrowedBytes)
	g.Machine.SetLogFileBytesMax(p.logFileBytesMax)
}

func (g *Governor) readSizes(f *facts) {
	free, err := diskspace.Free(g.Conf.String("dir"))
	f.freeBytes, f.isMeasured = free, err == nil
	hasFailed := g.snapshotHasFailed.Swap(false)
	defer g.Machine.RUnlock()
	if !g.Machine.RLock() {
		return
	}
	store := g.Machine.Space().Store
	f.dataBytes, f.historyBytes = store.DataMemory().Size(), store.HistoryDiskBytes()
	if f.isFirstCheck || f.historyBytes > f.historyBytesMax+lastResortBytes { // it takes Pebble's lock
		f.fileBytes = int64(store.DiskUsed())
	}
	if hasFailed && store.Revision() != g.stuckAtRev {
		g.stuckAtRev, g.stuckSince = store.Revision(), time.Now()
	}
	f.isStuck = hasFailed && time.Since(g.stuckSince) >= shortageTimeMin
}

// moveValues returns when no segment is due.
func (g *Governor) moveValues(ctx context.Context) {
	for moved := true; moved && ctx.Err() == nil && g.last.Load().plan.sweepsSegments; {
		var err error
		if moved = false; g.last.Load().plan.movesValues {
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
	began, last := time.Now(), g.last.Load()
	isFull := g.IsFull.Load() && began.After(g.fullAfter)
	spare, margin := garbageSpace(last, g.SmallDisk, g.Disk.LastFree(), g.Disk.ReserveBytes())
	if !isFull && (began.Before(g.reclaimAfter) || !g.reclaim.fires(spare, margin)) {
		return
	}
	g.logFailure(g.Machine.Reclaim(ctx, func() uint64 {
		free, _ := diskspace.Free(g.Conf.String("dir")) // 0 after an error
		if spare := free - g.Disk.ReserveBytes(); spare > 0 && !isFull && !g.Node().IsStartingUp {
			return uint64(spare) // using the reserve would refuse writes
		}
		return uint64(max(0, free))
	}))
	g.reclaimAfter = time.Now().Add(time.Since(began))
	if isFull {
		g.fullAfter = time.Now().Add(max(fullPauseMin, fullPauseFactor*time.Since(began)))
	}
}

// garbageSpace returns the spare space, and the margin below which garbage is reclaimed. A store
// has no plan for its space, but garbage alone could fill a small disk. freeBytes is 0 at first.
func garbageSpace(last *measurement, small diskspace.SmallDisk, freeBytes, reserveBytes int64) (spare, margin int64) {
	if small.GarbageMarginBytes > 0 && last.plan.spareBytes == math.MaxInt64 && freeBytes > 0 {
		return freeBytes - reserveBytes, small.GarbageMarginBytes
	}
	return last.plan.spareBytes, last.facts.garbageMarginBytes()
}

// dropRetained also measures for the other steps.
func (g *Governor) dropRetained(context.Context) {
	g.Measure(false)
	g.Disk.CheckIfFull()
	g.carryOut(g.last.Load().facts, g.last.Load().plan)
}

func (g *Governor) carryOut(f facts, p plan) {
	if p.repairs {
		g.Repair()
	}
	if f.IsStartingUp {
		return
	}
	isDue := !f.LoadsSnapshot && g.history.fires(p.spareBytes, f.historyMarginBytes())
	if g.snapshotWaits.Swap(false) && p.compactionHelps || isDue && p.compactsHistory {
		g.dropHistory(f.historyBytesMax)
	}
	isDue = g.lastResort.fires(p.spareBytes, lastResortBytes)
	if isDue && p.compactsLog {
		g.CompactLog()
	}
	if isDue && p.abortsBackups { // those that hold much history which the cache has compacted
		g.AbortBackups(max(f.historyBytes, f.historyBytesMax) + lastResortBytes)
	}
	if dir := g.Conf.String("dir"); isDue && p.deletesDamagedCopy && datadir.HasDamagedCopy(dir) {
		g.Log.Warn("Deleting the damaged files that a repair has set aside, since the cache needs their space")
		if err := datadir.DeleteDamagedCopy(dir); err != nil {
			g.Log.Warn("could not delete the damaged files", "err", err)
		}
	}
}

func (g *Governor) dropHistory(remainingBytes int64) {
	var rev uint64
	if g.Machine.RLock() {
		rev = g.Machine.Space().Store.RevisionBeforeBytes(remainingBytes)
	}
	g.Machine.RUnlock()
	if rev > 0 {
		g.Log.Warn("Compacting history that a slow reader may still need, since the cache needs its disk space", "revision", rev)
		g.CompactHistory(rev)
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
