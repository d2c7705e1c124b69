// Package slab allocates memory outside of Go's heap. The garbage collector neither scans nor
// counts it, so millions of small records cost it nothing and need no headroom.
//
// Memory is used in chunks of 1 MiB. A chunk serves one size class and has its own free list. When
// its last slot is freed, the chunk's memory is returned to the system. One empty chunk per class
// is kept, up to a few MiB in total, so that a slot count that oscillates around a chunk boundary
// does not release and acquire memory each time; see unpairedChunks. A slot that is larger than the
// largest class has its own mapping; see spareMappings.
//
// Chunks are allocated from regions that request huge pages. Otherwise random lookups in gigabytes
// of data spend half their time on the page tables. But the first chunk of a class uses small
// pages, so that a class with one or two slots takes only a few KiB: a growing record passes
// through fifty classes.
//
// A slab does not track the users of its slots. A slot that is freed too early soon belongs to
// something else. Nothing here is safe for concurrent use, but any number of goroutines may read
// slots (Bytes, Pointer) while nobody allocates or frees. A slot that stays in use may be read at
// any time through Shared.
package slab

import (
	"fmt"
	"math/bits"
	"slices"
	"sync/atomic"
	"unsafe"

	"github.com/redoubt-db/redoubt/internal/invariants"
)

const (
	granule   = 8                    // bytes; every slot starts on one, so a SlotRef counts granules
	chunkBits = 17                   // a chunk is 1<<17 granules
	chunkSize = granule << chunkBits // 1 MiB
	fineMax   = 512                  // classes up to here are multiples of a granule
	steps     = 8                    // above, classes to each doubling: at most an eighth is wasted
	classMax  = 64 << 10             // the largest class; above, a chunk of its own
	classes   = fineMax/granule + steps*7

	// temporaryChunk is the size of the first chunks of each class in a temporary arena, or one
	// slot if that is larger. The size doubles after every temporaryDouble chunks of a class, up to
	// chunkSize, so that a large arena does not run out of chunk ids.
	temporaryChunk  = 4 << 10
	temporaryDouble = 16

	// idleMax bounds the memory of the empty chunks that are kept. Without it, collections with
	// leaves of all sizes would leave a hundred MiB behind. It counts bytes and not chunks, since a
	// single record that grows leaves a chunk of one slot in each class.
	idleMax = 4 << 20

	large = 0xFFFF // the class of a chunk with one large slot

	regionSmall = 16 << 20 // bytes of a region in small pages
	regionHuge  = 64 << 20 // and of one in huge pages

	narrowChunks = 1 << (32 - chunkBits) // the chunks that 32-bit references reach: 32 GiB
)

// SlotRef names a slot; 0 names none. In a narrow arena it fits 32 bits.
type SlotRef uint64

// Options of an arena.
type Options struct {
	Uses32BitRefs bool // every SlotRef fits 32 bits, and the arena holds at most 32 GiB
	UseGoHeap     bool // take chunks from Go's heap, as systems without mmap do: for tests and the race detector
	Temporary     bool // UseGoHeap, in small chunks: for an arena that has one reader and is then left to the collector

	// SmallPageChunks is how many chunks of each class use small pages, if that is more than one. A
	// chunk in huge pages takes all its memory at once, which adds up in an arena with many
	// classes.
	SmallPageChunks uint32

	// RunInBackground starts work that need not be waited for. Free uses it to unmap a very large
	// slot, which takes a millisecond for every few megabytes. If it is nil, Free does that itself.
	RunInBackground func(work func())
}

// Stats are bytes of an arena.
type Stats struct {
	UsedBytes   int64 // in slots handed out
	MappedBytes int64 // taken from the system, as far as ever touched
	UsedSlots   int64 // slots handed out: a count, not bytes
}

type chunk struct {
	baseAddress   unsafe.Pointer // nil when the chunk's number is free
	goHeapBacking []byte         // keeps heap memory alive; nil when mapped
	slotBytes     int            // bytes of a slot; of the whole when large
	capacityBytes int            // bytes of all slots; for a large slot, the size to which it may grow, or 0
	sizeClass     uint16
	usesHugePages bool   // its memory is in huge pages
	evacuating    bool   // it is in no list, and is freed with its last slot: see evacuate.go
	usedSlots     uint32 // slots handed out. Invariant: usedSlots <= touchedSlots
	touchedSlots  uint32 // slots ever handed out; those above were never touched
	freeListHead  uint32 // first free slot below touchedSlots, as granule offset + 1; 0 is none
	prevChunkID   uint32 // neighbours in the class' list of chunks with free slots
	nextChunkID   uint32

	freedSlots []uint64 // with invariants: one bit for each slot, set while it is in the free list
}

// Arena is a set of chunks.
type Arena struct {
	o                   Options
	chunks              []chunk                 // number 0 is never used
	publishedChunks     atomic.Pointer[[]chunk] // chunks in its whole capacity, for Shared, which may run while chunks grows
	freeChunkIDs        []uint32                // ids of freed chunks
	nonFullChunkByClass [classes]uint32
	emptyChunkByClass   [classes]uint32 // the one empty chunk that is kept; it is also in the nonFullChunkByClass list
	emptyChunkBytes     int64           // bytes of the empty chunks that are kept; at most idleMax
	lastReleasedClass   int             // the class whose empty chunk was given up last

	chunkCountByClass [classes]uint32 // number of chunks of each class
	smallPagePool     fixedSizePool   // of chunks in small pages
	hugePagePool      fixedSizePool   // of pairs of chunks in huge ones
	unpaired          unpairedChunks
	spares            spareMappings
	stats             Stats

	growableSlotCount  int      // large slots that can grow
	evacuatingChunkIDs []uint32 // the chunks that BeginEvacuation chose
	evacuatedBytes     int64    // of those that have been freed since
}

// New returns an empty arena; it takes nothing from the system before the first Alloc.
func New(o Options) *Arena {
	a := &Arena{o: o}
	a.setChunks(make([]chunk, 1, 4))
	return a
}

func (a *Arena) setChunks(chunks []chunk) {
	all := chunks[:cap(chunks)]
	a.chunks = chunks
	a.publishedChunks.Store(&all)
}

// Alloc returns a slot of at least n bytes, n > 0. Those bytes are undefined. If Zeroed(n), the
// rest of the slot is zero.
func (a *Arena) Alloc(n int) SlotRef {
	if n > classMax {
		return a.allocLarge(n, a.spares.take(n))
	}
	c := classOf(n)
	id := a.nonFullChunkByClass[c]
	if id == 0 {
		id = a.newChunk(c)
	}
	k := &a.chunks[id]
	if k.usedSlots == 0 && a.emptyChunkByClass[c] == id {
		a.emptyChunkByClass[c] = 0
		a.emptyChunkBytes -= k.mapped()
	}
	k.usedSlots++
	a.stats.UsedBytes += int64(k.slotBytes)
	a.stats.UsedSlots++
	if k.freeListHead != 0 {
		at := k.freeListHead - 1
		if invariants.Enabled {
			k.markFreed(at, false)
		}
		k.freeListHead = *(*uint32)(unsafe.Add(k.baseAddress, uintptr(at)*granule))
		if k.freeListHead == 0 && k.full() {
			a.unlink(id)
		}
		return SlotRef(id)<<chunkBits | SlotRef(at)
	}
	at := k.touchedSlots * uint32(k.slotBytes/granule)
	k.touchedSlots++
	a.stats.MappedBytes += int64(k.slotBytes)
	if k.full() {
		a.unlink(id)
	}
	return SlotRef(id)<<chunkBits | SlotRef(at)
}

// AllocZeroed is Alloc for a slot that may be filled only in part. If Zeroed(n), the slot is zero,
// and its pages take no memory until they are written to.
func (a *Arena) AllocZeroed(n int) SlotRef {
	if n > classMax {
		return a.allocLarge(n, nil)
	}
	return a.Alloc(n)
}

// markFreed records that the slot at a granule enters or leaves the free list. It panics if a slot
// is freed twice, or if a write to a free slot has damaged the list.
func (c *chunk) markFreed(at uint32, freed bool) {
	if c.freedSlots == nil {
		c.freedSlots = make([]uint64, c.capacityBytes/c.slotBytes/64+1)
	}
	offset := int(at) * granule
	slot := offset / c.slotBytes
	bit := uint64(1) << (slot % 64)
	if offset%c.slotBytes != 0 || slot >= int(c.touchedSlots) || (c.freedSlots[slot/64]&bit != 0) == freed {
		panic(fmt.Sprintf("slab: offset %d among %d slots of %d bytes cannot become free=%v", offset, c.touchedSlots, c.slotBytes, freed))
	}
	c.freedSlots[slot/64] ^= bit
}

func (c *chunk) full() bool {
	return c.freeListHead == 0 && int(c.touchedSlots+1)*c.slotBytes > c.capacityBytes
}

// mapped returns how much of a chunk was ever touched, in bytes.
func (c *chunk) mapped() int64 { return int64(c.touchedSlots) * int64(c.slotBytes) }

// Free gives a slot back. Its first bytes are overwritten.
func (a *Arena) Free(r SlotRef) {
	id := uint32(r >> chunkBits)
	k := &a.chunks[id]
	if k.baseAddress == nil || k.usedSlots == 0 {
		panic(fmt.Sprintf("slab: free of slot %#x, which is not in use", uint64(r)))
	}
	a.stats.UsedBytes -= int64(k.slotBytes)
	a.stats.UsedSlots--
	if k.sizeClass == large {
		a.stats.MappedBytes -= int64(k.slotBytes)
		a.drop(id)
		return
	}
	wasFull := k.full()
	at := uint32(r & (1<<chunkBits - 1))
	if invariants.Enabled {
		k.markFreed(at, true)
	}
	*(*uint32)(unsafe.Add(k.baseAddress, uintptr(at)*granule)) = k.freeListHead
	k.freeListHead = at + 1
	k.usedSlots--
	if k.evacuating {
		if k.usedSlots == 0 {
			a.stats.MappedBytes -= k.mapped()
			a.evacuatedBytes += k.mapped()
			if k.usesHugePages && k.goHeapBacking == nil && len(a.unpaired.chunks)*chunkSize >= idleMax {
				vacate(unsafe.Slice((*byte)(k.baseAddress), chunkSize)) // the arena is shrinking, so it will not be reused soon
			}
			a.drop(id)
		}
		return
	}
	if wasFull {
		a.link(id)
	}
	if k.usedSlots > 0 {
		return
	}
	if a.emptyChunkByClass[k.sizeClass] != 0 {
		a.releaseChunk(id)
		return
	}
	a.emptyChunkByClass[k.sizeClass] = id
	for a.emptyChunkBytes += k.mapped(); a.emptyChunkBytes > idleMax; {
		a.lastReleasedClass = (a.lastReleasedClass + 1) % classes
		if a.emptyChunkByClass[a.lastReleasedClass] != 0 {
			a.emptyChunkBytes -= a.chunks[a.emptyChunkByClass[a.lastReleasedClass]].mapped()
			a.releaseChunk(a.emptyChunkByClass[a.lastReleasedClass])
			a.emptyChunkByClass[a.lastReleasedClass] = 0
		}
	}
}

// releaseChunk releases a chunk without slots in use.
func (a *Arena) releaseChunk(id uint32) {
	a.unlink(id)
	a.stats.MappedBytes -= a.chunks[id].mapped()
	a.drop(id)
}

// Pointer returns the address of a slot. It is valid until the slot is freed.
func (a *Arena) Pointer(r SlotRef) unsafe.Pointer {
	return unsafe.Add(a.chunks[r>>chunkBits].baseAddress, uintptr(r&(1<<chunkBits-1))*granule)
}

// Shared is Pointer for a goroutine that may run concurrently with Alloc and Free of other slots.
// It takes one more load.
func (a *Arena) Shared(r SlotRef) unsafe.Pointer {
	return unsafe.Add((*a.publishedChunks.Load())[r>>chunkBits].baseAddress, uintptr(r&(1<<chunkBits-1))*granule)
}

// Bytes returns the first n bytes of a slot, which must be that large.
func (a *Arena) Bytes(r SlotRef, n int) []byte {
	return unsafe.Slice((*byte)(a.Pointer(r)), n)
}

// Capacity returns the size of a slot in bytes.
func (a *Arena) Capacity(r SlotRef) int { return a.chunks[r>>chunkBits].slotBytes }

// Zeroed reports whether a slot of n bytes is all zeros when AllocZeroed returns it.
func Zeroed(n int) bool { return n > classMax }

// Size returns the bytes that a slot for n bytes takes.
func Size(n int) int {
	if n > classMax {
		return (n + pageSize - 1) &^ (pageSize - 1)
	}
	return sizeOf(classOf(n))
}

// Valid reports whether r is the start of a slot, in use or free, in readable memory. A reference
// that outlived its slot can then be read without harm, though the bytes mean nothing.
func (a *Arena) Valid(r SlotRef) bool {
	id := r >> chunkBits
	if id == 0 || uint64(id) >= uint64(len(a.chunks)) {
		return false
	}
	k := &a.chunks[id]
	at := uint32(r&(1<<chunkBits-1)) * granule // many processors divide 32 bits three times as fast as 64
	if k.baseAddress == nil {
		return false
	}
	if k.sizeClass == large {
		return at == 0
	}
	return at%uint32(k.slotBytes) == 0 && at/uint32(k.slotBytes) < k.touchedSlots
}

// Next returns the first slot after r in the order of references, whether in use or free. From 0 it
// returns the first slot, and at the end it returns 0. The caller recognises free slots by their
// content: Free preserves all but the first four bytes.
func (a *Arena) Next(r SlotRef) SlotRef {
	id, slot := uint32(r>>chunkBits), 0
	if id != 0 && int(id) < len(a.chunks) && a.chunks[id].baseAddress != nil && a.chunks[id].sizeClass != large {
		slot = int(r&(1<<chunkBits-1))*granule/a.chunks[id].slotBytes + 1
	} else {
		id++
	}
	for ; int(id) < len(a.chunks); id, slot = id+1, 0 {
		if k := &a.chunks[id]; k.baseAddress != nil && slot < int(k.touchedSlots) {
			return SlotRef(id)<<chunkBits | SlotRef(slot*k.slotBytes/granule)
		}
	}
	return 0
}

// Stats reports the memory of the arena.
func (a *Arena) Stats() Stats { return a.stats }

// Release gives every chunk back. All slots are gone then.
func (a *Arena) Release() {
	for id := range a.chunks {
		if k := &a.chunks[id]; k.sizeClass == large && k.goHeapBacking == nil {
			unmapLarge(k.mapping(), k.slotBytes)
		}
	}
	for _, region := range slices.Concat(a.smallPagePool.mappedRegions, a.hugePagePool.mappedRegions, a.spares.mappings) {
		unmapMemory(region)
	}
	*a = Arena{o: a.o}
	a.setChunks(make([]chunk, 1, 4))
}

// allocLarge makes a slot of a spare mapping, or of a new one if that is nil.
func (a *Arena) allocLarge(n int, spare []byte) SlotRef {
	size := Size(n)
	id := a.allocChunkID()
	k := &a.chunks[id]
	k.slotBytes = size
	k.sizeClass = large
	k.usedSlots = 1
	k.touchedSlots = 1
	if k.baseAddress = unsafe.Pointer(unsafe.SliceData(spare)); spare == nil {
		a.mapChunk(k, size)
	}
	a.stats.UsedBytes += int64(size)
	a.stats.MappedBytes += int64(size)
	a.stats.UsedSlots++
	return SlotRef(id) << chunkBits
}

func (a *Arena) newChunk(class int) uint32 {
	id := a.allocChunkID()
	k := &a.chunks[id]
	k.slotBytes = sizeOf(class)
	k.sizeClass = uint16(class)
	k.capacityBytes = chunkSize
	k.usesHugePages = a.usesHugePages(class)
	a.chunkCountByClass[class]++
	if a.o.Temporary {
		doubled := min((a.chunkCountByClass[class]-1)/temporaryDouble, chunkBits)
		k.capacityBytes = max(min(temporaryChunk<<doubled, chunkSize), k.slotBytes)
	}
	a.mapChunk(k, k.capacityBytes)
	a.link(id)
	return id
}

// usesHugePages reports whether the next chunk of a class would be in huge pages.
func (a *Arena) usesHugePages(class int) bool {
	return a.chunkCountByClass[class] >= max(1, a.o.SmallPageChunks)
}

func (a *Arena) allocChunkID() uint32 {
	if n := len(a.freeChunkIDs); n > 0 {
		id := a.freeChunkIDs[n-1]
		a.freeChunkIDs = a.freeChunkIDs[:n-1]
		return id
	}
	if a.o.Uses32BitRefs && len(a.chunks) == narrowChunks {
		panic(fmt.Sprintf("slab: %d chunks of %d bytes are in use, and 32 bits name no more", narrowChunks-1, chunkSize))
	}
	a.setChunks(append(a.chunks, chunk{}))
	return uint32(len(a.chunks) - 1)
}

func (a *Arena) drop(id uint32) {
	k := &a.chunks[id]
	a.unmapChunk(k)
	if k.sizeClass != large {
		a.chunkCountByClass[k.sizeClass]--
	} else if k.capacityBytes > 0 {
		a.growableSlotCount--
	}
	a.chunks[id] = chunk{}
	a.freeChunkIDs = append(a.freeChunkIDs, id)
}

func (a *Arena) mapChunk(k *chunk, size int) {
	if !a.o.UseGoHeap && !a.o.Temporary {
		if k.sizeClass != large {
			k.baseAddress = a.allocChunk(k.usesHugePages)
		} else if mem, err := mapMemory(size, false); err == nil {
			k.baseAddress = unsafe.Pointer(unsafe.SliceData(mem))
		}
		if k.baseAddress != nil {
			return
		}
	}
	words := make([]uint64, (size+7)/8) // aligned as records need it
	k.baseAddress = unsafe.Pointer(unsafe.SliceData(words))
	k.goHeapBacking = unsafe.Slice((*byte)(k.baseAddress), size)
}

func (a *Arena) unmapChunk(k *chunk) {
	switch {
	case k.goHeapBacking != nil:
	case k.sizeClass != large:
		a.putBack(k.baseAddress, k.usesHugePages)
	case k.capacityBytes == 0 && a.spares.keep(k.mapping(), a.spareBytesLimit()):
	case k.slotBytes > unmapPiece && a.o.RunInBackground != nil:
		mapping, size := k.mapping(), k.slotBytes
		a.o.RunInBackground(func() { unmapLarge(mapping, size) })
	default:
		unmapLarge(k.mapping(), k.slotBytes)
	}
}

// unmapPiece is how many bytes are given back to the system in one call. During the call, other
// threads of the process cannot map memory.
const unmapPiece = 4 << 20

// unmapLarge unmaps the addresses of a large slot, of which size bytes are in use.
func unmapLarge(mapping []byte, size int) {
	for at := 0; at+unmapPiece < size; at += unmapPiece {
		vacate(mapping[at : at+unmapPiece])
	}
	unmapMemory(mapping)
}

// link puts a chunk at the head of its class' list of chunks with free slots.
func (a *Arena) link(id uint32) {
	k := &a.chunks[id]
	k.prevChunkID, k.nextChunkID = 0, a.nonFullChunkByClass[k.sizeClass]
	if k.nextChunkID != 0 {
		a.chunks[k.nextChunkID].prevChunkID = id
	}
	a.nonFullChunkByClass[k.sizeClass] = id
}

func (a *Arena) unlink(id uint32) {
	k := &a.chunks[id]
	if k.prevChunkID != 0 {
		a.chunks[k.prevChunkID].nextChunkID = k.nextChunkID
	} else {
		a.nonFullChunkByClass[k.sizeClass] = k.nextChunkID
	}
	if k.nextChunkID != 0 {
		a.chunks[k.nextChunkID].prevChunkID = k.prevChunkID
	}
	k.prevChunkID, k.nextChunkID = 0, 0
}

// classOf returns the smallest class of at least n bytes: 8, 16 ... 512, 576, 640 ... 1024, 1152
// ...
func classOf(n int) int {
	if n <= fineMax {
		return (n+granule-1)/granule - 1
	}
	octave := bits.Len(uint(n-1)) - 10 // 0 for 513..1024
	step := fineMax << octave / steps  // distance of classes in this octave
	return fineMax/granule + octave*steps + (n-fineMax<<octave+step-1)/step - 1
}

func sizeOf(class int) int {
	if class < fineMax/granule {
		return (class + 1) * granule
	}
	class -= fineMax / granule
	octave := class / steps
	return fineMax<<octave + (class%steps+1)*(fineMax<<octave/steps)
}
