package sm

import "github.com/redoubt-db/redoubt/mvcc"

// After a start all values except the shortest are only on disk. A value that is read returns to memory, where a GET takes a tenth of the time.

// WarmBelow sets the memory of the data up to which Warm returns values to memory; 0 is no limit. Any goroutine may call it.
func (m *Machine) WarmBelow(bytes int64) { m.warmBelow.Store(bytes) }

// Warm returns values to memory that a read found on disk. It takes the store's lock, so the caller must hold neither that nor RLock.
func (m *Machine) Warm(loaded []mvcc.Loaded) {
	if len(loaded) == 0 {
		return
	}
	_ = m.onStore(func(store *mvcc.Store) error { // the only error is that there is no store any more
		store.Lock()
		defer store.Unlock()
		m.warm(store, loaded, true)
		return nil
	})
}

func (m *Machine) warm(store *mvcc.Store, loaded []mvcc.Loaded, mayPause bool) {
	limit := m.warmBelow.Load()
	for _, l := range loaded {
		if limit > 0 && store.IndexMemory()+int64(len(l.Value)) > limit {
			return
		}
		if mayPause && len(l.Value) >= mvcc.LongString {
			store.WarmLong(l)
		} else {
			store.Warm(l.Ref, l.Mod, l.Value)
		}
	}
}

// warm is Warm for the values that the entry has read. It needs the store's lock.
func (x *execution) warm() {
	if len(x.loaded) > 0 {
		x.m.warm(x.space.Store, x.loaded, false)
		clear(x.loaded)
		x.loaded = x.loaded[:0]
	}
}
