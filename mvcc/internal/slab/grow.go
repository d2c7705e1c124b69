package slab

import "unsafe"

// AllocGrowing is AllocZeroed for a slot that Grow may enlarge to limit bytes. It reserves address
// space for all of them, but no memory.
func (a *Arena) AllocGrowing(n, limit int) SlotRef {
	if n <= classMax || n >= limit || a.o.UseGoHeap || a.o.Temporary || a.growableSlotCount == growingMax {
		return a.AllocZeroed(n)
	}
	mem := reserve(Size(n), Size(limit))
	if mem == nil {
		return a.AllocZeroed(n)
	}
	id := a.allocChunkID()
	a.chunks[id] = chunk{baseAddress: unsafe.Pointer(unsafe.SliceData(mem)), capacityBytes: len(mem), sizeClass: large, usedSlots: 1,
		touchedSlots: 1}
	a.resize(&a.chunks[id], Size(n))
	a.stats.UsedSlots++
	a.growableSlotCount++
	return SlotRef(id) << chunkBits
}

// growingMax limits the slots with reserved address space, since some systems have only 512 GB of
// it.
const growingMax = 256

// Grow adds zeros to a slot until it has n bytes, or as many as it may have. It does nothing to a
// slot that cannot grow in place.
func (a *Arena) Grow(r SlotRef, n int) {
	k := &a.chunks[r>>chunkBits]
	if size := min(Size(n), k.capacityBytes); k.sizeClass == large && size > k.slotBytes && allowAccess(k.mapping()[:size]) {
		a.resize(k, size)
	}
}

func (a *Arena) resize(k *chunk, size int) {
	a.stats.UsedBytes += int64(size - k.slotBytes)
	a.stats.MappedBytes += int64(size - k.slotBytes)
	k.slotBytes = size
}

// mapping returns all addresses of a chunk with one large slot.
func (c *chunk) mapping() []byte {
	return unsafe.Slice((*byte)(c.baseAddress), max(c.slotBytes, c.capacityBytes))
}
