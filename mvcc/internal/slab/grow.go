package slab

import "unsafe"

// AllocGrowing is Alloc for a slot that Grow may enlarge to limit bytes. It reserves address space
// for all of them, but no memory.
func (a *Arena) AllocGrowing(n, limit int) Ref {
	if n <= classMax || n >= limit || a.o.Heap || a.o.Temporary || a.growing == growingMax {
		return a.Alloc(n)
	}
	mem := reserve(Size(n), Size(limit))
	if mem == nil {
		return a.Alloc(n)
	}
	id := a.allocChunkID()
	a.chunks[id] = chunk{mem: unsafe.Pointer(unsafe.SliceData(mem)), capacity: len(mem), class: large, used: 1, bump: 1}
	a.resize(&a.chunks[id], Size(n))
	a.stats.Slots++
	a.growing++
	return Ref(id) << chunkBits
}

// growingMax limits the slots with reserved address space, since some systems have only 512 GB of
// it.
const growingMax = 256

// Grow adds zeros to a slot until it has n bytes, or as many as it may have. It does nothing to a
// slot that cannot grow in place.
func (a *Arena) Grow(r Ref, n int) {
	k := &a.chunks[r>>chunkBits]
	if size := min(Size(n), k.capacity); k.class == large && size > k.size && allowAccess(k.mapping()[:size]) {
		a.resize(k, size)
	}
}

func (a *Arena) resize(k *chunk, size int) {
	a.stats.Used += int64(size - k.size)
	a.stats.Mapped += int64(size - k.size)
	k.size = size
}

// mapping returns all addresses of a chunk with one large slot.
func (k *chunk) mapping() []byte { return unsafe.Slice((*byte)(k.mem), max(k.size, k.capacity)) }
