package slab

import "unsafe"

// fixedSizePool is memory that is given out in pieces of one size.
type fixedSizePool struct {
	mappedRegions  [][]byte         // as mapped
	unusedTail     []byte           // the unused part of the newest region
	releasedPieces []unsafe.Pointer // addresses of pieces that were given back; their memory is gone
}

// A huge page holds two chunks. Releasing the memory of one would permanently break the page into
// small ones. On a virtual machine a small page can cost 10 us when it is touched again, while a
// huge page costs a fortieth of that for the same memory. So a freed chunk keeps its memory while
// its neighbour is in use, and is the first to be reused.
type unpairedChunks struct {
	chunks         []unsafe.Pointer
	indexByAddress map[unsafe.Pointer]int // index in chunks
}

func (c *unpairedChunks) add(mem unsafe.Pointer) {
	if c.indexByAddress == nil {
		c.indexByAddress = map[unsafe.Pointer]int{}
	}
	c.indexByAddress[mem] = len(c.chunks)
	c.chunks = append(c.chunks, mem)
}

// take removes a chunk; false if it is not there.
func (c *unpairedChunks) take(mem unsafe.Pointer) bool {
	i, ok := c.indexByAddress[mem]
	if !ok {
		return false
	}
	last := len(c.chunks) - 1
	moved := c.chunks[last]
	c.chunks[i], c.indexByAddress[moved] = moved, i
	c.chunks = c.chunks[:last]
	delete(c.indexByAddress, mem)
	return true
}

// pairOf returns the huge page of a chunk, and the other chunk there.
func pairOf(mem unsafe.Pointer) (pair, other unsafe.Pointer) {
	if uintptr(mem)%hugePage == 0 {
		return mem, unsafe.Add(mem, chunkSize)
	}
	pair = unsafe.Add(mem, -chunkSize)
	return pair, pair
}

// allocChunk returns the memory for one more chunk, or nil if the system has none.
func (a *Arena) allocChunk(huge bool) unsafe.Pointer {
	if !huge {
		return a.smallPagePool.alloc(chunkSize, regionSmall, false)
	}
	if n := len(a.unpaired.chunks); n > 0 {
		mem := a.unpaired.chunks[n-1]
		a.unpaired.take(mem)
		return mem
	}
	pair := a.hugePagePool.alloc(hugePage, regionHuge, true)
	if pair != nil {
		a.unpaired.add(unsafe.Add(pair, chunkSize))
	}
	return pair
}

// putBack returns the memory of a chunk to the pool.
func (a *Arena) putBack(mem unsafe.Pointer, huge bool) {
	if !huge {
		a.smallPagePool.putBack(mem, chunkSize)
		return
	}
	pair, other := pairOf(mem)
	if a.unpaired.take(other) {
		a.hugePagePool.putBack(pair, hugePage)
	} else {
		a.unpaired.add(mem)
	}
}

// alloc returns one more piece. All pieces of a pool have the same size. With huge pages, each
// piece is aligned to a page.
func (p *fixedSizePool) alloc(size, region int, huge bool) unsafe.Pointer {
	if n := len(p.releasedPieces); n > 0 {
		mem := p.releasedPieces[n-1]
		p.releasedPieces = p.releasedPieces[:n-1]
		return mem
	}
	if len(p.unusedTail) < size {
		mem, err := mapMemory(region, huge)
		if err != nil {
			return nil
		}
		p.mappedRegions = append(p.mappedRegions, mem)
		p.unusedTail = mem[:len(mem):len(mem)]
		if skew := int(uintptr(unsafe.Pointer(unsafe.SliceData(mem))) % hugePage); huge && skew != 0 {
			p.unusedTail = p.unusedTail[hugePage-skew:]
		}
	}
	mem := unsafe.Pointer(unsafe.SliceData(p.unusedTail))
	p.unusedTail = p.unusedTail[size:]
	return mem
}

func (p *fixedSizePool) putBack(mem unsafe.Pointer, size int) {
	vacate(unsafe.Slice((*byte)(mem), size))
	p.releasedPieces = append(p.releasedPieces, mem)
}
