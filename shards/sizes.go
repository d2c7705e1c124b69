package shards

import (
	"errors"

	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/sm"
)

var errNoState = errors.New("LOADING Redoubt is loading a snapshot or shutting down")

// SlotSize is what a slot holds in all databases.
type SlotSize struct{ Keys, Bytes int64 }

// Measure returns the size of each slot that this node serves, including slot.Whole. It scans all
// keys, and locks the store for a few of them at a time. Cold values count as resident.
func Measure(m *sm.Machine) ([]SlotSize, error) {
	sizes := make([]SlotSize, slot.Whole+1)
	for w := (mvcc.KeyWalkCursor{}); !w.Done; {
		err := withReadLock(m, func(s *keyspace.Space) {
			served := func(key []byte) bool { return s.Slots().ServesKey(w.DB, key) }
			s.Store.View().Step(&w, s.DatabaseCount, served, func(it *mvcc.Item) bool {
				size := &sizes[s.Slots().SlotOf(w.DB, it.Key)]
				size.Keys++
				size.Bytes += s.Store.KeySize(it.KeyHandle)
				return true
			})
		})
		if err != nil {
			return nil, err
		}
	}
	return sizes, nil
}

// withReadLock calls f with the store's read lock held.
func withReadLock(m *sm.Machine, f func(*keyspace.Space)) error {
	defer m.RUnlock()
	if !m.RLock() {
		return errNoState
	}
	f(m.Space())
	return nil
}
