package raftlog

import "slices"

const (
	backlogBlockBytes = 256 << 10
	spareBlocksMax    = 32 // a trim frees about as many as the entries until the next one need
)

// backlog has the data of the entries of a log in memory, one after the other in blocks. It copies
// them, so their owners may reuse their buffers. Log.mu guards it.
type backlog struct {
	saved memoryState // guarded by Log.writeMu

	blocks, spareBlocks []*[backlogBlockBytes]byte
	firstBlockOffset    int64   // of blocks[0]; offsets count all bytes so far
	offsets             []int64 // at which the entries begin
	endOffset           int64
}

// from returns the bytes from an offset to the end of their block.
func (b *backlog) from(offset int64) []byte {
	offset -= b.firstBlockOffset
	return b.blocks[offset/backlogBlockBytes][offset%backlogBlockBytes:]
}

// offset returns where the entry at a position begins, or would begin.
func (b *backlog) offset(position int) int64 {
	if position == len(b.offsets) {
		return b.endOffset
	}
	return b.offsets[position]
}

func (b *backlog) size(position int) int64 { return b.offset(position+1) - b.offset(position) }

func (b *backlog) append(data []byte) {
	b.offsets = append(b.offsets, b.endOffset)
	for len(data) > 0 {
		if b.endOffset == b.firstBlockOffset+int64(len(b.blocks))*backlogBlockBytes {
			b.blocks = append(b.blocks, b.newBlock())
		}
		n := copy(b.from(b.endOffset), data)
		data, b.endOffset = data[n:], b.endOffset+int64(n)
	}
}

func (b *backlog) newBlock() *[backlogBlockBytes]byte {
	last := len(b.spareBlocks) - 1
	if last < 0 {
		return new([backlogBlockBytes]byte)
	}
	block := b.spareBlocks[last]
	b.spareBlocks = slices.Delete(b.spareBlocks, last, last+1)
	return block
}

// read returns a copy of an entry's data, or nil if it has none.
func (b *backlog) read(position int) []byte {
	if b.size(position) == 0 {
		return nil
	}
	data := make([]byte, b.size(position))
	for n := 0; n < len(data); {
		n += copy(data[n:], b.from(b.offset(position)+int64(n)))
	}
	return data
}

// truncate keeps the first count entries.
func (b *backlog) truncate(count int) { b.endOffset, b.offsets = b.offset(count), b.offsets[:count] }

// trim removes the first count entries.
func (b *backlog) trim(count int) {
	b.offsets = b.offsets[count:]
	unused := int((b.offset(0) - b.firstBlockOffset) / backlogBlockBytes)
	b.spareBlocks = append(b.spareBlocks, b.blocks[:min(unused, spareBlocksMax-len(b.spareBlocks))]...)
	b.blocks = slices.Delete(b.blocks, 0, unused)
	b.firstBlockOffset += int64(unused) * backlogBlockBytes
}
