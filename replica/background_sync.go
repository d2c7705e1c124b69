package replica

import "github.com/redoubt-db/redoubt/replica/internal/raftlog"

// SetBackgroundSyncer makes s sync entries of at least requestsMin requests while the machine
// applies them, as long as this node IsSingleNode.
// raftlog.Log.SetBackgroundSyncer says what the caller must ensure. A nil s turns background syncs
// off.
func (r *Replica) SetBackgroundSyncer(s raftlog.Syncer, requestsMin int) error {
	allowed := func() bool { return r.lastProposalRequests.Load() >= int64(requestsMin) && r.IsSingleNode() }
	return r.raftLog.SetBackgroundSyncer(s, allowed, r.fatalLogError)
}

// setProposalSize records how many requests are in the next proposal.
func (r *Replica) setProposalSize(requests int) { r.lastProposalRequests.Store(int64(requests)) }

// Unsynced returns the number of the background sync in progress. It returns false if there is
// none, or if the sync covers only entries that the machine has not started to apply. Everything
// read from the machine before the call is on disk when that sync has completed, or already if the
// result is false.
//
//	batch 7 is synced, the machine applies it; batch 8 is being synced: the replies of 7 need not wait for that
func (r *Replica) Unsynced() (sync uint64, inProgress bool) {
	sync, first, inProgress := r.raftLog.Unsynced()
	return sync, inProgress && r.applyingIndex.Load() >= first
}

// Synced reports whether a sync that Unsynced returned has completed. It does not wait, and returns
// false while another goroutine waits for that sync.
func (r *Replica) Synced(sync uint64) bool { return r.raftLog.Synced(sync) }

// ReapSync records the completion of a sync. Call it when the Syncer signals.
func (r *Replica) ReapSync() { r.raftLog.ReapSync() }

// AwaitSync returns when everything applied so far is on disk, at least in the Raft log. An error
// has already been reported as fatal.
func (r *Replica) AwaitSync() error {
	err := r.raftLog.AwaitSync()
	if err != nil && r.opts.DeferSyncs {
		r.fatalLogError(err)
	}
	return err
}

// syncInProgress reports whether a background sync is running, so that nothing can be written.
func (r *Replica) syncInProgress() bool {
	_, _, inProgress := r.raftLog.Unsynced()
	return inProgress
}

func (r *Replica) hasUnsyncedApplied() bool {
	_, inProgress := r.Unsynced()
	return inProgress
}
