package mvcc

// Tombstones have a hash table of their own. So SCAN, RANDOMKEY and eviction take the same time
// however many keys were deleted, and only writes and historical views search both tables.

// tableOf returns the table in which a cell is.
func (sp *keyspaceIndex) tableOf(c *keyCell) *keyHashTable {
	if c.live() {
		return sp.hashTable
	}
	return sp.tombstoneTable
}

// findCell returns the handle of a key's cell, which may be a tombstone, or 0 if there is none.
func (ki *keyIndex) findCell(sp *keyspaceIndex, hash uint64, key []byte) uint32 {
	if ref := sp.hashTable.find(&ki.indexMemory, hash, key); ref != 0 {
		return ref
	}
	return sp.tombstoneTable.find(&ki.indexMemory, hash, key)
}

// setLive makes a cell live or a tombstone.
func (ki *keyIndex) setLive(sp *keyspaceIndex, ref uint32, c *keyCell, live bool) {
	if c.live() == live {
		return
	}
	if live {
		sp.orderedKeys.splitGap(ref)
	}
	hash := ki.keyHasher.name(ki.key(c))
	sp.tableOf(c).remove(hash, ref)
	c.flags ^= cellTombstone
	sp.tableOf(c).insert(hash, ref)
}

// seesDeleted reports whether a view of a main revision may see keys that are tombstones now.
func (sp *keyspaceIndex) seesDeleted(main uint64) bool { return main < sp.deletedUpTo }

// ascendHashesAt is keyHashTable.ascend for the cells that a view of a main revision may see.
func (sp *keyspaceIndex) ascendHashesAt(main, from uint64, fn func(hash uint64, ref uint32) bool) {
	if !sp.seesDeleted(main) {
		sp.hashTable.ascend(from, fn)
		return
	}
	a, b := hashCursor{table: sp.hashTable, nextSegment: from}, hashCursor{table: sp.tombstoneTable, nextSegment: from}
	for {
		c := &a
		if b.hash() < a.hash() {
			c = &b
		}
		if hash := c.hash(); hash == hashEnd || !fn(hash, c.take()) {
			return
		}
	}
}

// pickAt is keyHashTable.pick for the cells that a view of a main revision may see.
func (sp *keyspaceIndex) pickAt(main, seed uint64) uint32 {
	live, deleted := uint64(sp.hashTable.keyCount), uint64(sp.tombstoneTable.keyCount)
	if sp.seesDeleted(main) && deleted > 0 && splitMix(^seed)%(live+deleted) >= live {
		return sp.tombstoneTable.pick(seed)
	}
	return sp.hashTable.pick(seed)
}
