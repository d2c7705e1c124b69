package budget

import (
	"math/bits"
	"sync"
)

// Buffers reuses the memory for the input of clients that give up. Under overload there are several
// times as many of them as of those that are served, and fresh memory would be a third of their
// cost. The garbage collector empties it afterward. Any goroutine may use it.
type Buffers struct {
	bySizeBits [bits.UintSize]sync.Pool // of *[]byte
}

// Get returns an empty buffer for at least size bytes.
func (b *Buffers) Get(size int) []byte {
	sizeBits := bits.Len(uint(size - 1))
	if buf, ok := b.bySizeBits[sizeBits].Get().(*[]byte); ok {
		return (*buf)[:0]
	}
	return make([]byte, 0, 1<<sizeBits)
}

// Put takes any buffer that is no longer in use.
func (b *Buffers) Put(buf []byte) {
	if cap(buf) > 0 {
		b.bySizeBits[bits.Len(uint(cap(buf)))-1].Put(&buf)
	}
}
