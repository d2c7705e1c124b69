package slab

import "slices"

// spareMappings are the mappings of large slots that were freed. Overwriting or evicting a value
// frees one slot and allocates another, and a new mapping costs a fault for each of its pages.
type spareMappings struct {
	mappings [][]byte // the oldest first
	bytes    int      // of all mappings
}

// A cache evicts many values at once, so the spares of a large arena may exceed idleMax.
const (
	sparesMax         = 128
	spareBytesMax     = 32 << 20
	spareBytesDivisor = 16 // of the bytes in use

	sparesMany   = 8
	closeDivisor = 16 // of a slot's size
)

func (a *Arena) spareBytesLimit() int {
	return int(min(max(idleMax, a.stats.UsedBytes/spareBytesDivisor), spareBytesMax))
}

// keep adds a mapping, or reports false if it exceeds bytesMax. It unmaps the oldest ones for
// which there is no space.
func (s *spareMappings) keep(mapping []byte, bytesMax int) bool {
	fits := len(mapping) <= bytesMax
	if fits {
		s.mappings, s.bytes = append(s.mappings, mapping), s.bytes+len(mapping)
	}
	for len(s.mappings) > sparesMax || s.bytes > bytesMax {
		unmapMemory(s.remove(0))
	}
	return fits
}

func (s *spareMappings) remove(i int) []byte {
	mapping := s.mappings[i]
	s.mappings, s.bytes = slices.Delete(s.mappings, i, i+1), s.bytes-len(mapping)
	return mapping
}

// take returns a mapping for a slot of n bytes, which is zero after those, or nil. It resizes the
// closest one, but only if that is close or the spares are many: the more there are, the closer it
// is.
func (s *spareMappings) take(n int) []byte {
	size := Size(n)
	if len(s.mappings) == 0 || size > spareBytesMax {
		return nil
	}
	distance := func(i int) int { return max(len(s.mappings[i])-size, size-len(s.mappings[i])) }
	closest := 0
	for i := range s.mappings {
		if distance(i) <= distance(closest) {
			closest = i
		}
	}
	if distance(closest) > size/closeDivisor && len(s.mappings) < sparesMany && s.bytes+size <= idleMax {
		return nil
	}
	mapping := s.remove(closest)
	if len(mapping) != size {
		resized := remap(mapping, size)
		if resized == nil {
			unmapMemory(mapping)
			return nil
		}
		mapping = resized
	}
	clear(mapping[n:])
	return mapping
}
