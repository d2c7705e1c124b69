package mvcc

import (
	"bytes"
	"fmt"
	"unsafe"

	"github.com/redoubt-db/redoubt/mvcc/internal/slab"
)

// In a store in memory, an old version that is not an absence has its record, which is encoded
// when the version is superseded. The record follows the old version in its slot:
//
//	oldVersion, length(4), the record, or the reference(8) to a slot of the values' arena
//
// The record of an element always has the value, and its change number means nothing.

const (
	oldRecordHead = 4

	// oldRecordInlineMax keeps large slots out of an arena whose references have only 32 bits.
	oldRecordInlineMax = 1 << 10
)

// oldRecordAt returns the offset of the record's length in the slot of an old version.
func oldRecordAt(flags uint8) uintptr {
	if flags&(oldFarRow|oldIsCollection|oldIsElement) == 0 {
		return unsafe.Sizeof(oldVersion{})
	}
	return max(unsafe.Sizeof(sharedRowOldVersion{}), unsafe.Sizeof(oldElementVersion{}))
}

// allocOldVersion returns a slot for an old version of some flags and size. record is nil unless
// the old version has one.
func (m *indexMemory) allocOldVersion(flags uint8, size uintptr, record []byte) uint32 {
	if record == nil {
		return uint32(m.oldVersionArena.Alloc(int(size)))
	}
	var reference [8]byte
	stored := record
	if len(record) > oldRecordInlineMax {
		slot := m.valueArena.Alloc(len(record))
		copy(m.valueArena.Bytes(slot, len(record)), record)
		m.inMemory.values.historySlotBytes.Add(int64(slab.Size(len(record))))
		putUint64(reference[:], uint64(slot))
		stored = reference[:]
	}
	at := int(oldRecordAt(flags))
	slot := m.oldVersionArena.Alloc(at + oldRecordHead + len(stored))
	tail := m.oldVersionArena.Bytes(slot, at+oldRecordHead+len(stored))[at:]
	putUint32(tail, uint32(len(record)))
	copy(tail[oldRecordHead:], stored)
	return uint32(slot)
}

// oldRecord returns the record of an old version, which aliases a slab, and its own slot or 0.
func (m *indexMemory) oldRecord(p *oldVersion) (record []byte, slot slab.SlotRef) {
	head := unsafe.Add(unsafe.Pointer(p), oldRecordAt(p.flags))
	length := int(*(*uint32)(head))
	stored := (*byte)(unsafe.Add(head, oldRecordHead))
	if length <= oldRecordInlineMax {
		return unsafe.Slice(stored, length), 0
	}
	slot = slab.SlotRef(getUint64(unsafe.Slice(stored, 8)))
	return m.valueArena.Bytes(slot, length), slot
}

// keepVersion returns the record for the old version of a cell, or nil if it needs none. That old
// version then refers to the cell's large value. The record is valid until the next one is made.
func (m *indexMemory) keepVersion(c *keyCell) []byte {
	if m.inMemory == nil || !c.live() {
		return nil
	}
	if c.large() {
		m.inMemory.values.retain(m.slotValueOf(c), byHistory)
	}
	return m.inMemory.reuse(m.appendPut(m.inMemory.recordBuf[:0], c))
}

// keepElement is keepVersion for an element of a collection.
func (m *indexMemory) keepElement(k *collectionHeader, old *Element, isMeta bool) []byte {
	if m.inMemory == nil {
		return nil
	}
	change := m.nextChange(k, Revision{old.RevMain, old.RevSub})
	return m.inMemory.reuse(appendElement(m.inMemory.recordBuf[:0], &change, old, isMeta))
}

// reuse makes a record the buffer for the next one, unless it is long.
func (m *memoryStore) reuse(record []byte) []byte {
	if cap(record) <= chunkBufReuseMax {
		m.recordBuf = record
	}
	return record
}

// releaseOldRecord is called before an old version is freed. isCompacted is false for a rollback.
func (m *indexMemory) releaseOldRecord(p *oldVersion, isCompacted bool) {
	if p.flags&oldAbsent != 0 {
		return
	}
	record, slot := m.oldRecord(p)
	if hasLargeValue(record) {
		row := decodeOwn(p.from(), record).valueRowRev
		m.inMemory.releaseValue(row, p.to())
		if isCompacted {
			m.inMemory.values.dropPatches(row, p.to())
		}
	}
	if slot != 0 {
		m.inMemory.values.historySlotBytes.Add(-int64(slab.Size(len(record))))
		m.valueArena.Free(slot)
	}
}

// hasLargeValue reports whether a record puts a key whose value is in a v row.
func hasLargeValue(record []byte) bool {
	return record[1] == kindPut && record[2]&(flagRow|flagFarRow) != 0
}

// decodeOwn decodes a record that this process has encoded or checked.
func decodeOwn(rev Revision, record []byte) (r diskRecord) {
	if err := r.decode(rev, record); err != nil {
		panic(fmt.Sprintf("mvcc: record %v in memory: %v", rev, err))
	}
	return r
}

// readOldRecord reads the record of an old version that is not an absence. It needs RLock.
func (s *Store) readOldRecord(p *oldVersion) (r diskRecord, err error) {
	if !s.IsInMemory() {
		return s.readRecordOf(s.db, p.from())
	}
	record, _ := s.oldRecord(p)
	err = r.decode(p.from(), bytes.Clone(record))
	return r, err
}

// readSupersededBy reads the record of the version that a change has superseded. It needs RLock.
func (s *Store) readSupersededBy(change Revision) (diskRecord, error) {
	at := s.oldVersions.before(func(ref uint32) bool { return s.oldVersion(ref).to().Compare(change) >= 0 })
	if at == s.oldVersions.len {
		return diskRecord{}, errNoRow
	}
	p := s.oldVersion(s.oldVersions.at(at))
	if p.to() != change || p.flags&oldAbsent != 0 {
		return diskRecord{}, errNoRow
	}
	return s.readOldRecord(p)
}

// readChange reads the record of a change above the compacted revision. It needs RLock.
func (s *Store) readChange(rev Revision) (r diskRecord, err error) {
	if !s.IsInMemory() {
		return s.readRecordOf(s.db, rev)
	}
	record, err := s.inMemory.log.read(rev)
	if err != nil {
		return r, err
	}
	r = decodeOwn(rev, record)
	if !r.sharesValue() {
		return r, nil
	}
	was, err := s.readSupersededBy(rev)
	r.element.Value = was.element.Value
	return r, err
}
