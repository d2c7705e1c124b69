package replica

import (
	"time"

	"github.com/redoubt-db/redoubt/internal/tick"
	"github.com/redoubt-db/redoubt/replica/internal/raftlog"
)

const (
	syncInterval     = raftlog.UnsyncedMax / 2
	idleSyncInterval = 2 * syncInterval // between two looks at the permission, while nothing is saved
)

// StartDeferringSyncs puts Options.DeferSyncs into effect. From then on the machine must call
// AwaitSync before it writes to its own files. Call it once, before Close.
func (r *Replica) StartDeferringSyncs() {
	if r.opts.DeferSyncs {
		r.allowDeferredSyncs()
		r.workers.Go(r.syncPeriodically)
	}
}

// StopDeferringSyncs makes this member sync all later entries before it acknowledges them.
func (r *Replica) StopDeferringSyncs() {
	r.raftLog.AllowDeferredSyncs(func() bool { return false })
	signal(r.syncWake)
}

func (r *Replica) allowDeferredSyncs() {
	r.mu.Lock()
	r.core.EnableDeferredSyncs()
	r.unlock()
	r.raftLog.AllowDeferredSyncs(func() bool { return int64(r.now()) < r.mayDeferUntil.Load() })
}

// DefersSyncs reports whether this member currently acknowledges entries before it has synced them.
func (r *Replica) DefersSyncs() bool { return r.raftLog.DefersSyncs() }

func (r *Replica) commitsWithoutSync() bool { return r.DefersSyncs() && !r.IsSingleNode() }

// syncPeriodically syncs within syncInterval after each save, and after the end of the permission
// to defer.
func (r *Replica) syncPeriodically() {
	ticker := time.NewTicker(syncInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-r.stop:
			return
		}
		isIdle := false
		select {
		case <-r.syncWake:
		default:
			isIdle = true
		}
		if err := r.raftLog.SyncDeferred(); err != nil {
			r.fatalLogError(err)
		}
		if isIdle && r.awaitNeedToSync() {
			ticker.Reset(syncInterval)
		}
	}
}

// awaitNeedToSync returns at the next save, or when the permission to defer may end soon. It
// reports whether it has waited.
func (r *Replica) awaitNeedToSync() (hasWaited bool) {
	for !r.raftLog.DefersSyncs() || int64(r.now()+idleSyncInterval) < r.mayDeferUntil.Load() {
		select {
		case <-r.syncWake:
			return true
		case <-r.stop:
			return true
		case <-tick.After(idleSyncInterval):
			hasWaited = true
		}
	}
	return hasWaited
}

// CrashRecoveryState is the state of a member after a crash with deferred syncs.
type CrashRecoveryState struct {
	// Recovering: this member may have lost entries, and has not yet caught up with a later leader.
	Recovering bool
	// GroupCannotElect: the running voters cannot elect a leader, because some are recovering.
	GroupCannotElect bool
}

// Recovery returns this member's state.
func (r *Replica) Recovery() (s CrashRecoveryState) {
	now := r.lock()
	defer r.mu.Unlock()
	s.Recovering, s.GroupCannotElect = r.core.Recovery(now)
	return s
}
