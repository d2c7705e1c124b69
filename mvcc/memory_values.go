package mvcc

import (
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/btree"

	"github.com/redoubt-db/redoubt/mvcc/internal/slab"
)

// In a store on a MemoryFS, the slot of a large value belongs to its v row, and the key only
// borrows it. So the value outlives its version for as long as history or a reader needs it, and
// is never copied for that. A borrowed slot does not change: a patch gives the key a slot of its
// own first.

const (
	// borrowedBit marks such a slot, in the word at patchesAt.
	borrowedBit = 1 << 31

	// memoryDeadRecordsMin replaces deadRecordsMinDefault.
	memoryDeadRecordsMin = 1 << 10

	// Rows count for 1/rowHeadroomDivisor more than they take, which the garbage collector needs.
	rowHeadroomDivisor = 3
)

// MemoryFS is a file system for Options.FS, on which stores keep everything in memory. A store that
// Restore has built there can be opened once.
type MemoryFS struct {
	vfs.FS
	pinnedBytesMax  func() int64
	runInBackground func(work func())

	mu        sync.Mutex
	rowsByDir map[string]*memoryRows
}

// NewMemoryFS returns an empty file system. A Snapshot fails once it keeps more than pinnedBytesMax
// of the data that its store has freed. For runInBackground see Options.
func NewMemoryFS(pinnedBytesMax func() int64, runInBackground func(work func())) *MemoryFS {
	return &MemoryFS{FS: vfs.NewMem(), pinnedBytesMax: pinnedBytesMax, runInBackground: runInBackground,
		rowsByDir: map[string]*memoryRows{}}
}

// RemoveAll also frees the stores in a directory. None may be open.
func (fs *MemoryFS) RemoveAll(path string) error {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	for dir, rows := range fs.rowsByDir {
		if dir == path || strings.HasPrefix(dir, path+"/") {
			rows.valueArena.Release()
			delete(fs.rowsByDir, dir)
		}
	}
	return fs.FS.RemoveAll(path)
}

// memoryRows returns the rows of the store, or nil if it is not on a MemoryFS.
func (o *Options) memoryRows() *memoryRows {
	fs, ok := o.FS.(*MemoryFS)
	if !ok {
		return nil
	}
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if fs.rowsByDir[o.Dir] == nil {
		fs.rowsByDir[o.Dir] = &memoryRows{valueArena: newValueArena(o.UseGoHeap, fs.runInBackground), pinnedBytesMax: fs.pinnedBytesMax,
			tree: btree.NewG(rowTreeDegree, rowLess)}
	}
	return fs.rowsByDir[o.Dir]
}

// forgetMemoryRows is called when a store has released its slabs.
func (o *Options) forgetMemoryRows() {
	if fs, ok := o.FS.(*MemoryFS); ok {
		fs.mu.Lock()
		defer fs.mu.Unlock()
		delete(fs.rowsByDir, o.Dir)
	}
}

// IsInMemory reports whether the store is on a MemoryFS.
func (s *Store) IsInMemory() bool { return s.memoryRows != nil }

// valueRow returns the v row of a revision whose value is in a slot.
func (t *memoryRows) valueRow(rev Revision, slot slab.SlotRef, length int) memoryRow {
	r := rowAt('v', rev)
	b := t.valueArena.Bytes(slot, largePrefix+length)
	putRevision(b, rev)
	putUint32(b[patchesAt:], borrowedBit)
	r.slot, r.data = slot, aliasString(b[largePrefix:])
	return r
}

// stage makes a slot the v row of a revision, with the next commit.
func (t *memoryRows) stage(rev Revision, slot slab.SlotRef, length int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stagedRows = append(t.stagedRows, t.valueRow(rev, slot, length))
}

// stageCopy is stage for a value that is not in a slot.
func (t *memoryRows) stageCopy(rev Revision, value []byte) {
	t.stage(rev, (&indexMemory{valueArena: t.valueArena}).allocCopy(value), len(value))
}

// findValue returns the committed v row of a revision, if it has a slot. It needs mu.
func (t *memoryRows) findValue(rev Revision) (memoryRow, bool) {
	r, found := treeOf[memoryRow](t.tree).Get(rowAt('v', rev))
	return r, found && r.slot != 0
}

// isBorrowed reports whether the cell's value is in the slot of its row.
func (m *indexMemory) isBorrowed(c *keyCell) bool {
	return m.memoryRows != nil && c.large() &&
		getUint32(m.valueArena.Bytes(slab.SlotRef(c.valueOrHandle), largePrefix)[patchesAt:])&borrowedBit != 0
}

// borrowValue gives a cell without a value that of a record, and reports whether it could.
func (m *indexMemory) borrowValue(c *keyCell, record *diskRecord) bool {
	t := m.memoryRows
	if t == nil || record.patchCost != 0 {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	r, found := t.findValue(record.valueRowRev)
	if !found || len(r.data) != record.valueLen {
		return false
	}
	c.valueOrHandle, c.valueLen = uint64(r.slot), uint32(record.valueLen)
	c.flags &^= cellCold
	return true
}

// moveBorrowed is defragmentValue for a borrowed slot. It leaves that of an open batch where it is.
func (m *indexMemory) moveBorrowed(c *keyCell) {
	t, rev := m.memoryRows, m.valueRow(c)
	t.mu.Lock()
	if r, found := t.findValue(rev); found {
		r = t.valueRow(rev, m.valueArena.Move(r.slot), len(r.data))
		t.set(r)
		c.valueOrHandle = uint64(r.slot)
	}
	t.mu.Unlock()
	m.sweepRows()
}

// sweepRows frees the slots of deleted rows that no reader can reach. It needs Lock.
func (m *indexMemory) sweepRows() {
	t := m.memoryRows
	if t == nil || !t.hasUnread.Load() {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, s := range t.unreadSlots {
		if t.retiredBytes.Add(-s.bytes); !m.pinnedValues.deferFree(s.slot) {
			m.valueArena.Free(s.slot)
		}
	}
	t.unreadSlots = t.unreadSlots[:0]
	t.hasUnread.Store(false)
}

// historyBytesOf returns what the rows of the cell's version take, once it is superseded. In
// memory, a large value counts for the version with which it is freed.
func (m *indexMemory) historyBytesOf(c *keyCell, ownsRow bool) int {
	switch {
	case m.memoryRows == nil || !c.large():
		return m.diskBytes(c)
	case ownsRow:
		return int(c.keyLen) + recordOverhead + slab.Size(largePrefix+int(c.valueLen))
	}
	return int(c.keyLen) + recordOverhead
}

// addRows adds the rows of a store in memory to a measurement. What only a Snapshot keeps does not
// count, since no eviction would free it.
func (s *Store) addRows(m *DataMemory) {
	if s.memoryRows == nil {
		return
	}
	rows := s.memoryRows.heapBytes.Load()
	m.GoHeapBytes += rows
	m.UsedBytes += rows + rows/rowHeadroomDivisor - s.memoryRows.retiredBytes.Load()
	m.HistoryBytes += s.HistoryDiskBytes() - int64(s.droppedKeyCount)*(s.meanKeyBytes()-recordOverhead) + s.unreachableBytes
	m.OffloadableBytes = 0
}
