package sm

import (
	"io"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
)

// Export writes all keys as of the newest revision to w, as an RDB file: see keyspace.Export. It
// calls started with the revision before that revision can be compacted. It locks the store for a
// few hundred keys or elements at a time. It returns mvcc.ErrCompacted if compaction passes the
// revision meanwhile, and mvcc.ErrStopped once stop is closed.
func (m *Machine) Export(w io.Writer, o keyspace.ExportOptions, started func(rev uint64), stop <-chan struct{}) error {
	e := exportWalk{m: m}
	err := e.begin(w, o, started)
	for err == nil {
		var done bool
		if done, err = e.step(); err != nil {
			break
		}
		if done {
			return e.x.Close()
		}
		select {
		case <-stop:
			return mvcc.ErrStopped
		default:
		}
	}
	return err
}

// exportWalk is an Export in progress.
type exportWalk struct {
	m      *Machine
	opened *openStore
	x      *keyspace.Export
}

func (e *exportWalk) begin(w io.Writer, o keyspace.ExportOptions, started func(rev uint64)) (err error) {
	e.m.mu.RLock()
	defer e.m.mu.RUnlock()
	if e.opened = e.m.opened.Load(); e.opened == nil {
		return errClosed
	}
	e.opened.store.RLock()
	defer e.opened.store.RUnlock()
	if e.x, err = e.opened.space.Export(w, o); err == nil {
		started(e.x.Revision())
	}
	return err
}

// step keeps the store open, and locks it only while it reads memory.
func (e *exportWalk) step() (done bool, err error) {
	e.m.mu.RLock()
	defer e.m.mu.RUnlock()
	if e.m.opened.Load() != e.opened {
		return false, errClosed
	}
	if done, err = e.readStep(); err == nil {
		err = e.x.Write()
	}
	return done, err
}

func (e *exportWalk) readStep() (bool, error) {
	e.opened.store.RLock()
	defer e.opened.store.RUnlock()
	return e.x.Step()
}
