package shards

import (
	"bytes"
	"sync/atomic"

	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/sm"
)

// Keys are not indexed by slot, since every write would pay for that. So the functions in this file
// scan the names of a database, and lock the store for a few of them at a time. Like SCAN, they
// find every key that exists during the whole call.

// KeysInSlot returns up to limit keys of a slot in a database, in order.
func KeysInSlot(m *sm.Machine, db uint32, n int, limit int64) (keys [][]byte, err error) {
	if limit == 0 {
		return nil, nil
	}
	err = scanDatabase(m, db, func(key []byte) bool { return slot.Of(key) == n }, func(key []byte) bool {
		keys = append(keys, bytes.Clone(key))
		return int64(len(keys)) < limit
	})
	return keys, err
}

// SlotKeyCounter counts the keys of slots. Tools ask for one slot after the other, so it counts all
// slots in one scan, and reuses the result until the data changes. Any goroutine may use it.
type SlotKeyCounter struct{ cachedCounts atomic.Pointer[keyCounts] }

type keyCounts struct {
	dataVersion
	bySlot [slot.Count]int64
}

// dataVersion identifies the set of keys that a scan finds.
type dataVersion struct {
	db        uint32
	revision  uint64
	slotTable *slot.Table
}

// Count returns the number of keys of a slot in a database.
func (c *SlotKeyCounter) Count(m *sm.Machine, db uint32, n int) (int64, error) {
	var now dataVersion
	if err := withReadLock(m, func(s *keyspace.Space) { now = dataVersion{db, s.Store.Revision(), s.Slots()} }); err != nil {
		return 0, err
	}
	if last := c.cachedCounts.Load(); last != nil && last.dataVersion == now {
		return last.bySlot[n], nil
	}
	counts := &keyCounts{dataVersion: now} // if the data changes during the scan, no later call has this version
	err := scanDatabase(m, db, func([]byte) bool { return true }, func(key []byte) bool {
		counts.bySlot[slot.Of(key)]++
		return true
	})
	if err != nil {
		return 0, err
	}
	c.cachedCounts.Store(counts)
	return counts.bySlot[n], nil
}

// scanDatabase calls visit with each wanted key that this node serves, until visit returns false.
func scanDatabase(m *sm.Machine, db uint32, wanted, visit func(key []byte) bool) (err error) {
	more := true
	for w := (mvcc.KeyWalkCursor{DB: db}); !w.Done && more && err == nil; {
		err = withReadLock(m, func(s *keyspace.Space) {
			served := func(key []byte) bool { return wanted(key) && s.Slots().ServesKey(db, key) }
			s.Store.View().Step(&w, db+1, served, func(it *mvcc.Item) bool {
				more = visit(it.Key)
				return more
			})
		})
	}
	return err
}
