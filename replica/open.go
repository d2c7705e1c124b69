package replica

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/redoubt-db/redoubt/replica/groupkey"
	"github.com/redoubt-db/redoubt/replica/internal/core"
	"github.com/redoubt-db/redoubt/replica/internal/raftlog"
	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
	"github.com/redoubt-db/redoubt/replica/internal/raftwire"
)

// logName is the directory of the log, in that of the group.
const logName = "log"

// Open starts this node's replica. In an empty directory it forms a group of one; otherwise it
// resumes from the last state. It returns when the machine is open and the log is being replayed.
// AwaitLeader and ReadIndex wait for more.
func Open(opts Options) (*Replica, error) {
	r, err := newReplica(opts, processEnvironment().replaced(&opts))
	if err != nil {
		return nil, err
	}
	for _, run := range []func(){
		r.runTimer, r.runSaves, r.runLogReads, r.runApplies, r.runAnnouncements, r.runPromiseFile, r.compactor.run,
	} {
		r.workers.Go(run)
	}
	return r, nil
}

// newReplica is Open without starting the replica's own goroutines.
func newReplica(opts Options, env environment) (*Replica, error) {
	opts.setDefaults()
	for _, address := range []string{opts.AdvertisedAddress, opts.ListenAddress} {
		if !opts.IsOffline && !raftwire.ValidAddress(address) {
			return nil, fmt.Errorf("%w: %q", ErrAddress, address)
		}
	}
	dir, err := openRaftDir(opts.FS, opts.RaftDir)
	if err != nil {
		return nil, err
	}
	r := &Replica{
		opts: opts, log: opts.Logger, dir: dir, env: env, clientID: env.newID(),
		timer: time.NewTimer(core.Never), timerAt: core.Never, logReadWake: make(chan struct{}, 1),
		syncWake: make(chan struct{}, 1),
		saveWake: make(chan struct{}, 1), applyWake: make(chan struct{}, 1), applyCalls: make(chan func()),
		announcements: announcements{wake: make(chan struct{}, 1), changed: make(chan struct{})},
		stop:          make(chan struct{}), removedFromGroup: make(chan struct{}),
	}
	r.lastKey.Store(env.newID())
	r.isIsolated.Store(opts.IsIsolated)
	r.compactor = newCompactor(r)
	if err := r.open(); err != nil {
		return nil, errors.Join(err, dir.close())
	}
	return r, nil
}

func (r *Replica) open() (err error) {
	if r.identity, err = r.dir.load(r.opts.JoinGroupID, r.opts.JoinsAsLocal); err != nil {
		return err
	}
	r.key.Store(new(r.identity.key))
	if r.identity.state == removed {
		if !r.opts.AllowRemoved {
			return ErrRemoved
		}
		r.log.Warn("This node was removed from its group, so it lacks all later writes")
	}
	if err := r.loadPromise(); err != nil {
		return err
	}
	groupDir, err := r.dir.groupDir(r.identity.groupID)
	if err != nil {
		return err
	}
	r.transport = r.env.newTransport(raftwire.Options{
		NodeID: r.identity.nodeID, GroupID: r.identity.groupID, ListenAddress: r.opts.ListenAddress, TLS: r.opts.TLS,
		Dialer: r.opts.Dialer, Key: r.Key(), OnKeyInUse: func(key groupkey.Key) { r.RequireKey(key.Fingerprint()) },
		ConnectionsMax: r.opts.ConnectionsMax, Logger: r.log, OnMessages: r.receive, OnSnapshot: r.receiveSnapshot, OnDropped: r.onDropped,
		Buffers: &r.buffers,
	})
	for node, address := range r.opts.AddressesByNode {
		r.transport.SetAddress(node, address)
	}
	r.transport.SetAddress(r.identity.nodeID, r.opts.AdvertisedAddress)
	if keeper, ok := r.opts.Machine.(EntryKeeper); ok {
		keeper.SetEntryLocator(r.locateEntry)
	}
	if r.machineIndex, err = r.opts.Machine.Open(r.opts.MachineDir); err != nil {
		return fmt.Errorf("replica: open the machine: %w", err)
	}
	r.crashMarker.open(&r.opts)
	if err = r.openLog(groupDir); err == nil {
		if err = r.start(groupDir); err != nil {
			r.transport.Close()
			err = errors.Join(err, r.raftLog.Close())
		}
	}
	if err != nil {
		return errors.Join(logError(err), r.crashMarker.close(), r.opts.Machine.Close())
	}
	return nil
}

// logError adds this package's errors to those of the log.
func logError(err error) error {
	switch {
	case errors.Is(err, raftlog.ErrDamaged):
		return fmt.Errorf("%w: %w", ErrDamaged, err)
	case errors.Is(err, raftlog.ErrNewer):
		return fmt.Errorf("%w: %w", ErrNewer, err)
	}
	return err
}

func (r *Replica) openLog(groupDir string) (err error) {
	if r.machineIndex > 0 && r.identity.isFirstStartup() {
		return fmt.Errorf("%w: %s holds state up to index %d, but the Raft log in %s is new",
			ErrDamaged, r.opts.MachineDir, r.machineIndex, r.opts.RaftDir)
	}
	r.raftLog, err = r.env.openLog(raftlog.Options{
		FS: r.opts.FS, Dir: filepath.Join(groupDir, logName), NodeID: r.identity.nodeID, TruncateAtDamage: r.opts.TruncateLogAtDamage,
		DeferSyncs: r.opts.DeferSyncs || r.opts.InMemory, PageCacheID: r.opts.PageCacheID, SyncDelay: r.opts.SyncDelay,
	})
	if err == nil && r.raftLog.LostAtOpen() {
		r.log.Warn("The machine or its disk went down while syncs were deferred, so the last acknowledged writes may be missing here. "+
			"A member of a group gets them again from the others", "term", r.raftLog.LostTerm())
	}
	return err
}

// start starts Raft when the machine and the log are open.
func (r *Replica) start(groupDir string) error {
	if err := r.bootstrap(); err != nil {
		return err
	}
	if err := r.loadKeyless(); err != nil {
		return err
	}
	if err := r.resumeFromSnapshot(groupDir); err != nil {
		return err
	}
	if err := r.extendLogToMachine(); err != nil {
		return err
	}
	err := r.moveToMemory()
	if err == nil {
		err = r.loadVoters()
	}
	if err != nil {
		return err
	}
	if r.core, err = core.New(r.now(), r.coreConfig()); err != nil {
		return err
	}
	r.OnSync(func(time.Duration) {})
	r.leader.Store(&Leader{Term: r.raftLog.Summary().State.Term})
	r.mu.Lock()
	r.unlock() // publishes the first state
	state, listen := r.identity.state, r.listenIfNeeded
	if r.opts.ExpectsMembers || state != forming && state != formed && !r.members.Load().IsMember(r.identity.nodeID) {
		listen = r.Listen
	}
	if err := listen(); err != nil || state == state.completed() {
		return err
	}
	return r.saveState(state.completed())
}

func (r *Replica) saveState(state bootstrapState) error {
	r.identityMu.Lock()
	defer r.identityMu.Unlock()
	r.identity.state = state
	return r.dir.save(r.identity)
}

// bootstrap writes the first records of a new log, and refuses one that should not be new.
func (r *Replica) bootstrap() error {
	switch state := r.identity.state; {
	case r.identity.isFirstStartup():
		if err := r.raftLog.Bootstrap(state == joining); err != nil || state == joining {
			return err
		}
		return r.raftLog.Save(core.FirstUpdate(r.identity.nodeID))
	case !r.raftLog.Summary().IsBootstrapped:
		return fmt.Errorf("%w: the Raft log in %s is gone", ErrDamaged, r.opts.RaftDir)
	case r.raftLog.LostTerm() > 0: // it may have been in memory
	case state == formed && r.raftLog.Summary().LastIndex == 0: // a release before 0.5.0 stopped before its first save
		return r.raftLog.Save(core.FirstUpdate(r.identity.nodeID))
	}
	return nil
}

// resumeFromSnapshot finishes an installation that was interrupted, and removes other snapshots.
func (r *Replica) resumeFromSnapshot(groupDir string) error {
	s, files := r.raftLog.Summary().Snapshot, &r.snapshotFiles
	files.fs, files.dir = r.opts.FS, filepath.Join(groupDir, "snapshot-part-1", fmt.Sprintf("snapshot-1-%d", r.identity.nodeID))
	if err := errors.Join(r.dir.makeDir(files.dir), files.removeExcept(s.Index)); err != nil {
		return fmt.Errorf("replica: %w", err)
	}
	r.appliedIndex.Store(max(s.Index, r.machineIndex))
	switch {
	case s.HasFile && files.hasStream(s.Index):
		if err := r.installSnapshot(&s); err != nil {
			return fmt.Errorf("replica: %w", err)
		}
	case s.MachineIndex > r.machineIndex:
		return fmt.Errorf("%w: the state on disk is older than the Raft log that belongs to it: "+
			"%s ends at entry %d, and the log continues after entry %d", ErrDamaged, r.opts.MachineDir, r.machineIndex, s.MachineIndex)
	}
	return nil
}

// extendLogToMachine handles a log that ends before the machine's state, because an operator has
// cut off a damaged part. A leader would send those entries again. A sole voter has none, and the
// machine would skip its new entries as applied, so its log continues after the state instead.
func (r *Replica) extendLogToMachine() error {
	s := r.raftLog.Summary()
	if r.machineIndex <= s.LastIndex {
		return nil
	}
	members, err := core.MembershipAt(r.raftLog, s.LastIndex)
	if err != nil || !members.IsSoleVoter(r.identity.nodeID) {
		return err
	}
	r.log.Warn("The Raft log ends before the state does, and continues after the state", "log", s.LastIndex, "state", r.machineIndex)
	s.State.Commit = r.machineIndex
	snapshot := raftmsg.Snapshot{Index: r.machineIndex, Term: s.State.Term, MachineIndex: r.machineIndex, Members: members}
	return r.raftLog.Save(raftlog.Update{State: s.State, Snapshot: &snapshot})
}

func (r *Replica) coreConfig() core.Config {
	o := &r.opts
	return core.Config{
		NodeID: r.identity.nodeID, Seed: r.env.newID(), Log: r.raftLog, MachineIndex: r.machineIndex,
		HeartbeatInterval: o.TickInterval * time.Duration(o.HeartbeatTicks), ElectionTimeout: r.electionTimeout(),
		ReadTimeout: o.ReadTimeout, UnappliedBytesMax: o.UnappliedBytesMax,
		SavedIndex: r.savedIndex, LostTerm: r.raftLog.LostTerm(), LedTerm: r.raftLog.LedTerm(), ResumeAfterLoss: o.ResumeAfterLoss,
		OnLoss: func(term uint64) {
			if o.OnLoss != nil {
				o.OnLoss(r.identity.groupID, term)
			}
		},
		InheritedPromiseMax: r.promise.stored, LeaseClock: r.env.leaseClock, Footprint: r.footprint,
		Report: func() raftmsg.Report {
			return raftmsg.Report{IsStopping: o.IsStopping != nil && o.IsStopping(), IsLoading: o.IsLoading != nil && o.IsLoading(),
				SyncMicros: uint32(min(r.DiskTime(), time.Hour).Microseconds())}
		},
		PrepareTransfer: func() bool { return r.prepareTransfer == nil || r.prepareTransfer() },
		Logger:          r.log, Fatal: r.fatal,
	}
}

func (r *Replica) electionTimeout() time.Duration {
	return r.opts.TickInterval * time.Duration(r.opts.ElectionTicks)
}

// Close passes the leadership to another member if there is one, stops the replica, and closes the
// machine, which flushes it. Pending calls are answered with ErrUnknown or ErrClosed before Close
// returns.
func (r *Replica) Close() error {
	r.closeOnce.Do(func() {
		r.stopOnce.Do(r.stopRaft)
		r.closeErr = errors.Join(r.closeLog(), r.opts.Machine.Close(), r.crashMarker.close(), r.dir.close())
	})
	return r.closeErr
}

func (r *Replica) closeLog() error {
	r.mu.Lock()
	state, ledTerm := r.core.FinalState(), r.core.FinalLedTerm()
	r.mu.Unlock()
	if err := errors.Join(r.raftLog.Save(raftlog.Update{State: state}), r.raftLog.Close()); err != nil || !r.opts.DeferSyncs {
		return err
	}
	if err := r.raftLog.RecordLedTerm(ledTerm); err != nil {
		r.log.Warn("could not record that this leader has saved all its entries", "err", err)
	}
	return nil
}

func (r *Replica) stopRaft() {
	r.signOff()
	close(r.stop)
	r.transport.Close()
	r.workers.Wait()
}

// signOff ends this member's part in Raft. Its goodbye spares the leader a new term.
func (r *Replica) signOff() {
	r.SetLeases(false)
	if others := len(r.Membership().Voters) - 1; others > 0 && r.Leader().IsSelf {
		ctx, cancel := context.WithTimeout(context.Background(), time.Duration(others)*transferWait)
		defer cancel()
		_ = r.transferUntil(ctx, core.AnyVoter, func(l Leader) bool { return l.Known && !l.IsSelf }) // or the others elect one
	}
	r.mu.Lock()
	r.closed = true
	r.core.Close()
	r.unlock()
	if l := r.Leader(); r.opts.DeferSyncs && l.Known && !l.IsSelf && r.raftLog.SyncDeferred() == nil {
		r.transport.Send([]raftmsg.Message{{Type: raftmsg.Ping, Hint: raftmsg.Goodbye, From: r.ID(), To: l.ID}})
	}
}
