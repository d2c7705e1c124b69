package sm

import "github.com/redoubt-db/redoubt/mvcc"

// After startup all values except the shortest are only on disk. A value that is read becomes
// resident in memory, where a GET takes a tenth of the time.

// SetResidentLimit sets the data memory up to which MakeResident keeps values in memory; 0 means no
// limit. Any goroutine may call it.
func (m *Machine) SetResidentLimit(bytes int64) { m.residentLimit.Store(bytes) }

// MakeResident keeps values in memory that a read has loaded from disk. It takes the store's lock,
// so the caller must hold neither that nor RLock.
func (m *Machine) MakeResident(loaded []mvcc.Loaded) {
	if len(loaded) == 0 {
		return
	}
	_ = m.withStore(func(store *mvcc.Store) error { // the only error is that there is no store any more
		store.Lock()
		defer store.Unlock()
		m.makeResident(store, loaded, true)
		return nil
	})
}

func (m *Machine) makeResident(store *mvcc.Store, loaded []mvcc.Loaded, mayPause bool) {
	limit := m.residentLimit.Load()
	for _, l := range loaded {
		if limit > 0 && store.IndexMemory()+int64(len(l.Value)) > limit {
			return
		}
		if mayPause && len(l.Value) >= mvcc.LongString {
			store.MakeResidentLong(l)
		} else {
			store.MakeResident(l.Ref, l.Mod, l.Value)
		}
	}
}

// makeResident is Machine.MakeResident for the values that the entry has loaded. The caller holds
// the store's lock.
func (x *execution) makeResident() {
	if len(x.loaded) > 0 {
		x.m.makeResident(x.space.Store, x.loaded, false)
		clear(x.loaded)
		x.loaded = x.loaded[:0]
	}
}
