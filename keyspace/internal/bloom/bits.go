package bloom

import (
	"iter"

	"github.com/redoubt-db/redoubt/keyspace/internal/murmur"
)

// Hash determines the bits of an item: bit i is a + i*b, modulo the number of bits.
type Hash struct{ a, b uint64 }

// HashOf hashes an item.
func HashOf(item []byte) Hash {
	a := murmur.Sum64(item, 0xc6a4a7935bd1e995)
	return Hash{a, murmur.Sum64(item, a)}
}

// BitsOf yields the offset in the value and the mask of each bit of an item.
func (l *Layer) BitsOf(h Hash) iter.Seq2[int, byte] {
	return func(yield func(int, byte) bool) {
		bits := 8 * l.Bytes
		if l.log2 != 0 {
			bits = 1 << l.log2
		}
		for i := range uint64(l.Hashes) {
			if bit := (h.a + i*h.b) % bits; !yield(l.Offset+int(bit/8), 1<<(bit%8)) {
				return
			}
		}
	}
}

// Locate returns the offset in the value for a position among the bits of all layers, counted in
// bytes, and how many bytes of that layer remain; 0 if the position is in no layer.
func (bi *Info) Locate(position int64) (at, remaining int) {
	for _, l := range bi.Layers {
		if position >= 0 && position < int64(l.Bytes) {
			return l.Offset + int(position), int(l.Bytes) - int(position)
		}
		position -= int64(l.Bytes)
	}
	return 0, 0
}
