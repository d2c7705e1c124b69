package replica

import (
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftlog"
)

const syncInterval = raftlog.UnsyncedMax / 2

// StartDeferringSyncs puts Options.DeferSyncs into effect. From then on the machine must call
// AwaitSync before it writes to its own files. Call it once, before Close.
func (r *Replica) StartDeferringSyncs() {
	if r.opts.DeferSyncs {
		r.allowDeferredSyncs()
		r.workers.Go(r.syncPeriodically)
	}
}

// StopDeferringSyncs makes this member sync all later entries before it acknowledges them.
func (r *Replica) StopDeferringSyncs() { r.raftLog.AllowDeferredSyncs(func() bool { return false }) }

func (r *Replica) allowDeferredSyncs() {
	r.mu.Lock()
	r.core.EnableDeferredSyncs()
	r.unlock()
	r.raftLog.AllowDeferredSyncs(func() bool { return int64(r.now()) < r.mayDeferUntil.Load() })
}

// DefersSyncs reports whether this member currently acknowledges entries before it has synced them.
func (r *Replica) DefersSyncs() bool { return r.raftLog.DefersSyncs() }

func (r *Replica) commitsWithoutSync() bool { return r.DefersSyncs() && !r.IsSingleNode() }

func (r *Replica) syncPeriodically() {
	tick := time.NewTicker(syncInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-r.stop:
			return
		}
		if err := r.raftLog.SyncDeferred(); err != nil {
			r.fatalLogError(err)
		}
	}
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
