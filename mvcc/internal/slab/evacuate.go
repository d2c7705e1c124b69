package slab

import (
	"cmp"
	"slices"
)

// A single slot in use keeps a whole chunk in memory. An evacuation frees such chunks. The arena
// does not know the references to a slot, so the caller visits them:
//
//	BeginEvacuation   chooses the emptiest chunks, and allocates no more slots from them
//	Evacuating, Move  for each reference, in any number of steps
//	EndEvacuation     returns the chunks that are still in use to service

const (
	// lastChunkGainMin is how many bytes must be gained by moving the last sparse chunk of a class
	// into a new one.
	lastChunkGainMin = chunkSize / 4

	// evacuationGrowthMax limits the new memory that such moves take, since the old chunks are
	// freed only when the caller has visited all references.
	evacuationGrowthMax = 8 << 20
)

// BeginEvacuation chooses the chunks to empty, and returns how many bytes that would free.
func (a *Arena) BeginEvacuation() (gain int64) {
	var growth int64
	var ids []uint32
	for class := range classes {
		ids = ids[:0]
		var free int64 // touched and unused bytes in the chunks that stay
		for id := a.nonFullChunkByClass[class]; id != 0; id = a.chunks[id].nextChunkID {
			if k := &a.chunks[id]; k.usedSlots > 0 {
				ids, free = append(ids, id), free+k.mapped()-k.usedBytes()
			}
		}
		slices.SortFunc(ids, func(x, y uint32) int { return cmp.Compare(a.chunks[x].usedSlots, a.chunks[y].usedSlots) })
		for _, id := range ids {
			k := &a.chunks[id]
			overflow := max(0, k.mapped()-free) // bytes of its slots that fit into no other chunk
			if overflow > 0 && (free < lastChunkGainMin || growth+overflow > evacuationGrowthMax || a.usesHugePages(class)) {
				break
			}
			a.unlink(id)
			k.evacuating = true
			a.evacuatingChunkIDs = append(a.evacuatingChunkIDs, id)
			gain = gain + k.mapped() - overflow
			growth += overflow
			free = max(0, free-k.mapped())
		}
	}
	return gain
}

func (c *chunk) usedBytes() int64 { return int64(c.usedSlots) * int64(c.slotBytes) }

// Evacuating reports whether a slot should be moved.
func (a *Arena) Evacuating(r SlotRef) bool { return a.chunks[r>>chunkBits].evacuating }

// Move copies a slot for which Evacuating is true, and returns the copy. The caller frees the
// original.
func (a *Arena) Move(r SlotRef) SlotRef {
	size := a.Capacity(r)
	to := a.Alloc(size)
	copy(a.Bytes(to, size), a.Bytes(r, size))
	return to
}

// EndEvacuation allows allocations again from the chunks that have not become empty. It returns the
// bytes of those that were freed.
func (a *Arena) EndEvacuation() (freed int64) {
	for _, id := range a.evacuatingChunkIDs {
		if k := &a.chunks[id]; k.evacuating { // otherwise it was freed
			k.evacuating = false
			a.link(id)
		}
	}
	a.evacuatingChunkIDs = nil
	freed = a.evacuatedBytes
	a.evacuatedBytes = 0
	return freed
}
