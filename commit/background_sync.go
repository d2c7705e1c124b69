package commit

import (
	"errors"

	"github.com/redoubt-db/redoubt/replica/aio"
)

// BackgroundSyncRequestsMin is the smallest number of requests in a batch that is synced in the
// background, concurrently with apply. A background sync completes some tens of microseconds later
// than a blocking one. Applying a few requests takes less time than that, so for small batches it
// would only delay the replies.
const BackgroundSyncRequestsMin = 8

// StartBackgroundSync makes the log sync concurrently with apply from now on. watchFD receives an
// eventfd that is signalled when a sync completes. On a system without asynchronous I/O the log is
// still synced before apply.
func (w *Writer) StartBackgroundSync(watchFD func(fd int) error) error {
	syncer, err := aio.New()
	if errors.Is(err, aio.ErrUnsupported) {
		w.log.Debug("the Raft log is not synced in the background", "err", err)
		return nil
	}
	if err != nil {
		return err
	}
	if err := watchFD(syncer.Event()); err != nil {
		syncer.Close()
		return err
	}
	w.syncer = syncer
	return w.replica.SetBackgroundSyncer(syncer, BackgroundSyncRequestsMin)
}

// StopBackgroundSync makes the log sync before apply again. It returns when the last background
// sync has completed.
func (w *Writer) StopBackgroundSync() {
	if w.syncer == nil {
		return
	}
	_ = w.replica.SetBackgroundSyncer(nil, 0) // an error has already been reported, and stops the node
	w.Batcher.Synced()
}

// AwaitSync returns when the log entries of everything applied are on disk. The storage engine
// calls it before it writes to disk itself. Otherwise the store could be ahead of its log after a
// crash, and would mistake new entries for ones that it has applied.
func (w *Writer) AwaitSync() {
	if r := w.syncedReplica.Load(); r != nil {
		_ = r.AwaitSync() // an error has already been reported, and stops the node
	}
}

// Close frees the resources of StartBackgroundSync. The replica must be closed first.
func (w *Writer) Close() {
	if w.syncer != nil {
		w.syncer.Close()
	}
}
