package sm

import (
	"context"
	"errors"

	"github.com/redoubt-db/redoubt/mvcc"
)

// ReleasableBytes returns roughly how many bytes ReleaseMemory would return to the system.
func (m *Machine) ReleasableBytes() int64 {
	h := m.opened.Load()
	if h == nil {
		return 0
	}
	return h.store.MemtableBytesWritten()
}

// ReleaseMemory flushes, and returns memory that only writes need to the system: see
// mvcc.Store.ReleaseMemtables. It may run concurrently with Apply and Recover, but has to return
// before Close is called.
func (m *Machine) ReleaseMemory(stop <-chan struct{}) error {
	return m.withStore(func(store *mvcc.Store) error { return store.ReleaseMemtables(stop) })
}

// Reclaim frees disk space: see mvcc.Store.Reclaim. It may run whenever ReleaseMemory may.
func (m *Machine) Reclaim(ctx context.Context) error {
	return m.withStore(func(store *mvcc.Store) error { return store.Reclaim(ctx) })
}

// Offload drops values from memory, with the store's lock held: see mvcc.Store.Offload. It may run
// whenever ReleaseMemory may.
func (m *Machine) Offload(target int64, steps int) (freed int64) {
	_ = m.withStore(func(store *mvcc.Store) error { // the only error is that there is no store any more
		store.Lock()
		defer store.Unlock()
		freed = store.Offload(target, steps)
		return nil
	})
	return freed
}

// withStore runs work on the current store. The store stays open meanwhile, even if Recover
// replaces it.
func (m *Machine) withStore(work func(*mvcc.Store) error) error {
	m.mu.RLock()
	h := m.opened.Load()
	if h != nil {
		h.refs.Add(1)
	}
	m.mu.RUnlock()
	if h == nil {
		return errClosed
	}
	return errors.Join(work(h.store), h.release())
}
