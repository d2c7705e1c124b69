package server

import (
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/internal/memory"
	"github.com/redoubt-db/redoubt/internal/tick"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/sm"
)

// How often maintenance runs, and how much it does at a time.
const (
	maintenanceInterval = 100 * time.Millisecond
	expiredPerEntry     = 500 // keys or fields that one request expires; keeps apply under a few milliseconds
	compactPerEntryMin  = 100 // versions that one request of compactStep frees at least
	// compactStep frees one more version per this many pending ones: a deleted key may leave a
	// million elements
	compactBacklogDivisor = 1000
	compactPerEntryMax    = 1000 // versions that one request of compactStep frees at most: half a millisecond of apply
	// between two requests of compactStep, so that fewer than one write in a hundred waits for one
	compactPause         = 20 * time.Millisecond
	compactPauseIdle     = 2 * time.Millisecond // between two requests of compactStep while no client of any node writes
	ageSampleInterval    = time.Second          // between two samples of the revision, for history-max-age
	logTimeLagMax        = 10 * time.Second     // log time advances at least this often
	housekeepingInterval = time.Second
)

// maintenance runs the node's background tasks. The leader expires and evicts keys and compacts
// history for the whole group. Each node looks after its own memory, disk space and idle clients.
type maintenance struct {
	srv                   *Server
	stopping              chan struct{}
	wakeup                chan struct{}   // requests a step now, since the last one may have left more to do
	housekeepingRequests  chan struct{}   // requests a round of housekeeping now
	defragRequests        chan chan error // from freeDiskNow; each is a buffered channel for the result
	done                  sync.WaitGroup
	completedTakeoverTerm atomic.Uint64    // the last term in which this node was the leader and completed Group.TakeOver
	takeoverRunning       atomic.Bool      // Group.TakeOver is running on another goroutine
	indexingRunning       atomic.Bool      // updateIndexes is running
	activeExpireOn        atomic.Bool      // DEBUG SET-ACTIVE-EXPIRE
	pendingProposals      atomic.Int32     // proposed requests whose outcome is not known yet
	changeCountAtWake     atomic.Int64     // Writer.Changes when wakeAfterPause was last called
	revisionSamples       []revisionSample // oldest first
	recentPins            recentPins
	recedingPin           recedingPin
	idleDetector          memory.IdleDetector
	// memory or disk space is being returned to the system. Only one of them runs at a time, since
	// both flush the store
	releasingMemoryOrDisk atomic.Bool
}

type revisionSample struct {
	atNanos int64 // monotonic nanoseconds
	rev     uint64
}

func startMaintenance(srv *Server) *maintenance {
	c := &maintenance{srv: srv, stopping: make(chan struct{}), wakeup: make(chan struct{}, 1), housekeepingRequests: make(chan struct{})}
	c.activeExpireOn.Store(true)
	c.defragRequests = make(chan chan error)
	if !srv.group.JoinPlan.IsFirstStartup && len(srv.machine.Members()) > 1 {
		c.recentPins.add(0, srv.mono(), false) // the others have not reported their readers yet
	}
	if _, data := srv.memory.used(); data.ColdBytes == 0 { // or the warm-up would load what is offloaded before the first step
		srv.memory.isWarm.Store(true)
	}
	c.pinHistory()
	c.done.Go(c.serveDefrags)
	c.done.Add(4)
	go c.run(maintenanceInterval, c.wakeup, c.step)
	go c.run(housekeepingInterval, c.housekeepingRequests, c.housekeeping)
	go c.run(housekeepingInterval, nil, srv.clients.CheckCaches)
	go c.run(housekeepingInterval, nil, srv.sampleOutcomes)
	return c
}

// stop prevents further tasks from starting, and wait returns when the running ones are done. The
// batcher must be closed between the two calls. Otherwise a task that waits for a batch, such as
// the takeover on a leader without a quorum, could delay wait by write-timeout.
func (ma *maintenance) stop() { close(ma.stopping) }
func (ma *maintenance) wait() { ma.done.Wait() }

// run calls task at each tick, and whenever wakeup receives a signal. It returns after stop.
func (ma *maintenance) run(interval time.Duration, wakeup <-chan struct{}, task func()) {
	defer ma.done.Done()
	timer := time.NewTimer(tick.Until(interval))
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
			timer.Reset(tick.Until(interval))
			task()
		case <-wakeup:
			task()
		case <-ma.stopping:
			return
		}
	}
}

// step frees memory. On the leader it then proposes the next piece of expiry, eviction or
// compaction, unless an earlier proposal is still pending.
func (ma *maintenance) step() {
	if ma.srv.memory.enforce() {
		ma.wake()
	}
	ma.srv.memory.defragment()
	if !ma.srv.memory.isWarm.Swap(true) {
		ma.done.Go(func() { ma.srv.memory.warmUp(ma.stopping) })
	}
	ma.srv.group.SampleReads()
	ma.pinHistory()
	ma.startIndexing()
	l := ma.srv.replica.Leader()
	leads := l.Known && l.IsSelf && !ma.srv.group.IsOutvoted(l.ID) && ma.ensureTakeover(l)
	ma.srv.importer.Tick(leads, ma.done.Go, ma.stopping)
	if !leads {
		ma.freeOwnGarbage()
		ma.srv.writer.CountGarbage() // the writer needs the result, on every node that takes writes
		return
	}
	if ma.pendingProposals.Load() > 0 || ma.abortOrphans() {
		return
	}
	// no key may change during CLIENT PAUSE; in a replica group, the source expires and evicts keys
	keysFrozen := ma.srv.clients.Paused() || ma.srv.machine.IsReplica()
	if ma.activeExpireOn.Load() && !keysFrozen && ma.expire() {
		return
	}
	if !keysFrozen && !ma.anyLocked() && ma.evict() {
		return
	}
	if ma.compactStep() {
		return
	}
	if ma.srv.logTimeLag() > logTimeLagMax {
		ma.propose(0, []byte(sm.ClockCommand), strconv.AppendInt(nil, ma.srv.clock.Estimate(), 10))
	}
}

// logTimeLag returns how far log time is behind this node's estimate, or 0 if the next write will
// make up for any lag. So an idle single node writes nothing. A continuous backup still needs
// entries, which show how recent it is.
func (srv *Server) logTimeLag() time.Duration {
	if srv.machine.SetsTimeAlone(srv.replica.ID()) && srv.conf.String("backup-url") == "" {
		return 0
	}
	return time.Duration(srv.clock.Estimate()-srv.machine.LogTime()) * time.Millisecond
}

// ensureTakeover reports whether this leader has completed Group.TakeOver for its term. If not, it
// starts that on another goroutine. Only step calls it.
func (ma *maintenance) ensureTakeover(l replica.Leader) bool {
	if ma.completedTakeoverTerm.Load() == l.Term {
		return true
	}
	if ma.takeoverRunning.CompareAndSwap(false, true) {
		ma.done.Go(func() {
			defer ma.takeoverRunning.Store(false)
			if ma.awaitEarlierTerms() && ma.srv.group.TakeOver() {
				ma.completedTakeoverTerm.Store(l.Term)
				ma.wake()
			}
		})
	}
	return false
}

// awaitEarlierTerms reports whether this node has applied all that earlier leaders have committed.
// Winning an election only requires having those entries in the log.
func (ma *maintenance) awaitEarlierTerms() bool {
	done := make(chan error, 1)
	ma.srv.replica.ReadIndex(func(err error) { done <- err })
	select {
	case err := <-done:
		return err == nil
	case <-ma.stopping:
		return false
	}
}

// propose submits a maintenance request. Once its outcome is known, the next step follows at once,
// so that a backlog does not take a tick per step.
func (ma *maintenance) propose(db uint32, args ...[]byte) { ma.proposeThen(ma.wake, db, args...) }

func (ma *maintenance) proposeThen(then func(), db uint32, args ...[]byte) {
	ma.pendingProposals.Add(1)
	ma.srv.writer.Submit(db, args, func([]byte, bool) {
		ma.pendingProposals.Add(-1)
		then()
	})
}

// wake requests another step now.
func (ma *maintenance) wake() {
	select {
	case ma.wakeup <- struct{}{}:
	default:
	}
}

// wakeAfterPause requests another step after a short time, which is shorter if nothing was written
// since the last call.
func (ma *maintenance) wakeAfterPause() {
	changed := ma.srv.writer.Changes()
	pause := compactPause
	if changed == ma.changeCountAtWake.Swap(changed) {
		pause = compactPauseIdle
	}
	time.AfterFunc(pause, ma.wake)
}

// expire proposes to expire the keys, fields and leases that are due by this node's estimate of log
// time. Apply checks them again, by log time itself. expire reports whether there were any.
func (ma *maintenance) expire() bool {
	srv := ma.srv
	now, start := srv.clock.Estimate(), srv.mono()
	done := func() {
		srv.stats.LatencyEvents.Observe("expire-cycle", srv.mono()-start)
		ma.wake()
	}
	if !srv.machine.RLock() {
		srv.machine.RUnlock()
		return false
	}
	space := srv.machine.Space()
	due := space.Due(now, expiredPerEntry)
	fields := space.DueFields(now, expiredPerEntry)
	leases := space.DueLeases(now, expiredPerEntry)
	srv.machine.RUnlock()
	for _, d := range due {
		ma.proposeThen(done, d.DB, append([][]byte{[]byte(command.ExpireKeys)}, d.Keys...)...)
	}
	for _, d := range fields {
		limit := strconv.AppendInt(nil, expiredPerEntry, 10)
		ma.proposeThen(done, d.DB, append([][]byte{[]byte(command.ExpireFields), limit}, d.Keys...)...)
	}
	if len(leases) > 0 {
		args := [][]byte{[]byte(command.RevokeDue)}
		for _, id := range leases {
			args = append(args, strconv.AppendUint(nil, id, 10))
		}
		ma.proposeThen(done, 0, args...)
	}
	return len(due)+len(fields)+len(leases) > 0
}

// anyLocked reports whether a background request has locked a database. An eviction might break its
// lock, and would count its staged keys as data.
func (ma *maintenance) anyLocked() bool {
	m := ma.srv.machine
	defer m.RUnlock()
	return m.RLock() && m.Space().AnyLocked(ma.srv.clock.Estimate())
}

// evict proposes to evict keys while the data exceed maxmemory. It reports whether it did.
func (ma *maintenance) evict() bool {
	ma.pendingProposals.Add(1)
	proposed := ma.srv.writer.Evict(func() {
		ma.pendingProposals.Add(-1)
		ma.wake()
	})
	if !proposed {
		ma.pendingProposals.Add(-1)
	}
	return proposed
}

// compactStep proposes to free a bounded number of the versions that compaction has passed. It
// reports whether there were any.
func (ma *maintenance) compactStep() bool {
	garbage := ma.srv.writer.CountGarbage()
	if garbage == 0 {
		return false
	}
	items := min(compactPerEntryMin+garbage/compactBacklogDivisor, compactPerEntryMax)
	if ma.srv.writer.Changes() == ma.changeCountAtWake.Load() { // no write would wait for it
		items = compactPerEntryMax
	}
	ma.proposeThen(ma.wakeAfterPause, 0, commit.CompactStep(items)...)
	return true
}

// housekeeping is run once a second, on every node.
func (ma *maintenance) housekeeping() {
	srv := ma.srv
	srv.clients.Maintain()
	srv.trackPause()
	srv.group.RaiseSemantics()
	srv.group.SlewClock(housekeepingInterval)
	srv.admin.SampleLoad()
	srv.checkDir()
	srv.diskSpace.Check()
	ma.checkQuota()
	srv.diskSpace.MaintainBallast()
	srv.group.Settings.Sync()
	if !srv.state.IsStarting() {
		srv.importer.SyncDirective()
		srv.reviewSettings()
		srv.reviewFiles()
		srv.admin.RevokeConfiguredKeys(ma.done.Go)
	}
	srv.reportIndexMemory()
	ma.releaseMemoryWhenIdle()
	ma.enforceRetention()
}
