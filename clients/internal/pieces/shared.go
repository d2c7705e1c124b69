package pieces

import (
	"bytes"
	"hash/crc32"
	"unsafe"
	"weak"
)

const (
	// SharedMin is the length from which a piece is worth sharing. Sockets take shorter ones at
	// once.
	SharedMin = 16 << 10

	sharedSlots = 256
	sampleBytes = 256 // of each end of a piece, which choose its slot
)

// Shared finds pieces with the same content that some queue still holds. So a thousand slow readers
// of one value need its memory once. Comparing contents covers every command and every kind of
// message, and costs less than the copy that it saves. One goroutine at a time may use a Shared.
type Shared struct{ slots [sharedSlots]sharedPiece }

type sharedPiece struct {
	start  weak.Pointer[byte] // so that the piece is freed when the last socket has taken it
	length int
}

// Share returns piece, or an equal one. Nobody may change piece any more.
func (s *Shared) Share(piece []byte) []byte { return s.find(piece, func(b []byte) []byte { return b }) }

// Copy returns a copy of b, which nobody may change.
func (s *Shared) Copy(b []byte) []byte { return s.find(b, bytes.Clone) }

func (s *Shared) find(b []byte, keep func([]byte) []byte) []byte {
	if len(b) < SharedMin {
		return keep(b)
	}
	sum := crc32.Update(uint32(len(b)), crc32.IEEETable, b[:sampleBytes])
	slot := &s.slots[crc32.Update(sum, crc32.IEEETable, b[len(b)-sampleBytes:])%sharedSlots]
	if start := slot.start.Value(); start != nil && slot.length == len(b) {
		if earlier := unsafe.Slice(start, slot.length); bytes.Equal(earlier, b) {
			return earlier
		}
	}
	b = keep(b)
	*slot = sharedPiece{weak.Make(&b[0]), len(b)}
	return b
}

// WriteRest adds b to q, from an offset on.
func (s *Shared) WriteRest(q *Queue, b []byte, from int) {
	if len(b)-from < SharedMin {
		q.Write(b[from:])
	} else {
		q.Give(s.Copy(b)[from:])
	}
}
