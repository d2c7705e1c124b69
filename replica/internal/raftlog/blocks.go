package raftlog

import (
	"github.com/redoubt-db/redoubt/replica/aio"
	"github.com/redoubt-db/redoubt/replica/disk"
)

const (
	blocksMin = 64 << 10
	blocksMax = 1 << 20 // written at once
)

// directIOBuffer buffers the end of a segment that is written with direct I/O: in whole blocks,
// from aligned memory. The last block is partly full. It is written again with the next record, as
// the page cache would do.
//
//	block 3 holds 100 bytes of record 7, and zeros; with record 8, of 5,000 bytes, blocks 3 and 4 are written: 100 bytes, 5,000, and zeros
type directIOBuffer struct {
	buf        []byte // the file's bytes from fileOffset on
	fileOffset int64  // a multiple of aio.Block
	usedBytes  int    // bytes of buf that belong to records or the header
}

// fits reports whether this many more bytes can be written at once.
func (w *directIOBuffer) fits(more int) bool { return w.usedBytes%aio.Block+more <= blocksMax }

// fill appends bytes to those of the last block, and pads them with zeros. It returns how many
// bytes fit. The previous content must have been written.
func (w *directIOBuffer) fill(b []byte) int {
	full := w.usedBytes - w.usedBytes%aio.Block
	tail := w.buf[full:w.usedBytes]
	w.fileOffset, w.usedBytes = w.fileOffset+int64(full), len(tail)
	if need := min(w.usedBytes+len(b), blocksMax); need > len(w.buf) {
		size := blocksMin
		for size < need {
			size *= 2
		}
		w.buf = aio.Aligned(size)
	}
	copy(w.buf, tail)
	n := copy(w.buf[w.usedBytes:], b)
	w.usedBytes += n
	clear(w.buf[w.usedBytes:len(w.aligned())])
	return n
}

// aligned returns the blocks to write at offset at. They must not change until they are written.
func (w *directIOBuffer) aligned() []byte { return w.buf[:roundUpToBlock(int64(w.usedBytes))] }

// write writes all of b.
func (w *directIOBuffer) write(f disk.File, b []byte) error {
	for len(b) > 0 {
		b = b[w.fill(b):]
		if _, err := f.WriteAt(w.aligned(), w.fileOffset); err != nil {
			return err
		}
	}
	return nil
}

// roundUpToBlock rounds up.
func roundUpToBlock(n int64) int64 { return (n + aio.Block - 1) &^ (aio.Block - 1) }
