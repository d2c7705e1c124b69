package raftlog

import (
	"slices"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

const (
	backlogBlockBytes = 256 << 10
	spareBlocksMax    = 32 // a trim frees about as many as the entries until the next one need

	// retainedBytesMin is the length from which an entry stays in its buffer. A trim would release
	// more shorter ones than their pool keeps.
	retainedBytesMin = 128 << 10
)

// backlog has the data of the entries of a log in memory. It retains the buffers of long entries,
// and copies the others into blocks, one after the other. Log.mu guards it.
type backlog struct {
	saved memoryState // guarded by Log.writeMu

	entries             []backlogEntry
	blocks, spareBlocks []*[backlogBlockBytes]byte
	firstBlockOffset    int64 // of blocks[0]; offsets count all copied bytes so far
	endOffset           int64
}

type backlogEntry struct {
	offset   int64          // at which its bytes in the blocks begin
	retained *raftmsg.Entry // if it has none there; with a reference to its Buffer
}

// from returns the bytes from an offset to the end of their block.
func (b *backlog) from(offset int64) []byte {
	offset -= b.firstBlockOffset
	return b.blocks[offset/backlogBlockBytes][offset%backlogBlockBytes:]
}

// offset returns where the entry at a position begins, or would begin.
func (b *backlog) offset(position int) int64 {
	if position == len(b.entries) {
		return b.endOffset
	}
	return b.entries[position].offset
}

func (b *backlog) size(position int) int64 {
	if e := b.entries[position].retained; e != nil {
		return int64(len(e.Data))
	}
	return b.offset(position+1) - b.offset(position)
}

func (b *backlog) append(e *raftmsg.Entry) {
	data := e.Data
	if len(data) >= retainedBytesMin && e.Buffer != nil && 2*len(e.Buffer.Bytes) <= 3*len(data) {
		b.entries = append(b.entries, backlogEntry{b.endOffset, &raftmsg.Entry{Data: data, Buffer: e.Buffer.Retain()}})
		return
	}
	b.entries = append(b.entries, backlogEntry{offset: b.endOffset})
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
	if e := b.entries[position].retained; e != nil {
		return slices.Clone(e.Data)
	}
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
func (b *backlog) truncate(count int) {
	b.endOffset = b.offset(count)
	releaseEntries(b.entries[count:])
	b.entries = b.entries[:count]
}

// trim removes the first count entries.
func (b *backlog) trim(count int) {
	releaseEntries(b.entries[:count])
	b.entries = b.entries[count:]
	unused := int((b.offset(0) - b.firstBlockOffset) / backlogBlockBytes)
	b.spareBlocks = append(b.spareBlocks, b.blocks[:min(unused, spareBlocksMax-len(b.spareBlocks))]...)
	b.blocks = slices.Delete(b.blocks, 0, unused)
	b.firstBlockOffset += int64(unused) * backlogBlockBytes
}

func releaseEntries(entries []backlogEntry) {
	for _, e := range entries {
		if e.retained != nil {
			e.retained.Buffer.Release()
		}
	}
	clear(entries)
}
