package mvcc

// Queries for the guards of transactions. The results do not depend on how the log is split into
// batches, because they include changes that are not in Pebble yet.

// Compacted is Store.Compacted.
func (v View) Compacted() uint64 { return v.store.compactedRev }

// KeyspaceAt returns the keyspace to which the database was bound at the end of main, which must
// not be below Compacted.
func (v View) KeyspaceAt(db uint32, main uint64) KeyspaceID { return v.store.keyspace(db, main) }

// Rebound returns how often the database was bound to another keyspace after main. If main is below
// Compacted, the number may be too low, but it is 0 only if that never happened.
func (v View) Rebound(db uint32, main uint64) int {
	list := v.store.bindingsByDB[db]
	for i := len(list) - 1; i >= 0; i-- {
		if list[i].sinceRev.Main <= main {
			return len(list) - 1 - i
		}
	}
	return len(list)
}

// Last returns the revision of a key's newest change, which may be a tombstone, and that of the
// change before; false if nothing is known of the key. before is zero if there was no such change,
// or if compaction has passed last.
func (v View) Last(ks KeyspaceID, key []byte) (last, before Revision, ok bool) {
	if v.space(ks) == nil {
		return Revision{}, Revision{}, false
	}
	_, c := v.store.find(ks, key)
	if c == nil {
		return Revision{}, Revision{}, false
	}
	if c.newestOldVersion != 0 && c.modRevMain > v.store.compactedRev {
		before = v.store.oldVersion(c.newestOldVersion).from()
	}
	return c.mod(), before, true
}
