package mvcc

import (
	"encoding/binary"

	"github.com/redoubt-db/redoubt/mvcc/internal/slab"
)

// valueField is the value of a cell in ten bytes. Its zero value is the empty string.
//
//	up to tinyMax bytes   the bytes(8), unused(1), tinyTag and their number(1)
//	a longer value        the reference to its slot(6), its length(4); see cellCold and large
//	a collection          its handle(4), its counted size(2), zero(4)
type valueField struct{ fieldBytes [10]byte }

const (
	countedSizeAt = 4
	valueLenAt    = 6
	tinyTagAt     = 9
	tinyTag       = 0xf0 // no length has these bits in its highest byte
)

func (f *valueField) valueLen() uint32 {
	if tag := f.fieldBytes[tinyTagAt]; tag >= tinyTag {
		return uint32(tag - tinyTag)
	}
	return binary.LittleEndian.Uint32(f.fieldBytes[valueLenAt:])
}

// setValueLen is for a value that is not tiny.
func (f *valueField) setValueLen(n int) {
	binary.LittleEndian.PutUint32(f.fieldBytes[valueLenAt:], uint32(n))
}

func (f *valueField) setTiny(value []byte) {
	copy(f.fieldBytes[:tinyMax], value)
	f.fieldBytes[tinyTagAt] = tinyTag + byte(len(value))
}

// slot returns the reference of a value that is not tiny. Its 48 bits reach 2^31 chunks.
func (f *valueField) slot() slab.SlotRef {
	return slab.SlotRef(binary.LittleEndian.Uint64(f.fieldBytes[:]) & (1<<(8*valueLenAt) - 1))
}

// setSlot leaves the length as it is.
func (f *valueField) setSlot(slot slab.SlotRef) {
	binary.LittleEndian.PutUint32(f.fieldBytes[:], uint32(slot))
	binary.LittleEndian.PutUint16(f.fieldBytes[4:], uint16(slot>>32))
}

func (f *valueField) setValueSlot(slot slab.SlotRef, length int) {
	f.setSlot(slot)
	f.setValueLen(length)
}

// handle returns the handle of the cell's collection. The cell must have one.
func (f *valueField) handle() uint32 { return binary.LittleEndian.Uint32(f.fieldBytes[:]) }

// setHandle gives the cell a collection that is not counted yet.
func (f *valueField) setHandle(handle uint32) { f.setValueSlot(slab.SlotRef(handle), 0) }

// countedSize returns the collection's part of liveSizes.collectionBytes, by packSize.
func (f *valueField) countedSize() uint16 {
	return binary.LittleEndian.Uint16(f.fieldBytes[countedSizeAt:])
}

func (f *valueField) setCountedSize(size uint16) {
	binary.LittleEndian.PutUint16(f.fieldBytes[countedSizeAt:], size)
}
