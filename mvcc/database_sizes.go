package mvcc

// The key of a collection remembers the size with which it is counted in its keyspace. A
// transaction brings that up to date when it can no longer be rolled back, once for each run of
// changes to one key.

// DatabaseSize is about the memory that the keys of a database would take if all values were
// resident, without history. Search indexes count for database 0, which has their documents.
type DatabaseSize struct {
	Database      uint32
	Keys          int64
	Bytes         int64
	VolatileBytes int64 // the part of Bytes in keys that have a deadline of their own
}

// DatabaseSizes returns the databases that have keys, in order. It visits no key, and needs RLock.
func (s *Store) DatabaseSizes() (list []DatabaseSize) {
	for _, db := range s.View().Databases() {
		if size := s.DatabaseSize(db.Database); size.Keys > 0 {
			list = append(list, size)
		}
	}
	return list
}

// DatabaseSize returns the size of one database. It visits no key, and needs RLock.
func (s *Store) DatabaseSize(db uint32) DatabaseSize {
	sp := s.keyspacesByID[s.View().Keyspace(db)]
	if sp == nil || sp.live.keys == 0 {
		return DatabaseSize{Database: db}
	}
	live := &sp.live
	var searchBytes int64
	if db == 0 {
		searchBytes = s.liveSearchBytes.Load()
	}
	indexBytes := func(keys int64) int64 {
		return keys*treeBytes + s.tableBytes(keys) + int64(float64(keys)/float64(live.keys)*float64(searchBytes))
	}
	return DatabaseSize{
		Database: db, Keys: live.keys,
		Bytes:         live.nameBytes + live.stringBytes + live.collectionBytes + live.deadlines*deadlineBytes + indexBytes(live.keys),
		VolatileBytes: live.volatileBytes + indexBytes(live.volatileKeys),
	}
}

// recountChanged counts the collections that the transaction has changed with their current size.
func (tx *Tx) recountChanged() {
	if tx.store.scratch != nil {
		return
	}
	var last KeyHandle
	for i := range tx.changes {
		change := &tx.changes[i]
		if change.KeyHandle == last || !change.NewAttrs.Type.HasElements() {
			continue
		}
		last = change.KeyHandle
		if c := tx.store.validCell(last); c != nil {
			tx.store.recount(c)
		}
	}
}

// recount does nothing unless the cell is a live collection.
func (ki *keyIndex) recount(c *keyCell) {
	if !c.live() || !c.collection() {
		return
	}
	size := packSize(int(ki.collectionBytes(c.handle())))
	if size == c.countedSize() {
		return
	}
	growth := unpackSize(size) - unpackSize(c.countedSize())
	c.setCountedSize(size)
	change := liveSizes{collectionBytes: growth}
	if c.isVolatile() {
		change.volatileBytes = growth
	}
	sp := ki.keyspacesByID[KeyspaceID(c.keyspaceID)]
	sp.live.add(&change, 1)
	if sp.droppedAtRev == (Revision{}) {
		ki.live.add(&change, 1)
		return
	}
	sp.droppedBytes += max(growth, 0) // it was flushed before it was counted
	ki.droppedKeyspaceBytes += max(growth, 0)
}

func (c *keyCell) isVolatile() bool { return c.deadlineOrLeaseID != 0 && c.flags&cellLease == 0 }
