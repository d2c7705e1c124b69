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

// Access records that a key was used. Offload then skips it once, and Accessed returns the clock,
// of which 31 bits are stored. Access needs only RLock.
func (s *Store) Access(ref Ref, clock uint32) {
	c := s.validCell(ref)
	if c == nil {
		return
	}
	if clock |= accessTouched; c.clock().Load() != clock { // skipping a redundant store lets CPUs share the cache line of a hot key
		c.clock().Store(clock)
	}
}

// Accessed returns the clock of the key's last Access, or 0 if there was none since startup.
func (s *Store) Accessed(ref Ref) uint32 {
	if c := s.validCell(ref); c != nil {
		return c.clock().Load() &^ accessTouched
	}
	return 0
}

// NameHash returns the keyspace of a key and the hash of its name, which identify it on all
// replicas, apart from rare collisions. It returns false if the handle outlived its key. It needs
// RLock.
func (s *Store) NameHash(ref Ref) (ks Keyspace, hash uint64, ok bool) {
	c := s.validCell(ref)
	if c == nil {
		return 0, 0, false
	}
	return Keyspace(c.keyspace), s.hash.name(s.key(c)), true
}

// EachWithHash calls fn with the live keys whose names have that hash. It needs RLock.
func (s *Store) EachWithHash(ks Keyspace, hash uint64, fn func(Ref)) {
	if sp := s.View().space(ks); sp != nil && hash>>hashBits == 0 {
		sp.table.eachWithHash(hash, func(ref uint32) {
			if s.cell(ref).live() {
				fn(Ref(ref))
			}
		})
	}
}

// treeBytes estimates what a handle costs in the tree: 4 bytes, in nodes that are half full where
// keys come in order, and the nodes' own fields.
const treeBytes = 10

// MemoryUsed reports the memory that the store takes. It needs RLock.
func (s *Store) MemoryUsed() MemoryStats {
	cells, values, history, tables := s.cells.Stats(), s.values.Stats(), s.historySlab.Stats(), s.tables.Stats()
	colls, leaves := s.colls.Stats(), s.leaves.Stats()
	nodes, queues, directories := s.forest.Heap(), s.queueBytes(), s.directoryBytes()
	m := MemoryStats{
		Records: cells.Used + colls.Used, Values: values.Used, Elements: leaves.Used + nodes,
		History: history.Used + queues, Table: tables.Used + directories, Tree: cells.Slots * treeBytes,
		Chunks: s.chunkBytes.Load(), Offloadable: s.forest.OffloadableBytes(),
	}
	m.Heap = nodes + queues + directories + m.Tree + m.Chunks
	for _, a := range []slab.Stats{cells, values, history, tables, colls, leaves} {
		m.Slack += a.Mapped - a.Used
	}
	e := s.db.Metrics()
	memtables := int64(e.MemTable.Size + e.MemTable.ZombieSize)
	m.Reserved = memtables - min(memtables, s.MemtableBytesWritten())
	m.Engine = memtables - m.Reserved + e.BlockCache.Size
	m.Total = m.Records + m.Values + m.Elements + m.History + m.Tree + m.Table + m.Chunks + m.Slack + m.Engine
	return m
}

// queueBytes returns the memory of the queues of garbage.
func (x *index) queueBytes() int64 {
	return x.oldVersions.bytes() + x.tombs.bytes() + x.unreachable.bytes() + x.deletedColls.bytes() +
		int64(cap(x.stale))*int64(unsafe.Sizeof(Revision{}))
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

// DiskObsolete returns the part of DiskUsed that is in files which were replaced and not deleted
// yet.
func (s *Store) DiskObsolete() uint64 {
	tables := s.db.Metrics().Table.Local
	return tables.ObsoleteSize + tables.ZombieSize
}

// IndexMemory is the part of MemoryUsed that is cheap to compute: all but the engine. It needs
// RLock.
func (s *Store) IndexMemory() int64 {
	return s.cells.Stats().Mapped + s.values.Stats().Mapped + s.historySlab.Stats().Mapped +
		s.tables.Stats().Mapped + s.colls.Stats().Mapped + s.leaves.Stats().Mapped + s.forest.Heap() + s.cells.Stats().Slots*treeBytes
}
