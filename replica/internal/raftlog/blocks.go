package raftlog

import (
	"github.com/lni/vfs"

	"github.com/redoubt-db/redoubt/replica/aio"
)

const (
	blocksMin = 64 << 10
	blocksMax = 1 << 20 // written at once
)

// blocks buffers the end of a segment that is written with direct I/O: in whole blocks, from
// aligned memory. The last block is partly full. It is written again with the next record, as the
// page cache would do.
//
//	block 3 holds 100 bytes of record 7, and zeros; with record 8, of 5,000 bytes, blocks 3 and 4 are written: 100 bytes, 5,000, and zeros
type blocks struct {
	buf []byte // the file's bytes from at on
	at  int64  // a multiple of aio.Block
	n   int    // bytes of buf that belong to records or the header
}

// fits reports whether this many more bytes can be written at once.
func (w *blocks) fits(more int) bool { return w.n%aio.Block+more <= blocksMax }

// fill appends bytes to those of the last block, and pads them with zeros. It returns how many
// bytes fit. The previous content must have been written.
func (w *blocks) fill(b []byte) int {
	full := w.n - w.n%aio.Block
	tail := w.buf[full:w.n]
	w.at, w.n = w.at+int64(full), len(tail)
	if need := min(w.n+len(b), blocksMax); need > len(w.buf) {
		size := blocksMin
		for size < need {
			size *= 2
		}
		w.buf = aio.Aligned(size)
	}
	copy(w.buf, tail)
	n := copy(w.buf[w.n:], b)
	w.n += n
	clear(w.buf[w.n:len(w.aligned())])
	return n
}

// aligned returns the blocks to write at offset at. They must not change until they are written.
func (w *blocks) aligned() []byte { return w.buf[:roundUpToBlock(int64(w.n))] }

// write writes all of b.
func (w *blocks) write(f vfs.File, b []byte) error {
	for len(b) > 0 {
		b = b[w.fill(b):]
		if _, err := f.WriteAt(w.aligned(), w.at); err != nil {
			return err
		}
	}
	return nil
}

// roundUpToBlock rounds up.
func roundUpToBlock(n int64) int64 { return (n + aio.Block - 1) &^ (aio.Block - 1) }
