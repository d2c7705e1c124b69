package raftlog

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
)

// Sizes of the format. They and the kinds of items never change; see the package comment for what
// they mean.
const (
	format = 1

	segmentHeaderLen = 64
	recordHeaderLen  = 32
	recordTrailerLen = 4
	itemHeaderLen    = 12

	recordAlign = 32  // so that no header lies in two sectors
	sector      = 512 // a disk writes it whole, or not at all
)

// bodyMax bounds a record, since offsets within a segment have 32 bits. Raft saves far less at
// once, because the entries that are not applied are bounded.
const bodyMax = 1 << 31

// magic begins a segment.
const magic = "RDBTRAFT"

// itemKind says what an item is.
type itemKind uint8

const (
	kindNode      itemKind = 1 // raftmsg.ShardID and the ID of the node; it begins each record
	kindState     itemKind = 2 // term, vote and commit index
	kindEntry     itemKind = 3
	kindBootstrap itemKind = 4 // see raftmsg.EncodeBootstrap
	kindSnapshot  itemKind = 5 // raftmsg.Snapshot
	kindRange     itemKind = 6 // first and last index of the log; entries outside are gone, and an empty range means that none is left
	// 7 is retired; no release wrote it.
)

// prevSegmentLink says how a segment continues the one before it.
type prevSegmentLink struct {
	salt          uint64 // of the segment before
	endOffset     int64  // end of its last valid record
	lastRecordSeq uint64 // number of that record
}

// segmentHeader begins a segment.
type segmentHeader struct {
	segmentNumber    uint64
	salt             uint64 // repeated in every record, so that bytes of another segment are never read as records of this one
	previous         prevSegmentLink
	initialEndOffset int64 // end of the records written when it was created; 0 in segments of development versions
}

// encode returns the header as it is in the file:
//
//	magic (8) format (4) crc (4) number (8) salt (8) previous salt (8) end (8) seq (8) made (8)
func (h segmentHeader) encode() []byte {
	b := make([]byte, segmentHeaderLen)
	copy(b, magic)
	binary.LittleEndian.PutUint32(b[8:], format)
	for i, v := range []uint64{
		h.segmentNumber, h.salt, h.previous.salt, uint64(h.previous.endOffset), h.previous.lastRecordSeq, uint64(h.initialEndOffset),
	} {
		binary.LittleEndian.PutUint64(b[16+8*i:], v)
	}
	binary.LittleEndian.PutUint32(b[12:], headerSum(b))
	return b
}

// headerSum is the checksum of a segment's header, without the checksum field.
func headerSum(b []byte) uint32 {
	return notZero(crc32.Update(checksum(b[:12]), castagnoli, b[16:segmentHeaderLen]))
}

func decodeSegmentHeader(b []byte) (h segmentHeader, err error) {
	if len(b) < segmentHeaderLen || string(b[:8]) != magic || binary.LittleEndian.Uint32(b[12:]) != headerSum(b) {
		return h, errHeader
	}
	if f := binary.LittleEndian.Uint32(b[8:]); f != format {
		return h, fmt.Errorf("%w: format %d", ErrNewer, f)
	}
	h.segmentNumber, h.salt = binary.LittleEndian.Uint64(b[16:]), binary.LittleEndian.Uint64(b[24:])
	h.previous = prevSegmentLink{
		binary.LittleEndian.Uint64(b[32:]), int64(binary.LittleEndian.Uint64(b[40:])), binary.LittleEndian.Uint64(b[48:]),
	}
	h.initialEndOffset = int64(binary.LittleEndian.Uint64(b[56:]))
	return h, nil
}

// recordHeader begins a record:
//
//	salt of the segment (8) seq (8) length of the body (4) zero sectors (4) sync state (4) crc (4)
type recordHeader struct {
	salt, seq       uint64
	bodyLen         uint32 // length of the items
	zeroSectorCount uint32 // whole sectors of the record that are zero on purpose
	state           syncState
	checksum        uint32
}

// syncState is zero unless the log defers syncs; see deferredSync.
type syncState struct {
	unsyncedRecords uint32 // so many records before this one may not have been on disk when it was written
	defersSyncs     bool   // later records may have been reported as saved without a sync
}

const deferringBit = 1 << 31

func (s syncState) encode() uint32 {
	if s.defersSyncs {
		return s.unsyncedRecords | deferringBit
	}
	return s.unsyncedRecords
}

func decodeSyncState(word uint32) syncState {
	return syncState{word &^ deferringBit, word&deferringBit != 0}
}

// lastSynced returns the number of the last record that was on disk when this one was written.
func (h recordHeader) lastSynced() uint64 {
	return h.seq - min(h.seq, 1+uint64(h.state.unsyncedRecords))
}

func (h recordHeader) encode(b []byte) {
	binary.LittleEndian.PutUint64(b, h.salt)
	binary.LittleEndian.PutUint64(b[8:], h.seq)
	binary.LittleEndian.PutUint32(b[16:], h.bodyLen)
	binary.LittleEndian.PutUint32(b[20:], h.zeroSectorCount)
	binary.LittleEndian.PutUint32(b[24:], h.state.encode())
	binary.LittleEndian.PutUint32(b[28:], notZero(checksum(b[:28])))
}

// decodeRecordHeader returns false if the bytes are no header of the segment with that salt.
func decodeRecordHeader(b []byte, salt uint64) (h recordHeader, ok bool) {
	h = recordHeader{
		salt: binary.LittleEndian.Uint64(b), seq: binary.LittleEndian.Uint64(b[8:]),
		bodyLen: binary.LittleEndian.Uint32(b[16:]), zeroSectorCount: binary.LittleEndian.Uint32(b[20:]),
		checksum: binary.LittleEndian.Uint32(b[28:]),
		state:    decodeSyncState(binary.LittleEndian.Uint32(b[24:])),
	}
	return h, h.salt == salt && h.bodyLen <= bodyMax && h.checksum == notZero(checksum(b[:28]))
}

// recordSize returns the bytes that a record with a body of that length takes in the file.
func recordSize(body int64) int64 {
	return (recordHeaderLen + body + recordTrailerLen + recordAlign - 1) &^ (recordAlign - 1)
}

// recordItem is a part of a record:
//
//	length of the payload (4) kind (1) zero (3) crc of the bytes before and of the payload (4) payload
type recordItem struct {
	kind    itemKind
	payload []byte
	encoded []byte // the header and the payload
}

// checksumOK reads the whole item. The writer of a record, which has just summed it, need not ask.
func (it recordItem) checksumOK() bool {
	b := it.encoded
	return b[5] == 0 && b[6] == 0 && b[7] == 0 && binary.LittleEndian.Uint32(b[8:]) == itemSum(b)
}

// nextItem returns the first item of b, or false if there is none.
func nextItem(b []byte) (it recordItem, length int, ok bool) {
	if len(b) < itemHeaderLen {
		return it, 0, false
	}
	n := int64(binary.LittleEndian.Uint32(b))
	if n > int64(len(b)-itemHeaderLen) {
		return it, 0, false
	}
	length = itemHeaderLen + int(n)
	return recordItem{kind: itemKind(b[4]), payload: b[itemHeaderLen:length], encoded: b[:length]}, length, true
}

func itemSum(b []byte) uint32 {
	return crc32.Update(checksum(b[:8]), castagnoli, b[itemHeaderLen:])
}

// bodySum returns the checksum at the end of a record. It covers the checksums of the header and
// the items, so that each byte is summed once and an entry can be checked alone. It is false if an
// item is not whole.
func bodySum(header, body []byte, check bool) (sum uint32, ok bool) {
	sum = checksum(header[recordHeaderLen-4 : recordHeaderLen])
	for len(body) > 0 {
		it, n, ok := nextItem(body)
		if !ok || check && !it.checksumOK() {
			return 0, false
		}
		sum = crc32.Update(sum, castagnoli, body[8:itemHeaderLen])
		body = body[n:]
	}
	return notZero(sum), true
}

// castagnoli is the polynomial for which processors have an instruction.
var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func checksum(b []byte) uint32 { return crc32.Checksum(b, castagnoli) }

// notZero changes a checksum of 0, which would look like a sector that was never written.
func notZero(sum uint32) uint32 { return max(sum, 1) }
