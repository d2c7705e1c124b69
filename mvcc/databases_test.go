package mvcc

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// The store keeps these up to date, so that INFO need not visit every keyspace.
func TestSumsOverDatabasesAgreeWithAWalk(t *testing.T) {
	s, rng := newStore(t), rand.New(rand.NewPCG(6, 6))
	for step := range 600 {
		apply(t, s, func(tx *Tx) {
			var mark Savepoint
			tx.MarkIn(&mark)
			db := rng.Uint32N(uint32(1 + step/10))
			switch key := fmt.Append(nil, rng.IntN(3)); rng.IntN(5) {
			case 0:
				tx.Flush(db)
			case 1:
				tx.Swap(db, rng.Uint32N(100))
			case 2:
				tx.Delete(tx.Keyspace(db), key)
			default:
				tx.Put(tx.Keyspace(db), key, KeyAttrs{Type: String}, key)
			}
			if rng.IntN(4) == 0 {
				tx.Rollback(mark)
			}
		})
		if step%100 == 99 {
			compact(t, s, s.Revision())
		}
		var databases []DatabaseBinding
		var keys, directoryBytes int64
		for db := range uint32(100) {
			if len(s.bindingsByDB[db]) > 0 || s.keyspacesByID[originalKeyspace(db)] != nil {
				databases = append(databases, DatabaseBinding{db, s.View().Keyspace(db)})
				keys += int64(s.View().Len(s.View().Keyspace(db)))
			}
		}
		for _, sp := range s.keyspacesByID {
			directoryBytes += sp.hashTable.directoryBytes() + sp.tombstoneTable.directoryBytes()
		}
		if got := s.View().Databases(); !slices.Equal(got, databases) || s.LiveKeyCount() != keys || s.directoryBytes != directoryBytes {
			t.Fatalf("step %d: %v with %d keys and %d bytes, want %v, %d and %d", step, got, s.LiveKeyCount(), s.directoryBytes,
				databases, keys, directoryBytes)
		}
	}
}
