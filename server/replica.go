package server

import (
	"errors"
	"io"
	"iter"
	"path/filepath"
	"slices"

	"github.com/redoubt-db/redoubt/internal/budget"
	"github.com/redoubt-db/redoubt/internal/memory"
	"github.com/redoubt-db/redoubt/internal/pool"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/server/internal/admin"
	"github.com/redoubt-db/redoubt/server/internal/cachedisk"
	"github.com/redoubt-db/redoubt/sm"
)

// oldVersionMemoryDivisor limits a collection that is rebuilt as of an old revision to
// 1/oldVersionMemoryDivisor of this node's memory.
const oldVersionMemoryDivisor = 4

// openReplica opens the state machine and this node's member of the Raft group.
func (srv *Server) openReplica(dir string, o Options) error {
	own, origin := &srv.group.OwnAddresses, &srv.group.JoinPlan
	srv.machine = sm.New(srv.clients.Hooks(sm.Options{
		StoreOptions: mvcc.Options{
			StartupLoadLimit: srv.limitStartup,
			RebuildBytesMax:  srv.memoryLimitBytes / oldVersionMemoryDivisor,
			MemTableBytes:    srv.memTableBytes(),
			BlockCacheBytes:  cacheBytes(srv.conf.View(), srv.softMemoryLimitBytes),
			KeyHashSeed:      origin.ScanSeed,
			ReseedIfUnused:   origin.IsFirstStartup,
			RunParallel:      pool.Parallel,
			RunInBackground:  func(work func()) { go work() },
			Logger:           pebbleLogger{srv.log, srv.onFatal},
			OpenFilesMax:     o.OwnFiles / 2,
			OnError:          func(err error) { srv.diskErrors.record(err); srv.writeErrors.report(err) },
			OnFileError:      srv.diskErrors.report,
			OnSparseCopy:     memory.MarkUntouched,
			BeforeTableWrite: srv.writeErrors.backOff,
			OnCorruption:     srv.onStoreDamage,
			IsDiskScarce:     srv.isDiskScarce,
			OnHeavyIO:        o.Heavy,
			AwaitLogDurable:  srv.writer.AwaitSync,

			EntryOverheadBytes:  cachedisk.LogEntryOverheadBytes,
			MayLeaveValuesInLog: admin.MayDeferSyncs(srv.conf),
			PauseMove:           cachedisk.PauseMove,
		},
		Memory:            srv.memoryFS(),
		CheckMoveToMemory: srv.checkMoveToMemory,
		LoadInitialKeys:   srv.importer.Fill(),
		AccessTracking:    &srv.writer.AccessTracking,
		NewestSemantics:   srv.newestSemantics,
		FindLocalBatch:    srv.writer.Local,
		OnBatchApplied:    srv.writer.Applied,
		OnIncarnation:     srv.writer.Incarnated,
		BeforeCompaction:  srv.continuousBackup.beforeCompaction,
		OnAlarmsChanged:   srv.onAlarms,
		OnMembersChanged:  srv.onMembers,
		OnPubSubMessages:  func(list []keyspace.PubSubMessage, _ int) { srv.sentinels.Observe(list, srv.mono()) },
		ScriptLog:         srv.logScriptMessage,
	}))
	srv.accessStats = &accessStatsStore{conf: srv.conf, log: srv.log, clock: srv.clock, machine: srv.machine}
	srv.memory = &memoryGovernor{processBytes: srv.softMemoryLimitBytes,
		conf: srv.conf, log: srv.log, clock: srv.clock, machine: srv.machine, writer: srv.writer}
	srv.memory.enforce() // for the entries that startup applies
	srv.cacheDisk = &cachedisk.Governor{
		Conf: srv.conf, Log: srv.log, Machine: srv.machine, Disk: &srv.diskSpace, SmallDisk: srv.smallDisk,
		Node: func() cachedisk.Node { return diskFacts(srv) }, Repair: func() { repairFullDisk(srv) },
		CompactLog: srv.compactLog, CompactHistory: func(rev uint64) { srv.maintenance.proposeCompaction(rev) },
		AbortBackups: func(historyBytesMin int64) { srv.admin.AbortBackups(historyBytesMin) },
	}
	srv.cacheDisk.Measure(true)
	srv.importer.SetMachine(srv.machine)
	srv.shards.SetMachine(srv.machine)
	srv.clients.Attach(srv.machine)
	heartbeat, election := origin.Timing.Ticks()
	rep, err := replica.Open(srv.withMemoryLog(replica.Options{
		AdmitSnapshot:        func(node uint64) error { return admitSnapshot(srv, node) },
		OnNoSpaceForSnapshot: func() { onNoSpaceForSnapshot(srv) },
		BorrowSpace:          func() (int64, func()) { return borrowSpace(srv) },
		TickInterval:         members.Tick,
		HeartbeatTicks:       heartbeat,
		ElectionTicks:        election,
		TLS:                  srv.group.RaftTLS(),
		Dialer:               &srv.group.Dialer,
		RaftDir:              filepath.Join(dir, "raft"),
		MachineDir:           filepath.Join(dir, "data"),
		AdvertisedAddress:    own.RaftAddress,
		ListenAddress:        own.RaftListenAddress,
		JoinGroupID:          origin.GroupID,
		JoinsAsLocal:         origin.IsLocal,
		AddressesByNode:      origin.RaftAddressesByNode,
		ExpectsMembers:       len(origin.MemberClientAddresses) > 0 || srv.conf.String("initial-cluster") != "",
		IsIsolated:           origin.IsPledged,
		OnMembershipChange:   srv.group.RequestRound,
		IsLoading:            func() bool { return srv.state.IsStarting() || srv.state.OutOfServiceReason() != "" },
		IsStopping:           srv.stopping.Load,
		Machine:              machineAdapter{srv.machine, srv},
		Logger:               srv.log,
		CompactAfterBytes:    srv.smallDisk.LogBytes,
		RetainedLogBytesMax:  srv.smallDisk.LogBytes / 2,
		DeferSyncs:           admin.MayDeferSyncs(srv.conf),
		ResumeAfterLoss:      func() bool { return srv.conf.Bool("resume-after-power-loss") },
		OnLoss:               srv.group.OnPowerLoss,
		SyncDelay:            o.SyncDelay,
		FS:                   o.Host.RaftFS,
		PageCacheID:          o.Host.PageCacheID,
		LeaseClock:           o.Host.LeaseClock,
		OnFatal:              lifecycleSteps{srv}.onRaftFatal,
		UnappliedBytesMax:    uint64(budget.For(srv.memoryLimitBytes).UnappliedBytes),
		ConnectionsMax:       o.OwnFiles / 4,
	}))
	if err != nil {
		return err
	}
	srv.replica = rep
	srv.redisFiles.onGroupOpened()
	rep.SetLeases(srv.conf.String("read-consistency") == "lease")
	if srv.isInMemory() { // history has the values then
		srv.writer.PinnedBytesMax = srv.snapshotMemoryMax
	}
	srv.writer.Start(srv.machine, rep)
	return nil
}

// machineAdapter is the state machine with the methods that package replica calls.
type machineAdapter struct {
	*sm.Machine
	srv *Server
}

var (
	_ replica.Footprinter      = machineAdapter{}
	_ replica.Previewer        = machineAdapter{}
	_ replica.InPlaceRecoverer = machineAdapter{}
	_ replica.Forgetful        = machineAdapter{}
	_ replica.EntryKeeper      = machineAdapter{}
)

// Apply applies committed entries.
func (a machineAdapter) Apply(entries iter.Seq2[uint64, []byte]) error {
	defer a.srv.notifyEtcd()
	defer a.srv.evictIfDue()
	return a.srv.clients.Apply(entries)
}

// Recover loads a snapshot.
func (a machineAdapter) Recover(r io.Reader, stop <-chan struct{}) error {
	return a.RecoverIfFits(r, stop, nil)
}

// RecoverIfFits loads a snapshot next to the old state.
func (a machineAdapter) RecoverIfFits(r io.Reader, stop <-chan struct{}, fits func(bytes int64) bool) error {
	return a.replaceState(func() error { return a.Machine.RecoverIfFits(r, stop, fits) })
}

// RecoverInPlace loads a snapshot into the space of the old state, which backups would keep.
func (a machineAdapter) RecoverInPlace(r io.Reader, stop <-chan struct{}) error {
	a.srv.admin.AbortBackups(0)
	return a.replaceState(func() error { return a.Machine.RecoverInPlace(r, stop) })
}

func (a machineAdapter) replaceState(load func() error) error {
	if err := a.srv.accessStats.preserve(a.srv.state.IsStarting(), load); err != nil {
		return err
	}
	a.srv.diskSpace.CheckIfFull()
	a.srv.memory.isWarm.Store(false)
	a.srv.clients.Recovered()
	a.srv.writer.Recovered()
	a.srv.notifyEtcd()
	return nil
}

// Prepare pins the current state for a snapshot.
func (a machineAdapter) Prepare() (replica.SnapshotSource, error) { return a.Machine.Prepare() }

func diskFacts(srv *Server) cachedisk.Node {
	n := cachedisk.Node{EvictsOnDisk: srv.writer.Evicts() && !srv.isInMemory(), IsStartingUp: srv.state.IsStarting()}
	if n.EvictsOnDisk && srv.group.Running() {
		n.IsVoter = slices.Contains(srv.replica.Membership().Voters, srv.replica.ID())
		n.LoadsSnapshot, n.LogBytes = srv.replica.LoadsSnapshot(), srv.replica.LogBytes()
	}
	return n
}

// admitSnapshot delays no snapshot that the quorum needs, since no history could be compacted.
// An outvoted member sends none.
func admitSnapshot(srv *Server, node uint64) error {
	if srv.group.IsOutvoted(srv.replica.ID()) {
		return errors.New(srv.state.OutOfServiceReason())
	}
	voters, answering := srv.replica.Membership().Voters, 0
	for _, id := range voters {
		if _, ok := srv.group.RecentStatus(id); id == srv.replica.ID() || ok && id != node {
			answering++
		}
	}
	if answering <= len(voters)/2 {
		return nil
	}
	status, hasAnswered := srv.group.RecentStatus(node)
	return srv.cacheDisk.AdmitSnapshot(node, status.SnapshotSpaceBytes, hasAnswered)
}

func onNoSpaceForSnapshot(srv *Server) {
	srv.redisFiles.release(0)
	srv.cacheDisk.OnNoSpaceForSnapshot()
}

// borrowSpace is called when a snapshot does not fit next to the old state.
func borrowSpace(srv *Server) (bytes int64, giveBack func()) {
	srv.redisFiles.release(0)
	return srv.diskSpace.BorrowBallast()
}
