package mvcc

import "github.com/redoubt-db/redoubt/mvcc/internal/slab"

// Eviction must not mistake dead data for live data. Averages would do that whenever the deleted or
// flushed keys are larger than the others, so the live keys are measured as they change.

// deadlineBytes is about what package keyspace needs to find a key by its deadline or lease.
const deadlineBytes = 16

// fineCellBytesMax is the size up to which slots come in steps of 8 bytes.
const fineCellBytesMax = 512

// liveSizes has sums over live keys.
type liveSizes struct {
	keys, collections, deadlines int64
	nameBytes                    int64 // of the cells, and of long names outside of them
	stringBytes                  int64 // as if all were resident
}

func (s *liveSizes) add(o *liveSizes, sign int64) {
	s.keys += sign * o.keys
	s.collections += sign * o.collections
	s.deadlines += sign * o.deadlines
	s.nameBytes += sign * o.nameBytes
	s.stringBytes += sign * o.stringBytes
}

// countLive adds the cell's version to the sums, or removes it if sign is -1.
func (ki *keyIndex) countLive(c *keyCell, sign int64) {
	if !c.live() || ki.scratch != nil {
		return
	}
	one := liveSizes{keys: 1, nameBytes: ki.nameBytes(c), stringBytes: int64(c.valueBytes() + c.coldBytes())}
	if c.collection() {
		one.collections = 1
	}
	if c.countsDeadline() {
		one.deadlines = 1
	}
	ki.keyspacesByID[KeyspaceID(c.keyspaceID)].live.add(&one, sign)
	ki.live.add(&one, sign)
}

// countsDeadline reports whether deadlineBytes are part of the key's size. They are not for the
// cells whose slots are rounded up by more than that, so that no key counts for more than it did in
// release 0.5.0, which had larger cells and did not count deadlines.
func (c *keyCell) countsDeadline() bool {
	return c.deadlineOrLeaseID != 0 && int(cellHead)+int(c.keyLen) <= fineCellBytesMax
}

func (m *indexMemory) nameBytes(c *keyCell) int64 {
	n := slab.Size(int(cellHead) + int(c.keyLen))
	if c.flags&cellLongKey != 0 {
		n += slab.Size(len(m.key(c)))
	}
	return int64(n)
}

// sizeSampleMax is how many keys of a flushed keyspace are visited to measure its collections.
const sizeSampleMax = 1024

// estimateCollectionBytes estimates the size of the collections in a keyspace that is being
// dropped. It is exact if the keyspace is small, or if no other one has collections. Keeping a sum
// would add work to every change of an element.
func (ki *keyIndex) estimateCollectionBytes(sp *keyspaceIndex) int64 {
	if sp.live.collections == 0 {
		return 0
	}
	all := max(0, ki.valuesAndElements()+ki.coldBytes.totalBytes-ki.historyValueBytes()-ki.live.stringBytes-ki.longKeyBytes)
	if sp.live.collections == ki.live.collections {
		return all
	}
	var visited, count, bytes int64
	sp.hashTable.ascend(0, func(_ uint64, ref uint32) bool {
		if c := ki.cell(ref); c.collection() {
			count, bytes = count+1, bytes+ki.collectionBytes(c.handle())
		}
		visited++
		return visited < sizeSampleMax
	})
	if count == 0 {
		count, bytes = ki.live.collections, all
	}
	return min(all, bytes/count*sp.live.collections)
}
