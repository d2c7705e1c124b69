package slab

import "slices"

// spareMappings are the mappings of large slots that were freed. Overwriting a value frees one slot
// and allocates another, and a new mapping costs a fault for each of its pages.
type spareMappings struct {
	mappings [][]byte
	bytes    int // of all mappings; at most idleMax
}

const sparesMax = 8

// keep adds a mapping, or reports false if there is no space for it.
func (s *spareMappings) keep(mapping []byte) bool {
	if s.isFull(len(mapping)) {
		return false
	}
	s.mappings, s.bytes = append(s.mappings, mapping), s.bytes+len(mapping)
	return true
}

func (s *spareMappings) isFull(size int) bool {
	return len(s.mappings) == sparesMax || s.bytes+size > idleMax
}

// take returns a mapping for a slot of n bytes, which is zero after those, or nil. It resizes the
// closest one, but only if no more can be kept: the more there are, the closer that is.
func (s *spareMappings) take(n int) []byte {
	size := Size(n)
	if len(s.mappings) == 0 || size > idleMax {
		return nil
	}
	distance := func(i int) int { return max(len(s.mappings[i])-size, size-len(s.mappings[i])) }
	closest := 0
	for i := range s.mappings {
		if distance(i) <= distance(closest) {
			closest = i
		}
	}
	mapping := s.mappings[closest]
	if len(mapping) != size && !s.isFull(size) {
		return nil
	}
	s.mappings, s.bytes = slices.Delete(s.mappings, closest, closest+1), s.bytes-len(mapping)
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
