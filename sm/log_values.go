package sm

import (
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
)

// This file lets the store leave long strings in the log: see mvcc.Options.LocateEntry.

// SetEntryLocator sets mvcc.Options.LocateEntry. Call it before Open.
func (m *Machine) SetEntryLocator(locate func(index uint64) (path string, offset int64, ok bool)) {
	m.o.StoreOptions.LocateEntry = locate
}

// SetLogFileBytesMax sets the result of mvcc.Options.LogFileBytesMax. Any goroutine may call it.
func (m *Machine) SetLogFileBytesMax(bytes int64) { m.logFileBytesMax.Store(bytes) }

// logFileLimit is mvcc.Options.LogFileBytesMax. An older program would take a reference for the
// value. It refuses a store with this version, which is written no later than the first reference.
func (m *Machine) logFileLimit() int64 {
	if m.o.StoreOptions.LocateEntry == nil || m.Semantics() < uint64(keyspace.SemanticsOfValuesInLog) {
		return 0
	}
	return m.logFileBytesMax.Load()
}

// allowsLongReferences is mvcc.Options.AllowsLongReferences. An older program would take such a
// reference for damage: see logFileLimit.
func (m *Machine) allowsLongReferences() bool {
	return m.Semantics() >= uint64(keyspace.SemanticsOfLongValuesInLog)
}

// MovableLogFileBytes is mvcc.Store.MovableLogFileBytes, or 0 if there is no store.
func (m *Machine) MovableLogFileBytes() int64 {
	if h := m.currentStore.Load(); h != nil {
		return h.store.MovableLogFileBytes()
	}
	return 0
}

// MoveLogValues is mvcc.Store.MoveLogValues. It may run whenever ReleaseMemory may.
func (m *Machine) MoveLogValues(stop <-chan struct{}) (moved bool, err error) {
	err = m.withStore(func(store *mvcc.Store) (err error) {
		moved, err = store.MoveLogValues(stop)
		return err
	})
	return moved, err
}

// SweepLogFiles is mvcc.Store.SweepLogFiles. It may run whenever ReleaseMemory may.
func (m *Machine) SweepLogFiles(stop <-chan struct{}) (moved bool, err error) {
	err = m.withStore(func(store *mvcc.Store) (err error) {
		moved, err = store.SweepLogFiles(stop)
		return err
	})
	return moved, err
}
