package mvcc

import (
	"sync/atomic"
	"unsafe"

	"github.com/redoubt-db/redoubt/mvcc/internal/ranked"
	"github.com/redoubt-db/redoubt/mvcc/internal/slab"
)

// A cell is the newest version of one key, stored in a slab: the header below, followed by the
// key's bytes. Its handle (a 32-bit slab reference) is the key's Ref. The handle stays the same
// until the key is removed from the index, since each value has its own slot. A cell with a 16-byte
// key takes 88 bytes.
type cell struct {
	modMain    uint64
	createMain uint64
	version    uint64
	lease      uint64 // a deadline, or a shared lease when cellLease is set
	value      uint64 // the value's bytes if they fit (tinyMax), else a reference: see cellCold and cellLarge; for a collection its handle
	modSub     uint32
	createSub  uint32
	valueLen   uint32
	history    uint32 // newest superseded version; 0 if none is retained
	keyspace   uint32
	access     uint32 // atomic: accessTouched and the caller's clock
	keyLen     uint16
	typ        uint8
	hint       uint8
	flags      uint8
	head       [3]byte // the key begins here and continues after the struct
}

const (
	cellUsed      = 1 << iota // the slot holds a cell; freed slots lack this flag
	cellTombstone             // the key was deleted at mod
	cellLease                 // lease is a shared lease's id, not a deadline
	cellCold                  // the value is on disk only
	cellLongKey               // the key is in a slot of the values' arena: 8 bytes of reference, 4 of length
	cellDropped               // its keyspace was dropped, so its cold value no longer counts as data
)

const (
	cellHead   = unsafe.Offsetof(cell{}.head)
	longKeyMin = 2048 // from this length on a key lives outside its cell
	tinyMax    = 8    // up to this length a value lives in the cell's own field, so counters need no slot

	// inlineMax is the largest value that is stored in its record. A larger one has a v row, and
	// its slot in memory begins with the revision of that row: see largePrefix.
	inlineMax = 256

	// largePrefix is the length of the header before a large value in its slot: the main and sub
	// revision of the v row, and at patchesAt the cost of its patches. The slot of a cold value
	// contains only this header.
	largePrefix = 16
	patchesAt   = 12

	// valueSmallChunks is how many chunks of each size of values use small pages. A cache has
	// values of a hundred sizes, and would otherwise waste half a chunk for each.
	valueSmallChunks = 8

	accessTouched = 1 << 31 // accessed since the clock hand passed
)

// heap is the memory of the index: cells, values, superseded versions.
type heap struct {
	cells       *slab.Arena
	values      *slab.Arena
	historySlab *slab.Arena
	tables      *slab.Arena
	colls       *slab.Arena
	leaves      *slab.Arena
	forest      *ranked.Forest // of the elements of collections

	pinnedValues *pinnedValues
	cold         coldBytes
	longKeyBytes int64 // of the keys that are stored in values

	compacted uint64 // no view is below this revision; raised before anything is freed
	lastFound uint32 // the cell that seek found last; 0 if there is none or it was freed

	// expected holds the cells that seek will probably look for next, in order; 0 stands for a key
	// without a cell. It is a slice of prefetched. Invariant: none of these cells has been freed.
	expected   []uint32
	prefetched [PrefetchMax]uint32
}

func newHeap(o *Options) heap {
	onHeap := o.HeapMemory
	h := heap{
		cells:       slab.New(slab.Options{Narrow: true, Heap: onHeap}),
		values:      slab.New(slab.Options{Heap: onHeap, Background: o.Background, SmallChunks: valueSmallChunks}),
		historySlab: slab.New(slab.Options{Narrow: true, Heap: onHeap}),
		tables:      slab.New(slab.Options{Narrow: true, Heap: onHeap}),
		colls:       slab.New(slab.Options{Narrow: true, Heap: onHeap}),
		leaves:      slab.New(slab.Options{Narrow: true, Heap: onHeap}),
	}
	h.cold.byCollection = map[uint32]int64{}
	h.forest = ranked.New(h.leaves, h.values)
	h.pinnedValues = &pinnedValues{readers: map[slab.Ref][]*PinnedValue{}}
	return h
}

func (h *heap) release() {
	for _, a := range []*slab.Arena{h.cells, h.values, h.historySlab, h.tables, h.colls, h.leaves} {
		a.Release()
	}
}

func (h *heap) cell(ref uint32) *cell { return (*cell)(h.cells.Pointer(slab.Ref(ref))) }

// newCell makes a cell for key. The caller fills in the version.
func (h *heap) newCell(ks Keyspace, key []byte) (uint32, *cell) {
	inside := len(key)
	if inside >= longKeyMin {
		inside = 12
	}
	ref := uint32(h.cells.Alloc(int(cellHead) + max(inside, 3)))
	c := h.cell(ref)
	*c = cell{keyspace: uint32(ks), flags: cellUsed, keyLen: uint16(inside)}
	into := unsafe.Slice((*byte)(unsafe.Add(unsafe.Pointer(c), cellHead)), inside)
	if len(key) < longKeyMin {
		copy(into, key)
		return ref, c
	}
	c.flags |= cellLongKey
	h.longKeyBytes += int64(slab.Size(len(key)))
	slot := h.values.Alloc(len(key))
	copy(h.values.Bytes(slot, len(key)), key)
	putUint64(into, uint64(slot))
	putUint32(into[8:], uint32(len(key)))
	return ref, c
}

// key returns the cell's key, which aliases the slab.
func (h *heap) key(c *cell) []byte {
	inside := unsafe.Slice((*byte)(unsafe.Add(unsafe.Pointer(c), cellHead)), int(c.keyLen))
	if c.flags&cellLongKey == 0 {
		return inside
	}
	return h.values.Bytes(slab.Ref(getUint64(inside)), int(getUint32(inside[8:])))
}

// freeCell frees a cell and its value.
func (h *heap) freeCell(ref uint32) {
	c := h.cell(ref)
	h.freeValue(c)
	if c.flags&cellLongKey != 0 {
		inside := unsafe.Slice((*byte)(unsafe.Add(unsafe.Pointer(c), cellHead)), int(c.keyLen))
		h.longKeyBytes -= int64(slab.Size(len(h.key(c))))
		h.values.Free(slab.Ref(getUint64(inside)))
	}
	c.flags = 0
	if h.lastFound == ref {
		h.lastFound = 0
	}
	h.expected = nil
	h.cells.Free(slab.Ref(ref))
}

func (c *cell) live() bool       { return c.flags&cellTombstone == 0 }
func (c *cell) cold() bool       { return c.flags&cellCold != 0 }
func (c *cell) large() bool      { return c.valueLen > inlineMax }
func (c *cell) mod() Revision    { return Revision{c.modMain, c.modSub} }
func (c *cell) create() Revision { return Revision{c.createMain, c.createSub} }

func (c *cell) attr() (a Attr) {
	c.attrInto(&a)
	return a
}

// attrInto fills in attributes. They must be zero before.
func (c *cell) attrInto(a *Attr) {
	a.Type, a.Hint = Type(c.typ), c.hint
	if c.flags&cellLease != 0 {
		a.Lease = c.lease
	} else {
		a.Deadline = int64(c.lease)
	}
}

func (c *cell) setAttr(a Attr) {
	c.typ, c.hint = uint8(a.Type), a.Hint
	c.flags &^= cellLease
	c.lease = uint64(a.Deadline)
	if a.Lease != 0 {
		c.flags |= cellLease
		c.lease = a.Lease
	}
}

// setValue gives the cell a value of its own. The caller frees the old one, which the new value may
// alias. A large value has its row at rev.
func (h *heap) setValue(c *cell, value []byte, rev Revision) {
	n := len(value)
	var field uint64
	switch {
	case n <= tinyMax:
		var tiny [tinyMax]byte
		copy(tiny[:], value)
		field = nativeUint64(tiny)
	case n <= inlineMax:
		slot := h.values.Alloc(n)
		copy(h.values.Bytes(slot, n), value)
		field = uint64(slot)
	default:
		slot := h.allocValue(n)
		b := h.values.Bytes(slot, largePrefix+n)
		putRevision(b, rev)
		putUint32(b[patchesAt:], 0)
		copySparse(b[largePrefix:], value)
		field = uint64(slot)
	}
	c.value, c.valueLen = field, uint32(n)
	c.flags &^= cellCold
}

// setCold gives the cell a value that is on disk: a small one in the record of the cell's revision,
// a large one in the v row of rev. The caller frees the old value.
func (h *heap) setCold(c *cell, n int, rev Revision) {
	c.value, c.valueLen = 0, uint32(n)
	c.flags |= cellCold
	h.countCold(c, 1)
	if n > inlineMax {
		slot := h.values.Alloc(largePrefix)
		b := h.values.Bytes(slot, largePrefix)
		putRevision(b, rev)
		putUint32(b[patchesAt:], 0)
		c.value = uint64(slot)
	}
}

// value returns the cell's value, which aliases the slab; nil if it is cold.
func (h *heap) value(c *cell) []byte {
	n := int(c.valueLen)
	switch {
	case c.cold():
		return nil
	case n <= tinyMax:
		return unsafe.Slice((*byte)(unsafe.Pointer(&c.value)), n)
	case n <= inlineMax:
		return h.values.Bytes(slab.Ref(c.value), n)
	}
	return h.values.Bytes(slab.Ref(c.value), largePrefix+n)[largePrefix:]
}

// valueRow returns the revision of the row that holds the cell's value.
func (h *heap) valueRow(c *cell) Revision {
	if !c.large() {
		return c.mod()
	}
	return getRevision(h.values.Bytes(slab.Ref(c.value), largePrefix))
}

// freeValue frees the slot of the cell's value, if it has one.
func (h *heap) freeValue(c *cell) {
	h.countCold(c, -1)
	if c.hasSlot() && (!c.large() || !h.pinnedValues.deferFree(slab.Ref(c.value))) {
		h.values.Free(slab.Ref(c.value))
	}
	c.value, c.valueLen = 0, 0
	c.flags &^= cellCold
}

func (c *cell) hasSlot() bool { return c.valueLen > tinyMax && (!c.cold() || c.large()) }

// valueBytes returns the memory that the cell's value takes.
func (c *cell) valueBytes() int {
	switch {
	case !c.hasSlot():
		return 0
	case !c.large():
		return slab.Size(int(c.valueLen))
	case c.cold():
		return slab.Size(largePrefix)
	}
	return slab.Size(largePrefix + int(c.valueLen))
}

func (h *heap) item(ref uint32, c *cell) (it Item) {
	h.fill(&it, ref, c)
	return it
}

// fill sets it to the cell's current version. An Item is large, so it is filled in place rather
// than returned.
func (h *heap) fill(it *Item, ref uint32, c *cell) {
	it.Attr, it.Ref, it.Key = c.attr(), Ref(ref), h.key(c)
	it.Create, it.Mod, it.Version = c.create(), c.mod(), c.version
	it.Len, it.Value, it.Cold, it.row, it.coll = int(c.valueLen), h.value(c), c.cold(), h.valueRow(c), 0
	it.patches = h.patches(c)
	if c.collection() {
		it.coll = c.handle()
		k := h.collection(it.coll)
		it.Version += k.changes
		if mod := k.mod(); mod.Compare(it.Mod) > 0 {
			it.Mod = mod
		}
	}
}

func (c *cell) clock() *atomic.Uint32 { return (*atomic.Uint32)(unsafe.Pointer(&c.access)) }

// Numbers inside slots never leave this process, so they have the byte order of the machine.

func putUint64(b []byte, v uint64) { *(*[8]byte)(b) = *(*[8]byte)(unsafe.Pointer(&v)) }
func putUint32(b []byte, v uint32) { *(*[4]byte)(b) = *(*[4]byte)(unsafe.Pointer(&v)) }

func getUint64(b []byte) (v uint64) {
	*(*[8]byte)(unsafe.Pointer(&v)) = *(*[8]byte)(b)
	return v
}

func getUint32(b []byte) (v uint32) {
	*(*[4]byte)(unsafe.Pointer(&v)) = *(*[4]byte)(b)
	return v
}

func nativeUint64(b [8]byte) uint64 { return *(*uint64)(unsafe.Pointer(&b)) }

func putRevision(b []byte, rev Revision) {
	putUint64(b, rev.Main)
	putUint32(b[8:], rev.Sub)
}

func getRevision(b []byte) Revision { return Revision{getUint64(b), getUint32(b[8:])} }
