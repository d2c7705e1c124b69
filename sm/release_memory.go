package sm

import (
	"context"
	"errors"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
)

// ReleasableBytes returns roughly how many bytes ReleaseMemory would return to the system.
func (m *Machine) ReleasableBytes() int64 {
	h := m.currentStore.Load()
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
func (m *Machine) Reclaim(ctx context.Context, freeBytes func() uint64) error {
	return m.withStore(func(store *mvcc.Store) error {
		return store.Reclaim(ctx, func() uint64 {
			if h := m.currentStore.Load(); h == nil || h.store != store {
				return 0 // a snapshot replaces the store, so it should begin no further step
			}
			return freeBytes()
		})
	})
}

// Offload drops values from memory, with the store's lock held: see mvcc.Store.Offload. It may run
// whenever ReleaseMemory may.
func (m *Machine) Offload(target int64, steps int) (freed int64) {
	m.withLockedStore(func(store *mvcc.Store) { freed = store.Offload(target, steps) })
	return freed
}

// BeginDefragment calls mvcc.Store.BeginDefragment with the store's lock held.
func (m *Machine) BeginDefragment(gainMin int64) (running bool) {
	m.withLockedStore(func(store *mvcc.Store) { running = store.BeginDefragment(gainMin) })
	return running
}

// Defragment calls keyspace.Space.Defragment with the store's lock held. A snapshot that replaces
// the store ends the pass.
func (m *Machine) Defragment(steps int) (freed int64, done bool) {
	done = true
	_ = m.WithSpace(func(space *keyspace.Space) error { // the only error is that there is no store
		space.Store.Lock()
		defer space.Store.Unlock()
		freed, done = space.Defragment(steps)
		return nil
	})
	return freed, done
}

// FreeOwnGarbage calls mvcc.Store.FreeOwnGarbage with the store's lock held, if there is garbage.
func (m *Machine) FreeOwnGarbage(max int) (done int) {
	_ = m.WithSpace(func(space *keyspace.Space) error { // the only error is that there is no store
		store := space.Store
		store.RLock()
		garbage := store.Garbage()
		store.RUnlock()
		if garbage == 0 {
			return nil
		}
		store.Lock()
		defer store.Unlock()
		done = store.FreeOwnGarbage(max)
		return nil
	})
	return done
}

// SetCacheBytes calls mvcc.Store.SetCacheBytes, if there is a store.
func (m *Machine) SetCacheBytes(bytes int64) {
	_ = m.withStore(func(store *mvcc.Store) error { // the only error is that there is no store
		store.SetCacheBytes(bytes)
		return nil
	})
}

// SeparateValues is mvcc.Store.SeparateValues.
func (m *Machine) SeparateValues() error { return m.withStore((*mvcc.Store).SeparateValues) }

// withLockedStore runs work with the store's lock held. It does nothing if there is no store.
func (m *Machine) withLockedStore(work func(*mvcc.Store)) {
	_ = m.withStore(func(store *mvcc.Store) error { // the only error is that there is no store
		store.Lock()
		defer store.Unlock()
		work(store)
		return nil
	})
}

// withStore runs work on the current store. The store stays open meanwhile, even if Recover
// replaces it.
func (m *Machine) withStore(work func(*mvcc.Store) error) error {
	m.mu.RLock()
	h := m.currentStore.Load()
	if h != nil {
		h.refCount.Add(1)
		h.maintenance.Add(1)
		defer h.maintenance.Done()
	}
	m.mu.RUnlock()
	if h == nil {
		return errClosed
	}
	return errors.Join(work(h.store), h.release())
}
