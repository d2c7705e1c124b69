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

// bodyMax bounds a record, since offsets within a segment have 32 bits. dragonboat saves far less
// at once, because the number of entries that are not applied is bounded.
const bodyMax = 1 << 31

// magic begins a segment.
const magic = "RDBTRAFT"

// kind says what an item is.
type kind uint8

const (
	kindReplica   kind = 1 // the shard and replica of the following items
	kindState     kind = 2 // term, vote and commit index
	kindEntry     kind = 3
	kindBootstrap kind = 4 // raftpb.Bootstrap
	kindSnapshot  kind = 5 // raftpb.Snapshot, of metadata
	kindRange     kind = 6 // first and last index of the log; entries outside are gone, and an empty range means that none is left
	kindGone      kind = 7 // nothing of the replica is kept
)

// link says how a segment continues the one before it.
type link struct {
	salt uint64 // of the segment before
	end  int64  // end of its last valid record
	seq  uint64 // number of that record
}

// segmentHeader begins a segment.
type segmentHeader struct {
	number     uint64
	salt       uint64 // repeated in every record, so that bytes of another segment are never read as records of this one
	previous   link
	initialEnd int64 // end of the records written when it was created; 0 in segments of development versions
}

// encode returns the header as it is in the file:
//
//	magic (8) format (4) crc (4) number (8) salt (8) previous salt (8) end (8) seq (8) made (8)
func (h segmentHeader) encode() []byte {
	b := make([]byte, segmentHeaderLen)
	copy(b, magic)
	binary.LittleEndian.PutUint32(b[8:], format)
	for i, v := range []uint64{h.number, h.salt, h.previous.salt, uint64(h.previous.end), h.previous.seq, uint64(h.initialEnd)} {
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
	h.number, h.salt = binary.LittleEndian.Uint64(b[16:]), binary.LittleEndian.Uint64(b[24:])
	h.previous = link{binary.LittleEndian.Uint64(b[32:]), int64(binary.LittleEndian.Uint64(b[40:])), binary.LittleEndian.Uint64(b[48:])}
	h.initialEnd = int64(binary.LittleEndian.Uint64(b[56:]))
	return h, nil
}

// recordHeader begins a record:
//
//	salt of the segment (8) seq (8) length of the body (4) zero sectors (4) sync state (4) crc (4)
type recordHeader struct {
	salt, seq uint64
	body      uint32 // length of the items
	zeros     uint32 // whole sectors of the record that are zero on purpose
	state     syncState
	sum       uint32
}

// syncState is zero unless the log defers syncs; see deferredSync.
type syncState struct {
	unsynced  uint32 // so many records before this one may not have been on disk when it was written
	deferring bool   // later records may have been reported as saved without a sync
}

const deferringBit = 1 << 31

func (s syncState) encode() uint32 {
	if s.deferring {
		return s.unsynced | deferringBit
	}
	return s.unsynced
}

func decodeSyncState(word uint32) syncState {
	return syncState{word &^ deferringBit, word&deferringBit != 0}
}

// lastSynced returns the number of the last record that was on disk when this one was written.
func (h recordHeader) lastSynced() uint64 { return h.seq - min(h.seq, 1+uint64(h.state.unsynced)) }

func (h recordHeader) encode(b []byte) {
	binary.LittleEndian.PutUint64(b, h.salt)
	binary.LittleEndian.PutUint64(b[8:], h.seq)
	binary.LittleEndian.PutUint32(b[16:], h.body)
	binary.LittleEndian.PutUint32(b[20:], h.zeros)
	binary.LittleEndian.PutUint32(b[24:], h.state.encode())
	binary.LittleEndian.PutUint32(b[28:], notZero(checksum(b[:28])))
}

// decodeRecordHeader returns false if the bytes are no header of the segment with that salt.
func decodeRecordHeader(b []byte, salt uint64) (h recordHeader, ok bool) {
	h = recordHeader{
		salt: binary.LittleEndian.Uint64(b), seq: binary.LittleEndian.Uint64(b[8:]),
		body: binary.LittleEndian.Uint32(b[16:]), zeros: binary.LittleEndian.Uint32(b[20:]), sum: binary.LittleEndian.Uint32(b[28:]),
		state: decodeSyncState(binary.LittleEndian.Uint32(b[24:])),
	}
	return h, h.salt == salt && h.body <= bodyMax && h.sum == notZero(checksum(b[:28]))
}

// recordSize returns the bytes that a record with a body of that length takes in the file.
func recordSize(body int64) int64 {
	return (recordHeaderLen + body + recordTrailerLen + recordAlign - 1) &^ (recordAlign - 1)
}

// item is a part of a record:
//
//	length of the payload (4) kind (1) zero (3) crc of the bytes before and of the payload (4) payload
type item struct {
	kind    kind
	payload []byte
	sum     uint32
	valid   bool // the checksum is right
}

// nextItem returns the first item of b, or false if there is none.
func nextItem(b []byte) (it item, length int, ok bool) {
	if len(b) < itemHeaderLen {
		return it, 0, false
	}
	n := int64(binary.LittleEndian.Uint32(b))
	if n > int64(len(b)-itemHeaderLen) {
		return it, 0, false
	}
	length = itemHeaderLen + int(n)
	it = item{kind: kind(b[4]), payload: b[itemHeaderLen:length], sum: binary.LittleEndian.Uint32(b[8:])}
	it.valid = b[5] == 0 && b[6] == 0 && b[7] == 0 && it.sum == itemSum(b[:length])
	return it, length, true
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
		if !ok || check && !it.valid {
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
