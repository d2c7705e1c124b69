package mvcc

import (
	"unsafe"

	"github.com/redoubt-db/redoubt/mvcc/internal/ranked"
	"github.com/redoubt-db/redoubt/mvcc/internal/slab"
)

// DataMemory measures everything that grows with the keys. It includes neither the allocator's
// reserve nor the engine's caches. It leaves out the rare wide lineages, so that the size of a key
// does not depend on its revisions.
type DataMemory struct {
	UsedBytes        int64 // memory in use
	OffloadableBytes int64 // estimates how much of UsedBytes Offload could free
	ColdBytes        int64 // additional memory that the cold values would take if they were resident

	SearchBytes         int64 // the part of UsedBytes that search indexes take for live documents
	BuildingSearchBytes int64 // the part of SearchBytes in indexes that are not complete

	GoHeapBytes int64 // about how much of UsedBytes lies on Go's heap

	// HistoryBytes estimates how much of Size compaction could free: superseded versions, deleted
	// keys and dropped keyspaces.
	HistoryBytes int64
}

// Size returns the memory that the data would take if all values were resident. It is about the
// same on all members, so eviction is based on it.
func (m DataMemory) Size() int64 { return m.UsedBytes + m.ColdBytes }

// IndexBytes returns the memory of the live data that cannot be offloaded, such as key names and
// members of sets. A search index counts only when it is complete, since it may turn out to be too
// large.
func (m DataMemory) IndexBytes() int64 {
	return m.UsedBytes - m.OffloadableBytes - m.HistoryBytes - m.BuildingSearchBytes
}

// elementBytes estimates the size of an element's record where nothing has measured it.
const elementBytes = 48

// DataMemory is cheap to call, as it only adds up counters. It needs RLock.
func (s *Store) DataMemory() DataMemory {
	x := s.keyIndex
	cells, tables := x.cellArena.Stats(), x.hashTableArena.Stats()
	history := x.oldVersionArena.Stats().UsedBytes + int64(x.oldVersions.len)*4
	m := DataMemory{HistoryBytes: history + x.historyValueBytes(), ColdBytes: x.coldBytes.totalBytes}
	m.OffloadableBytes = x.valueArena.Stats().UsedBytes - x.longKeyBytes - x.elementTrees.NameBytes() - x.coldBytes.largeStringCount*
		largePrefix + x.elementTrees.OffloadableBytes()
	m.SearchBytes, m.BuildingSearchBytes = s.liveSearchBytes.Load(), s.buildingSearchBytes.Load()
	m.GoHeapBytes = x.orderedIndexBytes() + m.SearchBytes
	m.UsedBytes = cells.UsedBytes + x.valuesAndElements() + tables.UsedBytes + history + m.GoHeapBytes
	if s.IsInMemory() {
		s.adjustForMemory(&m)
	}
	if cells.UsedSlots == 0 {
		m.HistoryBytes = min(m.HistoryBytes, m.Size())
		return m
	}
	m.HistoryBytes += cells.UsedBytes + x.longKeyBytes - x.live.nameBytes
	m.HistoryBytes += (cells.UsedSlots-x.live.keys)*treeBytes + tables.UsedBytes - x.tableBytes(x.live.keys)
	m.HistoryBytes = min(m.HistoryBytes, m.Size())
	return m
}

// SearchMemory is the memory of a node's search indexes, which lies on Go's heap.
type SearchMemory struct {
	TotalBytes    int64
	CountedBytes  int64 // what counts as data; it follows the live documents, so that evicting one frees its share at once
	BuildingBytes int64 // the part of CountedBytes in indexes that are not complete, and may yet be given up
}

// SetSearchMemory reports the memory of this node's search indexes.
func (s *Store) SetSearchMemory(m SearchMemory) {
	s.searchBytes.Store(m.TotalBytes)
	s.liveSearchBytes.Store(m.CountedBytes)
	s.buildingSearchBytes.Store(m.BuildingBytes)
}

// KeyMemory returns the memory that a key uses now: its cell, its entries in the trees and the
// table, its value if resident, and its elements. It returns 0 for a handle that outlived its key.
// It needs RLock.
func (s *Store) KeyMemory(ref KeyHandle) int64 {
	c := s.validCell(ref)
	if c == nil {
		return 0
	}
	n := s.nameBytes(c) + treeBytes
	if c.countsDeadline() {
		n += deadlineBytes
	}
	if c.collection() {
		n += s.residentCollectionBytes(c.handle())
	} else {
		n += int64(c.valueBytes())
	}
	return n + s.tableBytes(1)
}

// tableBytes returns the share of the hash tables that a number of keys take.
func (ki *keyIndex) tableBytes(keys int64) int64 {
	entries := max(1, ki.cellArena.Stats().UsedSlots+int64(ki.staleTableEntries))
	return int64(float64(keys) / float64(entries) * float64(ki.hashTableArena.Stats().UsedBytes))
}

// KeySize is KeyMemory as if all values of the key were resident.
func (s *Store) KeySize(ref KeyHandle) int64 {
	switch c := s.validCell(ref); {
	case c == nil:
		return 0
	case c.collection():
		return s.KeyMemory(ref) + max(0, s.coldBytes.bytesByCollection[c.handle()])
	default:
		return s.KeyMemory(ref) + int64(c.coldBytes())
	}
}

// KeyIndexBytes estimates the part of KeyMemory that cannot be offloaded.
func (s *Store) KeyIndexBytes(ref KeyHandle) int64 {
	c := s.validCell(ref)
	if c == nil {
		return 0
	}
	if !c.collection() {
		return s.KeyMemory(ref) - int64(c.valueBytes())
	}
	var values int64
	if k := s.collection(c.handle()); hasValues(k) {
		values = s.elementTrees.Bytes(k.elementTree) - int64(s.elementCount(k))*(elementBytes+ranked.ColdMin)
	}
	return s.KeyMemory(ref) - max(values, 0)
}

// SearchBytesPerKey returns the memory that search indexes take for an average key. It needs RLock.
func (s *Store) SearchBytesPerKey() int64 {
	return s.liveSearchBytes.Load() / max(1, s.cellArena.Stats().UsedSlots)
}

// valuesAndElements returns the memory of all values and elements, including those in history.
func (ki *keyIndex) valuesAndElements() int64 {
	return ki.valueArena.Stats().UsedBytes + ki.collectionArena.Stats().UsedBytes + ki.leafArena.Stats().UsedBytes + ki.elementTrees.Heap()
}

// historyValueBytes returns the size of the values and elements that only history retains, whether
// they are resident or cold.
func (ki *keyIndex) historyValueBytes() int64 {
	return ki.deletedCollBytes - ki.deletedCollBytesFreed + ki.unreachableBytes + ki.droppedKeyspaceBytes
}

// releaseDroppedBytes subtracts freed memory from the estimate for a dropped keyspace.
func (ki *keyIndex) releaseDroppedBytes(sp *keyspaceIndex, bytes int64) {
	bytes = min(bytes, sp.droppedBytes)
	sp.droppedBytes -= bytes
	ki.droppedKeyspaceBytes -= bytes
}

// collectionBytes returns the size of a collection and its elements, including cold values.
func (ki *keyIndex) collectionBytes(handle uint32) int64 {
	return ki.residentCollectionBytes(handle) + max(0, ki.coldBytes.bytesByCollection[handle])
}

func (ki *keyIndex) residentCollectionBytes(handle uint32) int64 {
	k := ki.collection(handle)
	return int64(slab.Size(int(unsafe.Sizeof(*k)))) + ki.elementTrees.Bytes(k.elementTree) + ki.elementTrees.Bytes(k.secondaryTree)
}
