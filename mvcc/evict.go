package mvcc

import (
	"unsafe"

	"github.com/redoubt-db/redoubt/mvcc/internal/slab"
)

// DataMemory measures everything that grows with the keys. It includes neither the allocator's
// reserve nor the engine's caches.
type DataMemory struct {
	Used        int64 // memory in use
	Offloadable int64 // estimates how much of Used Offload could free
	Cold        int64 // additional memory that the cold values would take if they were resident

	// History estimates how much of Size compaction could free: superseded versions, deleted keys
	// and dropped keyspaces.
	History int64
}

// Size returns the memory that the data would take if all values were resident. It is about the
// same on all members, so eviction is based on it.
func (m DataMemory) Size() int64 { return m.Used + m.Cold }

// elementBytes estimates the size of an element's record where nothing has measured it.
const elementBytes = 48

// DataMemory is cheap to call, as it only adds up counters. It needs RLock.
func (s *Store) DataMemory() DataMemory {
	x := s.index
	cells, tables := x.cells.Stats(), x.tables.Stats()
	history := x.historySlab.Stats().Used + int64(x.oldVersions.len)*4
	m := DataMemory{History: history + x.historyValueBytes(), Cold: x.cold.total}
	m.Offloadable = x.values.Stats().Used - x.longKeyBytes - x.forest.NameBytes() - x.cold.headers*largePrefix + x.forest.OffloadableBytes()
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
	m.History = min(m.History, m.Size())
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
		n += s.residentCollectionBytes(c.handle())
	} else {
		n += int64(c.valueBytes())
	}
	return n + s.tables.Stats().Used/max(1, s.cells.Stats().Slots)
}

// KeySize is KeyMemory as if all values of the key were resident.
func (s *Store) KeySize(ref Ref) int64 {
	switch c := s.validCell(ref); {
	case c == nil:
		return 0
	case c.collection():
		return s.KeyMemory(ref) + max(0, s.cold.byCollection[c.handle()])
	default:
		return s.KeyMemory(ref) + int64(c.coldBytes())
	}
}

// valuesAndElements returns the memory of all values and elements, including those in history.
func (x *index) valuesAndElements() int64 {
	return x.values.Stats().Used + x.colls.Stats().Used + x.leaves.Stats().Used + x.forest.Heap()
}

// historyValueBytes returns the size of the values and elements that only history retains, whether
// they are resident or cold.
func (x *index) historyValueBytes() int64 {
	return x.deletedBytes - x.deletedBytesFreed + x.unreachableBytes + x.droppedBytes
}

// estimateSpaceBytes estimates the memory of the values and elements in a keyspace that is being
// dropped. It is exact if no other keyspace has keys. Otherwise it is proportional to the number of
// keys, since measuring would add work to every change.
func (x *index) estimateSpaceBytes(sp *space) int64 {
	keys := max(int(x.cells.Stats().Slots)-x.dropped-x.tombs.len, sp.live, 1)
	return int64(float64(max(0, x.valuesAndElements()+x.cold.total-x.historyValueBytes())) * float64(sp.live) / float64(keys))
}

// releaseDroppedBytes subtracts freed memory from the estimate for a dropped keyspace.
func (x *index) releaseDroppedBytes(sp *space, bytes int64) {
	bytes = min(bytes, sp.bytes)
	sp.bytes -= bytes
	x.droppedBytes -= bytes
}

// collectionBytes returns the size of a collection and its elements, including cold values.
func (x *index) collectionBytes(handle uint32) int64 {
	return x.residentCollectionBytes(handle) + max(0, x.cold.byCollection[handle])
}

func (x *index) residentCollectionBytes(handle uint32) int64 {
	k := x.collection(handle)
	return int64(slab.Size(int(unsafe.Sizeof(*k)))) + x.forest.Bytes(k.root) + x.forest.Bytes(k.secondary)
}
