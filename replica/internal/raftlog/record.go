package raftlog

import (
	"encoding/binary"
	"fmt"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// keepBuffer is the largest buffer that is kept for the next record. Under load a record has one or
// two full batches of a megabyte each.
const keepBuffer = 3 << 20

// recordBuilder makes a record.
type recordBuilder struct {
	buf            []byte // space for the header, then the items
	openItemOffset int    // where the open item begins
}

func newBuilder() *recordBuilder {
	b := new(recordBuilder)
	b.reset()
	return b
}

func (b *recordBuilder) reset() {
	if cap(b.buf) > keepBuffer || cap(b.buf) == 0 {
		b.buf = make([]byte, 0, 4<<10)
	}
	b.buf = b.buf[:recordHeaderLen]
}

func (b *recordBuilder) empty() bool { return len(b.buf) <= recordHeaderLen }

// body is the items.
func (b *recordBuilder) body() []byte { return b.buf[recordHeaderLen:] }

// grow ensures capacity for n more bytes.
func (b *recordBuilder) grow(n int) {
	if need := len(b.buf) + n; need > cap(b.buf) {
		grown := make([]byte, len(b.buf), need+min(need, keepBuffer)/4)
		copy(grown, b.buf)
		b.buf = grown
	}
}

// begin opens an item and end closes it. The bytes appended to buf between the calls are its
// payload.
func (b *recordBuilder) begin(k itemKind) {
	b.openItemOffset = len(b.buf)
	b.buf = append(b.buf, 0, 0, 0, 0, byte(k), 0, 0, 0, 0, 0, 0, 0)
}

func (b *recordBuilder) end() {
	it := b.buf[b.openItemOffset:]
	binary.LittleEndian.PutUint32(it, uint32(len(it)-itemHeaderLen))
	binary.LittleEndian.PutUint32(it[8:], itemSum(it))
}

func (b *recordBuilder) words(k itemKind, words ...uint64) {
	b.begin(k)
	for _, w := range words {
		b.buf = binary.LittleEndian.AppendUint64(b.buf, w)
	}
	b.end()
}

func (b *recordBuilder) bytes(k itemKind, payload []byte) {
	b.begin(k)
	b.buf = append(b.buf, payload...)
	b.end()
}

func (b *recordBuilder) node(id uint64)            { b.words(kindNode, raftmsg.ShardID, id) }
func (b *recordBuilder) state(s raftmsg.HardState) { b.words(kindState, s.Term, s.Vote, s.Commit) }

// entryHeaderMax bounds the bytes of an entry before its body.
const entryHeaderMax = 7 * binary.MaxVarintLen64

// entry appends an entry: its header, then the body.
func (b *recordBuilder) entry(e *raftmsg.Entry) {
	b.begin(kindEntry)
	b.buf = append(appendEntryHeader(b.buf, e), e.Body()...)
	b.end()
}

// seal makes a record of the items, for an offset of its segment.
func (b *recordBuilder) seal(salt, seq uint64, offset int64, state syncState) ([]byte, error) {
	body := len(b.buf) - recordHeaderLen
	if body > bodyMax {
		return nil, fmt.Errorf("raftlog: a record of %d bytes, at most %d are allowed", body, bodyMax)
	}
	size := int(recordSize(int64(body)))
	b.grow(size - len(b.buf))
	rec := b.buf[:size]
	clear(rec[recordHeaderLen+body:])
	h := recordHeader{salt: salt, seq: seq, bodyLen: uint32(body), state: state}
	h.encode(rec)
	// Checksums have a fixed length and are never zero, so they do not change the number of zero
	// sectors.
	binary.LittleEndian.PutUint32(rec[size-recordTrailerLen:], 1)
	h.zeroSectorCount = zeroSectors(rec, offset)
	h.encode(rec)
	sum, ok := bodySum(rec, rec[recordHeaderLen:recordHeaderLen+body], false)
	if !ok {
		panic("raftlog: a record is made of broken items")
	}
	binary.LittleEndian.PutUint32(rec[size-recordTrailerLen:], sum)
	return rec, nil
}

// zeroSectors counts the sectors that are zero in the bytes of a record at an offset.
func zeroSectors(rec []byte, offset int64) (n uint32) {
	for at := 0; at < len(rec); {
		end := min(at+sector-int((offset+int64(at))%sector), len(rec))
		if zero(rec[at:end]) {
			n++
		}
		at = end
	}
	return n
}

func zero(b []byte) bool {
	for len(b) >= 8 {
		if binary.LittleEndian.Uint64(b) != 0 {
			return false
		}
		b = b[8:]
	}
	for _, c := range b {
		if c != 0 {
			return false
		}
	}
	return true
}

// entryHeader holds the numbers of an entry.
type entryHeader struct {
	kind                     raftmsg.EntryType
	term, index, key, client uint64
}

// splitEntry takes the item of an entry apart.
func splitEntry(payload []byte) (h entryHeader, body []byte, ok bool) {
	var kind, unused uint64
	for _, to := range [...]*uint64{&kind, &h.term, &h.index, &h.key, &h.client, &unused, &unused} {
		if payload, ok = uvarint(payload, to); !ok {
			return h, nil, false
		}
	}
	h.kind = raftmsg.EntryType(kind)
	return h, payload, kind <= uint64(raftmsg.EntryCommand)
}

func uvarint(b []byte, to *uint64) (rest []byte, ok bool) {
	v, n := binary.Uvarint(b)
	if n <= 0 {
		return nil, false
	}
	*to = v
	return b[n:], true
}

// decodeWords returns the numbers of an item, or false if it has another length.
func decodeWords(payload []byte, to ...*uint64) bool {
	if len(payload) != 8*len(to) {
		return false
	}
	for i, w := range to {
		*w = binary.LittleEndian.Uint64(payload[8*i:])
	}
	return true
}
