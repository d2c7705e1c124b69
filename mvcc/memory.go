package mvcc

import (
	"unsafe"

	"github.com/redoubt-db/redoubt/mvcc/internal/slab"
)

// validCell returns the cell of a handle, or nil if the handle outlived its key.
func (s *Store) validCell(ref Ref) *cell {
	if !s.cells.Valid(slab.Ref(ref)) {
		return nil
	}
	if c := s.cell(uint32(ref)); c.flags&cellUsed != 0 {
		return c
	}
	return nil
}

// Access notes that a key was used. Cool then passes over it once, and Accessed returns the clock, of which 31 bits are kept. Access needs
// only RLock.
func (s *Store) Access(ref Ref, clock uint32) {
	c := s.validCell(ref)
	if c == nil {
		return
	}
	if clock |= accessTouched; c.clock().Load() != clock { // storing nothing new lets processors share the cell of a hot key
		c.clock().Store(clock)
	}
}

// Accessed returns the clock of the key's last Access, or 0 if there was none since the start.
func (s *Store) Accessed(ref Ref) uint32 {
	if c := s.validCell(ref); c != nil {
		return c.clock().Load() &^ accessTouched
	}
	return 0
}

// treeBytes estimates what a handle costs in the tree: 4 bytes, in nodes that are half full where keys come in order, and the nodes' own
// fields.
const treeBytes = 10

// MemoryUsed reports the memory that the store takes. It needs RLock.
func (s *Store) MemoryUsed() MemoryStats {
	cells, values, pasts, tables := s.cells.Stats(), s.values.Stats(), s.pastSlab.Stats(), s.tables.Stats()
	colls, leaves := s.colls.Stats(), s.leaves.Stats()
	nodes, queues, directories := s.forest.Heap(), s.queueBytes(), s.directoryBytes()
	m := MemoryStats{
		Records: cells.Used + colls.Used, Values: values.Used, Elements: leaves.Used + nodes,
		History: pasts.Used + queues, Table: tables.Used + directories, Tree: cells.Slots * treeBytes,
		Chunks: s.chunkBytes.Load(), Warm: s.forest.Warm(),
	}
	m.Heap = nodes + queues + directories + m.Tree + m.Chunks
	for _, a := range []slab.Stats{cells, values, pasts, tables, colls, leaves} {
		m.Slack += a.Mapped - a.Used
	}
	e := s.db.Metrics()
	memtables := int64(e.MemTable.Size + e.MemTable.ZombieSize)
	m.Reserved = memtables - min(memtables, s.Touched())
	m.Engine = memtables - m.Reserved + e.BlockCache.Size
	m.Total = m.Records + m.Values + m.Elements + m.History + m.Tree + m.Table + m.Chunks + m.Slack + m.Engine
	return m
}

// queueBytes returns the memory of the queues of garbage.
func (x *index) queueBytes() int64 {
	return x.pasts.bytes() + x.tombs.bytes() + x.unreachable.bytes() + x.ends.bytes() + int64(cap(x.stale))*int64(unsafe.Sizeof(Revision{}))
}

// directoryBytes returns the memory of the tables without their segments.
func (x *index) directoryBytes() (n int64) {
	for _, sp := range x.spaces {
		for _, d := range sp.table.root {
			if d != nil {
				n += int64(len(d.slots)) * int64(unsafe.Sizeof(segment{}))
			}
		}
	}
	return n
}

// DiskUsed returns the size of Pebble's files in bytes.
func (s *Store) DiskUsed() uint64 { return s.db.Metrics().DiskSpaceUsage() }

// DiskObsolete returns the part of DiskUsed that is in files which were replaced and not deleted yet.
func (s *Store) DiskObsolete() uint64 {
	tables := s.db.Metrics().Table.Local
	return tables.ObsoleteSize + tables.ZombieSize
}

// IndexMemory is the part of MemoryUsed that is cheap to compute: all but the engine. It needs RLock.
func (s *Store) IndexMemory() int64 {
	return s.cells.Stats().Mapped + s.values.Stats().Mapped + s.pastSlab.Stats().Mapped +
		s.tables.Stats().Mapped + s.colls.Stats().Mapped + s.leaves.Stats().Mapped + s.forest.Heap() + s.cells.Stats().Slots*treeBytes
}
