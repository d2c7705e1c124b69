package replica

import "github.com/redoubt-db/redoubt/replica/internal/raftlog"

// SyncBeside makes s sync entries of at least least requests while the machine applies them, as long as this node has never spoken to another.
// raftlog.Log.SyncBeside says what the caller must ensure. Without s it ends.
func (r *Replica) SyncBeside(s raftlog.Syncer, least int) error {
	may := func() bool { return r.proposed.Load() >= int64(least) && r.ReadsAtOnce() }
	return r.raftLog.SyncBeside(s, may, func(err error) { fatal("raft's log: "+err.Error(), "log") })
}

// gathered tells how many requests are in the next proposal.
func (r *Replica) gathered(requests int) { r.proposed.Store(int64(requests)) }

// Unsynced returns the number of the sync of the log that runs beside apply. It is false if there is none, or if it covers only entries that the
// machine has not begun to apply. Everything seen of the machine before the call is on the disk when that sync has ended, or now if it is false.
//
//	batch 7 is synced, the machine applies it; batch 8 is being synced: the replies of 7 need not wait for that
func (r *Replica) Unsynced() (sync uint64, under bool) {
	sync, first, under := r.raftLog.Unsynced()
	return sync, under && r.applying.Load() >= first
}

// Synced reports whether a sync that Unsynced returned has ended. It does not wait, and returns false while another goroutine waits for that sync.
func (r *Replica) Synced(sync uint64) bool { return r.raftLog.Synced(sync) }

// Notice records the end of a sync. Call it when the Syncer signals.
func (r *Replica) Notice() { r.raftLog.Notice() }

// AwaitSync returns when everything applied so far is on the disk, in Raft's log at least. An error has been reported as one that ends the node.
func (r *Replica) AwaitSync() error { return r.raftLog.AwaitSync() }

func (r *Replica) awaitSync() { _ = r.AwaitSync() }

// writing reports whether a sync runs beside apply, so that nothing can be written.
func (r *Replica) writing() bool {
	_, _, under := r.raftLog.Unsynced()
	return under
}

func (r *Replica) unsynced() bool {
	_, under := r.Unsynced()
	return under
}
