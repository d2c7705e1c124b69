package mvcc

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/btree"
)

// A store on a MemoryFS has no Pebble. A live version exists only in the index, so a key takes as
// much memory as on a member with a disk. What else a reader finds in rows there is history here,
// and compaction frees it:
//
//	the records from the compacted revision on    memory_log.go
//	the record of each old version                memory_old_records.go
//	the large values of both                      memory_values.go
//
// A Snapshot derives the older records from the index: see memory_base.go.

const (
	rowTreeDegree = 16

	// History on Go's heap counts for 1/heapHeadroomDivisor more than it takes, which the garbage
	// collector needs.
	heapHeadroomDivisor = 3
)

// MemoryFS is a file system for Options.FS, on which stores keep everything in memory. A store that
// Restore has built there can be opened once.
type MemoryFS struct {
	vfs.FS
	snapshotBytesMax func() int64
	runInBackground  func(work func())
	runBytes         int // restoreRunBytes; tests make it small

	mu            sync.Mutex
	restoredByDir map[string]*restoredRows // those that are not opened yet
}

// NewMemoryFS returns an empty file system. A Snapshot fails once it keeps more than
// snapshotBytesMax of the data that its store has freed. For runInBackground see Options.
func NewMemoryFS(snapshotBytesMax func() int64, runInBackground func(work func())) *MemoryFS {
	return &MemoryFS{
		FS: vfs.NewMem(), snapshotBytesMax: snapshotBytesMax, runInBackground: runInBackground,
		runBytes: restoreRunBytes, restoredByDir: map[string]*restoredRows{},
	}
}

// RemoveAll also frees the stores in a directory. None may be open.
func (fs *MemoryFS) RemoveAll(path string) error {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	for dir, rows := range fs.restoredByDir {
		if dir == path || strings.HasPrefix(dir, path+"/") {
			rows.release()
			delete(fs.restoredByDir, dir)
		}
	}
	return fs.FS.RemoveAll(path)
}

// takeRestored returns the rows that Restore has left in a directory, which may be none.
func (fs *MemoryFS) takeRestored(o *Options) *restoredRows {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	rows := fs.restoredByDir[o.Dir]
	if rows == nil {
		return fs.newRestoredRows(o)
	}
	delete(fs.restoredByDir, o.Dir)
	return rows
}

// IsInMemory reports whether the store is on a MemoryFS.
func (s *Store) IsInMemory() bool { return s.inMemory != nil }

// memoryStore is what a store on a MemoryFS has in place of Pebble.
type memoryStore struct {
	log              recordLog
	values           valueHistory
	snapshotBytesMax func() int64

	// compactedRev is that of the last committed batch. Nothing newer is freed, since a Snapshot
	// that is taken during the open batch still needs it.
	compactedRev      atomic.Uint64
	snapshots         atomic.Pointer[[]*memorySnapshot] // those that have not ended, oldest first; replaced while mu is held
	openSnapshotCount atomic.Int32                      // also of revoked ones, whose writer may still have a part

	mu    sync.Mutex // makes a commit atomic for a new Snapshot; locked after the store's lock
	rows  unversionedRows
	state storeStateRow

	// Only the applier uses these.
	leaseChanges []leaseChange // of the open batch
	batchBytes   int
	recordBuf    []byte
}

type leaseChange struct {
	unversionedRow
	isDeletion bool
}

// openInMemory is Open on a MemoryFS.
func (fs *MemoryFS) openInMemory(o Options) (*Store, error) {
	restored := fs.takeRestored(&o)
	defer restored.recordArena.Release()
	o.StartupLoadBytesMax = 0
	s := newUnopenedStore(o)
	s.logFiles = newLogFiles(&s.o)
	err := fs.MkdirAll(o.Dir, 0o700)
	if err == nil {
		err = s.rebuildInMemory(restored, fs.snapshotBytesMax)
	}
	if err == nil {
		return s, nil
	}
	if s.keyIndex != nil {
		s.release()
	}
	restored.release()
	return nil, fmt.Errorf("open %s: %w", o.Dir, err)
}

// rebuildInMemory is Store.rebuild for the rows of a snapshot.
func (s *Store) rebuildInMemory(restored *restoredRows, snapshotBytesMax func() int64) error {
	rows := restored.unversioned
	setMeta := func(name string, value []byte) { rows.set(unversionedRow{"m" + name, value}) }
	if restored.rowCount == 0 {
		setMeta(metaFormat, []byte{diskFormat})
	}
	if rows.get("m"+metaState) == nil && (restored.rowCount == 0 || s.o.ReseedIfUnused) {
		setMeta(metaSeed, binary.BigEndian.AppendUint64(nil, s.o.KeyHashSeed))
	}
	rows.each("m", "n", func(row unversionedRow) bool {
		s.metaRows[row.key[1:]] = row.value
		return true
	})
	st, err := s.decodeMeta()
	if err != nil {
		return err
	}
	if s.formatVersion < diskFormat { // its snapshots will have chunks
		setMeta(metaFormat, []byte{diskFormat})
	}

	s.newIndexAt(&st)
	m := &memoryStore{snapshotBytesMax: snapshotBytesMax, rows: rows, state: st}
	m.compactedRev.Store(st.compactedRev)
	m.snapshots.Store(new([]*memorySnapshot))
	s.inMemory = m
	s.valueArena = restored.valueArena
	s.elementTrees = newElementTrees(&s.indexMemory, s.keyHasher)
	m.values = valueHistory{arena: s.valueArena, pins: s.pinnedValues}

	records := restored.mergeRecords()
	if s.hasUnfinishedRows(st.revision) {
		records.lastMainRev = st.revision
	}
	if err := s.replayBlocks(st.revision, records.fill); err != nil {
		return err
	}
	if err := restored.attachValues(s); err != nil {
		return err
	}
	m.log.publish()
	s.finishIndex(&st)
	return nil
}

// addRecord adds a record to the open batch.
func (m *memoryStore) addRecord(rev Revision, record []byte) {
	m.batchBytes += len(record)
	m.log.append(rev, record)
}

// commit makes the open batch visible to readers and snapshots.
func (m *memoryStore) commit(metaRows []metaRow, st storeStateRow) {
	m.log.publish()
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, change := range m.leaseChanges {
		if change.isDeletion {
			m.rows.delete(change.key)
		} else {
			m.rows.set(change.unversionedRow)
		}
	}
	for _, row := range metaRows {
		switch {
		case row.endName != "":
			m.rows.deleteRange("m"+row.name, "m"+row.endName)
		case row.isDeletion:
			m.rows.delete("m" + row.name)
		case row.uncached: // its owner may change it after the commit
			m.rows.set(unversionedRow{"m" + row.name, bytes.Clone(row.value)})
		default:
			m.rows.set(unversionedRow{"m" + row.name, row.value})
		}
	}
	m.rows.set(unversionedRow{"m" + metaState, st.append(nil)})
	m.state = st
	m.compactedRev.Store(st.compactedRev)
	m.leaseChanges = nil
	m.batchBytes = 0
}

// committedRows returns the l and m rows. Later commits do not change them.
func (m *memoryStore) committedRows() unversionedRows {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.rows.clone()
}

// freeableRev returns the revision up to which compaction may free history now.
func (m *indexMemory) freeableRev() uint64 {
	if m.inMemory != nil {
		return m.inMemory.compactedRev.Load()
	}
	return m.compactedRev
}

// heapBytes returns what the store has on Go's heap in addition to the index.
func (m *memoryStore) heapBytes() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.rows.bytes + m.historyHeapBytes()
}

func (m *memoryStore) historyHeapBytes() int64 { return m.log.bytes.Load() + m.values.heapBytes.Load() }

// adjustForMemory adds to a measurement the history that is outside the index. What only a
// Snapshot keeps does not count, since no eviction would free it.
func (s *Store) adjustForMemory(d *DataMemory) {
	heap := s.inMemory.historyHeapBytes()
	counted := heap + heap/heapHeadroomDivisor
	d.GoHeapBytes += heap
	d.UsedBytes += counted
	d.HistoryBytes += counted + s.inMemory.values.historySlotBytes.Load()
	d.OffloadableBytes = 0
	if s.inMemory.openSnapshotCount.Load() > 0 || s.awaitsSweep() {
		d.UsedBytes -= s.readersBytes()
	}
}

// readersBytes estimates the values and elements that neither a key nor history has. Clones share
// leaves with the store's trees, so only this difference shows what they keep. It needs RLock.
func (s *Store) readersBytes() int64 {
	live := s.live.stringBytes + s.live.collectionBytes + s.longKeyBytes
	history := s.historyValueBytes() + s.inMemory.values.historySlotBytes.Load()
	return max(0, s.valuesAndElements()-live-history)
}

// awaitsSweep reports whether readers have released memory that is not freed yet. It needs RLock.
func (s *Store) awaitsSweep() bool {
	return s.releasedTrees.hasPending.Load() || s.elementTrees.HasGarbage() || s.pinnedValues.needsSweep.Load()
}

// FreeOwnGarbage is Tx.CompactStepByCost for a store in memory, without an entry. Such a store may
// need more steps than the leader: none of them frees what their own batch has compacted, and some
// go to snapshots. It needs Lock, and no transaction may be open.
func (s *Store) FreeOwnGarbage(max int) (done int) {
	s.sweep()
	s.compactsByCost = true
	done = s.batch.compactStep(max)
	s.compactsByCost = false
	return done
}

// unversionedRow is an l or m row. Its value is never changed.
type unversionedRow struct {
	key   string
	value []byte
}

func (r unversionedRow) heapBytes() int64 {
	return int64(2*unsafe.Sizeof(r)) + int64(len(r.key)+len(r.value)) // nodes may be half full
}

// unversionedRows has leases and metadata in the order of their keys.
type unversionedRows struct {
	tree  opaqueTree // of unversionedRow
	bytes int64
}

func newUnversionedRows() unversionedRows {
	return unversionedRows{tree: btree.NewG(rowTreeDegree, func(a, b unversionedRow) bool { return a.key < b.key })}
}

// clone takes constant time. It counts as a write.
func (t *unversionedRows) clone() unversionedRows {
	return unversionedRows{treeOf[unversionedRow](t.tree).Clone(), t.bytes}
}

// get returns nil only if there is no such row.
func (t *unversionedRows) get(key string) []byte {
	row, found := treeOf[unversionedRow](t.tree).Get(unversionedRow{key: key})
	if found && row.value == nil {
		return []byte{}
	}
	return slices.Clip(row.value)
}

func (t *unversionedRows) set(row unversionedRow) {
	t.bytes += row.heapBytes()
	if old, found := treeOf[unversionedRow](t.tree).ReplaceOrInsert(row); found {
		t.bytes -= old.heapBytes()
	}
}

func (t *unversionedRows) delete(key string) {
	if old, found := treeOf[unversionedRow](t.tree).Delete(unversionedRow{key: key}); found {
		t.bytes -= old.heapBytes()
	}
}

func (t *unversionedRows) deleteRange(from, to string) {
	var keys []string
	t.each(from, to, func(row unversionedRow) bool {
		keys = append(keys, row.key)
		return true
	})
	for _, key := range keys {
		t.delete(key)
	}
}

// each calls fn with the rows in [from, to), until it returns false.
func (t *unversionedRows) each(from, to string, fn func(unversionedRow) bool) {
	treeOf[unversionedRow](t.tree).AscendRange(unversionedRow{key: from}, unversionedRow{key: to}, fn)
}

// eachRow is each with the signature of eachPebbleRow.
func (t *unversionedRows) eachRow(from, to string, fn func(key, value []byte) error) (err error) {
	t.each(from, to, func(row unversionedRow) bool {
		err = fn([]byte(row.key), row.value)
		return err == nil
	})
	return err
}
