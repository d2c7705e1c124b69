package keyspace

import (
	"bytes"

	"github.com/redoubt-db/redoubt/mvcc"
)

// EvictableDatabases returns the databases with keys that the options allow to be evicted. It needs
// the store's read lock.
func EvictableDatabases(s *Space, o EvictOptions) (list []uint32) {
	for _, b := range s.evictableBindings(o) {
		list = append(list, b.Database)
	}
	return list
}

// ScanEvictable visits about o.KeysMax keys of a database, and returns those that the policy may
// evict, whatever their slots. The cursor is that of SCAN. It needs the store's read lock.
func ScanEvictable(s *Space, o EvictOptions, db uint32, cursor uint64) (victims []EvictionVictim, next uint64) {
	view := s.Store.View()
	next = view.Scan(view.Keyspace(db), cursor, o.KeysMax, func(it mvcc.Item) {
		if !o.Policy.Volatile() || isVolatile(it) {
			victims = append(victims, EvictionVictim{DB: db, Key: bytes.Clone(it.Key), ModRev: it.ModRev.Main})
		}
	})
	return victims, next
}
