package commit

import (
	"errors"

	"github.com/redoubt-db/redoubt/replica/aio"
)

// BesideLeast is the least number of requests in a batch whose sync runs beside apply. Such a sync ends some tens of microseconds later than a sync
// that is waited for. Applying a few requests takes less time than that, so for them it would only delay the replies.
const BesideLeast = 8

// SyncBeside has the log synced beside apply from now on. hear gets an eventfd that is signalled at the end of each sync. On a system
// without asynchronous IO the log is still synced before apply.
func (w *Writer) SyncBeside(hear func(fd int) error) error {
	syncer, err := aio.New()
	if errors.Is(err, aio.ErrNone) {
		w.log.Debug("the Raft log is not synced beside", "err", err)
		return nil
	}
	if err != nil {
		return err
	}
	if err := hear(syncer.Event()); err != nil {
		syncer.Close()
		return err
	}
	w.syncer = syncer
	w.besides.Store(w.replica)
	return w.replica.SyncBeside(syncer, BesideLeast)
}

// EndBeside has the log synced before apply again. It returns when the last sync beside apply has ended.
func (w *Writer) EndBeside() {
	if w.syncer == nil {
		return
	}
	_ = w.replica.SyncBeside(nil, 0) // an error has been reported already, and ends the node
	w.Batcher.Synced()
}

// AwaitSync returns when the log entries of everything applied are on the disk. The engine calls it before it writes to the disk itself. Otherwise
// the store could be ahead of its log after a crash, and would take new entries for entries that it has applied.
func (w *Writer) AwaitSync() {
	if r := w.besides.Load(); r != nil {
		_ = r.AwaitSync() // an error has been reported already, and ends the node
	}
}

// Close frees what SyncBeside has taken. The replica must be closed before.
func (w *Writer) Close() {
	if w.syncer != nil {
		w.syncer.Close()
	}
}
