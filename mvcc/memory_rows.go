package mvcc

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/cockroachdb/pebble/v2"

	"github.com/redoubt-db/redoubt/mvcc/internal/slab"
)

// A store on a MemoryFS has the same rows as any other, in a B-tree. So snapshots, backups, old
// versions and the change feed need no code of their own. A reader gets a copy-on-write clone of
// the tree: see memory_view.go. A long string exists once, since its row is its slot in the slab:
// see memory_values.go.
//
// Pebble on a file system in memory would need less code. But its garbage and its compactions take
// several times the memory of the rows, at times that eviction cannot foresee.

const (
	rowTreeDegree = 16

	// rowTreeBytes is what a row takes in the tree. Rows come in order, so nodes are half full.
	rowTreeBytes = 2 * int64(unsafe.Sizeof(memoryRow{}))

	keyLenBits = 24

	mostlyValuesFactor = 6 // see isMostlyValues
)

// memoryRow is one row. Most keys have rowKeyLen bytes, and compare as two numbers.
type memoryRow struct {
	high, low uint64       // the first rowKeyLen bytes of the key, padded with zeros, and its length
	data      string       // the key if it is longer than that, and then the value
	slot      slab.SlotRef // that holds data; 0 if it is on Go's heap
}

// rowWithKey returns a row that aliases key, and has no value.
func rowWithKey(key []byte) memoryRow {
	var head [16]byte
	copy(head[:rowKeyLen], key)
	r := memoryRow{high: binary.BigEndian.Uint64(head[:]), low: binary.BigEndian.Uint64(head[8:]) | uint64(len(key))}
	if len(key) > rowKeyLen {
		r.data = aliasString(key)
	}
	return r
}

// rowAt is rowWithKey for the key of a kind and a revision.
func rowAt(kind byte, rev Revision) memoryRow {
	return memoryRow{high: uint64(kind)<<56 | rev.Main>>8, low: rev.Main<<56 | uint64(rev.Sub)<<keyLenBits | rowKeyLen}
}

func aliasString(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

func (r *memoryRow) keyLen() int { return int(r.low & (1<<keyLenBits - 1)) }

// longKey returns "" for a key of up to rowKeyLen bytes.
func (r *memoryRow) longKey() string {
	if r.keyLen() <= rowKeyLen {
		return ""
	}
	return r.data[:r.keyLen()]
}

func (r *memoryRow) appendKey(dst []byte) []byte {
	if key := r.longKey(); key != "" {
		return append(dst, key...)
	}
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, r.high), r.low)[:len(dst)+r.keyLen()]
}

// value must not be changed.
func (r *memoryRow) value() []byte {
	value := r.data[len(r.longKey()):]
	return unsafe.Slice(unsafe.StringData(value), len(value))
}

// mainRev returns the main revision in the row's key, or 0 for a lease or metadata.
func (r *memoryRow) mainRev() uint64 {
	if kind := byte(r.high >> 56); kind == 'l' || kind == 'm' {
		return 0
	}
	return r.high<<8 | r.low>>56
}

func (r *memoryRow) heapBytes() int64 {
	if r.slot != 0 {
		return rowTreeBytes
	}
	return rowTreeBytes + int64(len(r.data))
}

func rowLess(a, b memoryRow) bool {
	if a.high != b.high {
		return a.high < b.high
	}
	if a.low>>keyLenBits != b.low>>keyLenBits || min(a.keyLen(), b.keyLen()) <= rowKeyLen {
		return a.low < b.low
	}
	return a.longKey() < b.longKey()
}

// memoryRows has the rows of one store. Any goroutine may read them.
type memoryRows struct {
	valueArena     *slab.Arena  // of the store's index; guarded by the store's lock
	pinnedBytesMax func() int64 // see NewMemoryFS

	heapBytes    atomic.Int64 // of the rows in tree
	slotBytes    atomic.Int64 // of their slots
	retiredBytes atomic.Int64 // of the slots that neither a row nor a key has any more
	hasUnread    atomic.Bool  // unreadSlots is not empty

	mu          sync.Mutex    // guards the fields below and the views; locked after the store's lock
	tree        opaqueTree    // of memoryRow
	newestRev   uint64        // no row has had a higher main revision
	stagedRows  []memoryRow   // the v rows of the open batch
	views       []*memoryView // open ones, oldest first
	viewCount   uint64
	unreadSlots []retiredSlot // no reader can reach them
}

// retiredSlot is the slot of a deleted row.
type retiredSlot struct {
	slot      slab.SlotRef
	bytes     int64
	mainRev   uint64
	viewCount uint64 // memoryRows.viewCount at the deletion
}

// isMostlyValues reports whether the records are so small a part of the data that dead ones cost
// little memory.
func (t *memoryRows) isMostlyValues() bool {
	return t.slotBytes.Load() > mostlyValuesFactor*t.heapBytes.Load()
}

// chunkRow returns the value of a chunk's row, or nil if there is none.
func (t *memoryRows) chunkRow(first Revision) []byte {
	t.mu.Lock()
	defer t.mu.Unlock()
	r, _ := treeOf[memoryRow](t.tree).Get(rowAt('c', first))
	return r.value()
}

// commit applies the staged rows and a batch, atomically for readers.
func (t *memoryRows) commit(b rowBatch) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, r := range t.stagedRows {
		t.set(r)
	}
	t.stagedRows = t.stagedRows[:0]
	for ops := b.Reader(); ; {
		kind, key, value, ok, err := ops.Next()
		if !ok {
			t.revokeCostlyViews()
			return err
		}
		switch r := rowWithKey(key); kind {
		case pebble.InternalKeyKindSet:
			r.data = aliasString(bytes.Join([][]byte{key[:len(r.data)], value}, nil))
			t.set(r)
		case pebble.InternalKeyKindDelete, pebble.InternalKeyKindSingleDelete:
			t.remove(r)
		case pebble.InternalKeyKindRangeDelete:
			t.removeRange(r, rowWithKey(value))
		default:
			return fmt.Errorf("mvcc: a batch has an operation of kind %v", kind)
		}
	}
}

func (t *memoryRows) set(r memoryRow) {
	t.heapBytes.Add(r.heapBytes())
	if r.slot != 0 {
		t.slotBytes.Add(int64(len(r.data)))
	}
	t.newestRev = max(t.newestRev, r.mainRev())
	if old, found := treeOf[memoryRow](t.tree).ReplaceOrInsert(r); found {
		t.retire(&old)
	}
}

func (t *memoryRows) remove(key memoryRow) {
	if old, found := treeOf[memoryRow](t.tree).Delete(key); found {
		t.retire(&old)
	}
}

func (t *memoryRows) removeRange(from, to memoryRow) {
	var rows []memoryRow
	treeOf[memoryRow](t.tree).AscendRange(from, to, func(r memoryRow) bool {
		rows = append(rows, r)
		return true
	})
	for _, r := range rows {
		t.remove(r)
	}
}

// retire accounts for a row that has left the tree.
func (t *memoryRows) retire(r *memoryRow) {
	t.heapBytes.Add(-r.heapBytes())
	if r.slot != 0 {
		t.slotBytes.Add(-int64(len(r.data)))
		t.retiredBytes.Add(int64(len(r.data)))
		t.pin(retiredSlot{r.slot, int64(len(r.data)), r.mainRev(), t.viewCount})
		return
	}
	if v := t.oldestViewOf(r.mainRev(), t.viewCount); v != nil && r.mainRev() != 0 {
		v.pinnedBytes += r.heapBytes()
	}
}

// pin gives a slot to the oldest view that may read it, or else to the next sweep.
func (t *memoryRows) pin(s retiredSlot) {
	if v := t.oldestViewOf(s.mainRev, s.viewCount); v != nil {
		v.pinnedSlots = append(v.pinnedSlots, s)
		v.pinnedBytes += s.bytes
		return
	}
	t.unreadSlots = append(t.unreadSlots, s)
	t.hasUnread.Store(true)
}

// oldestViewOf returns the oldest view that may have a row of a revision, among the first
// viewCount ones, or nil.
func (t *memoryRows) oldestViewOf(mainRev, viewCount uint64) *memoryView {
	for _, v := range t.views {
		if v.number <= viewCount && v.newestRev >= mainRev {
			return v
		}
	}
	return nil
}

// revokeCostlyViews ends the views that keep too many deleted rows, unless they are being read.
func (t *memoryRows) revokeCostlyViews() {
	for i := 0; i < len(t.views); {
		if v := t.views[i]; v.readers == 0 && v.pinnedBytes > 0 && v.pinnedBytes > t.pinnedBytesMax() {
			t.dropView(v)
		} else {
			i++
		}
	}
}

func (t *memoryRows) dropView(v *memoryView) {
	t.views = slices.DeleteFunc(t.views, func(other *memoryView) bool { return other == v })
	for _, s := range v.pinnedSlots {
		t.pin(s)
	}
	v.tree, v.pinnedSlots = nil, nil
}
