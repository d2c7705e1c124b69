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
func (d *directIOBuffer) fits(more int) bool { return d.usedBytes%aio.Block+more <= blocksMax }

// fill appends bytes to those of the last block, and pads them with zeros. It returns how many
// bytes fit. The previous content must have been written.
func (d *directIOBuffer) fill(b []byte) int {
	full := d.usedBytes - d.usedBytes%aio.Block
	tail := d.buf[full:d.usedBytes]
	d.fileOffset, d.usedBytes = d.fileOffset+int64(full), len(tail)
	if need := min(d.usedBytes+len(b), blocksMax); need > len(d.buf) {
		size := blocksMin
		for size < need {
			size *= 2
		}
		d.buf = aio.Aligned(size)
	}
	copy(d.buf, tail)
	n := copy(d.buf[d.usedBytes:], b)
	d.usedBytes += n
	clear(d.buf[d.usedBytes:len(d.aligned())])
	return n
}

// aligned returns the blocks to write at offset at. They must not change until they are written.
func (d *directIOBuffer) aligned() []byte { return d.buf[:roundUpToBlock(int64(d.usedBytes))] }

// write writes all of b.
func (d *directIOBuffer) write(f disk.File, b []byte) error {
	for len(b) > 0 {
		b = b[d.fill(b):]
		if _, err := f.WriteAt(d.aligned(), d.fileOffset); err != nil {
			return err
		}
	}
	return nil
}

// roundUpToBlock rounds up.
func roundUpToBlock(n int64) int64 { return (n + aio.Block - 1) &^ (aio.Block - 1) }
