package mvcc

import (
	"unsafe"

	"github.com/redoubt-db/redoubt/mvcc/internal/slab"
)

// DataMemory is the memory that maxmemory limits under an eviction policy: everything that grows
// with the keys. It includes neither the allocator's reserve nor the engine's caches, whose sizes
// are configured separately.
type DataMemory struct {
	Used int64
	// History estimates how much of Used compaction could free: superseded versions, deleted keys
	// and dropped keyspaces.
	History int64
}

// elementBytes estimates the size of an element's record where nothing has measured it.
const elementBytes = 48

// DataMemory is cheap to call, as it only adds up counters. It needs RLock.
func (s *Store) DataMemory() DataMemory {
	x := s.index
	cells, tables := x.cells.Stats(), x.tables.Stats()
	history := x.historySlab.Stats().Used + int64(x.oldVersions.len)*4
	m := DataMemory{History: history + x.historyValueBytes()}
	m.Used = cells.Used + x.valuesAndElements() + tables.Used + cells.Slots*treeBytes + history
	if cells.Slots == 0 {
		return m
	}
	var live int64
	for _, sp := range x.spaces {
		if sp.drop.IsZero() {
			live += int64(sp.live)
		}
	}
	m.History += (cells.Slots - live) * ((cells.Used+tables.Used)/cells.Slots + treeBytes)
	m.History = min(m.History, m.Used)
	return m
}

// KeyMemory returns the memory that a key uses now: its cell, its entries in the tree and the
// table, its value if resident, and its elements. It returns 0 for a handle that outlived its key.
// It needs RLock.
func (s *Store) KeyMemory(ref Ref) int64 {
	c := s.validCell(ref)
	if c == nil {
		return 0
	}
	n := int64(slab.Size(int(cellHead)+max(int(c.keyLen), 3)) + treeBytes)
	if c.flags&cellLongKey != 0 {
		n += int64(slab.Size(len(s.key(c))))
	}
	if c.collection() {
		n += s.collectionBytes(c.handle())
	} else {
		n += int64(c.valueBytes())
	}
	return n + s.tables.Stats().Used/max(1, s.cells.Stats().Slots)
}

// valuesAndElements returns the memory of all values and elements, including those in history.
func (x *index) valuesAndElements() int64 {
	return x.values.Stats().Used + x.colls.Stats().Used + x.leaves.Stats().Used + x.forest.Heap()
}

// historyValueBytes returns the part of valuesAndElements that only history retains.
func (x *index) historyValueBytes() int64 {
	return x.deletedBytes - x.deletedBytesFreed + x.unreachableBytes + x.droppedBytes
}

// estimateSpaceBytes estimates the memory of the values and elements in a keyspace that is being
// dropped. It is exact if no other keyspace has keys. Otherwise it is proportional to the number of
// keys, since measuring would add work to every change.
func (x *index) estimateSpaceBytes(sp *space) int64 {
	keys := max(int(x.cells.Stats().Slots)-x.dropped-x.tombs.len, sp.live, 1)
	return int64(float64(max(0, x.valuesAndElements()-x.historyValueBytes())) * float64(sp.live) / float64(keys))
}

// releaseDroppedBytes subtracts freed memory from the estimate for a dropped keyspace.
func (x *index) releaseDroppedBytes(sp *space, bytes int64) {
	bytes = min(bytes, sp.bytes)
	sp.bytes -= bytes
	x.droppedBytes -= bytes
}

// collectionBytes returns the memory of a collection and its elements.
func (x *index) collectionBytes(handle uint32) int64 {
	k := x.collection(handle)
	return int64(slab.Size(int(unsafe.Sizeof(*k)))) + x.forest.Bytes(k.root) + x.forest.Bytes(k.secondary)
}
