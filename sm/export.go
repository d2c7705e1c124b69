package sm

import (
	"io"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
)

// Export writes all keys as of the newest revision to w, as an RDB file: see keyspace.RDBExport. It
// calls started with the revision before that revision can be compacted. It locks the store for a
// few hundred keys or elements at a time. It returns mvcc.ErrCompacted if compaction passes the
// revision meanwhile, and mvcc.ErrStopped once stop is closed.
func (m *Machine) Export(w io.Writer, o keyspace.ExportOptions, started func(rev uint64), stop <-chan struct{}) error {
	e := runningExport{machine: m}
	return m.Guard("an export", func() error { return e.run(w, o, started, stop) })
}

// runningExport is an RDBExport in progress.
type runningExport struct {
	machine      *Machine
	storeAtStart *openStore
	export       *keyspace.RDBExport
}

func (e *runningExport) run(w io.Writer, o keyspace.ExportOptions, started func(rev uint64), stop <-chan struct{}) error {
	err := e.begin(w, o, started)
	for err == nil {
		var done bool
		if done, err = e.step(); err != nil {
			break
		}
		if done {
			return e.export.Close()
		}
		select {
		case <-stop:
			return mvcc.ErrStopped
		default:
		}
	}
	return err
}

func (e *runningExport) begin(w io.Writer, o keyspace.ExportOptions, started func(rev uint64)) (err error) {
	e.machine.mu.RLock()
	defer e.machine.mu.RUnlock()
	e.storeAtStart = e.machine.currentStore.Load()
	if e.storeAtStart == nil {
		return errClosed
	}
	e.storeAtStart.store.RLock()
	defer e.storeAtStart.store.RUnlock()
	if e.export, err = e.storeAtStart.space.Export(w, o); err == nil {
		started(e.export.Revision())
	}
	return err
}

// step keeps the store open, and locks it only while it reads memory.
func (e *runningExport) step() (done bool, err error) {
	e.machine.mu.RLock()
	defer e.machine.mu.RUnlock()
	if e.machine.currentStore.Load() != e.storeAtStart {
		return false, errClosed
	}
	if done, err = e.readStep(); err == nil {
		err = e.export.Write()
	}
	return done, err
}

// readStep reads more if it has to wait for the lock. A busy follower applies entries without a
// pause, and would otherwise use up the retained history before the export ends.
func (e *runningExport) readStep() (bool, error) {
	store := e.storeAtStart.store
	defer store.RUnlock()
	if store.TryRLock() {
		return e.export.Step()
	}
	store.RLock()
	return e.export.LongStep()
}
