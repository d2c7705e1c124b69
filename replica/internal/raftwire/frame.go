package raftwire

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
)

// The layout of a frame.
const (
	magic      = 0xae7d
	endMarker  = 0x0000 // in place of the magic number: the last chunk was sent, or received
	magicSize  = 2
	headerSize = magicSize + 18

	methodMessages = 100
	methodChunk    = 200
)

// Limits of a payload, in bytes. The largest batch has one entry of a gigabyte with its
// framing. Snapshots come in chunks of 2 MiB.
const (
	messagesMax = 1<<30 + 1<<26
	chunkMax    = 4 << 20
)

// Errors in received data.
var (
	errMagic       = errors.New("raftwire: what arrived does not begin like a message")
	errHeader      = errors.New("raftwire: the checksum of a header is wrong")
	errMethod      = errors.New("raftwire: a message is of an unknown kind")
	errSize        = errors.New("raftwire: a message has no plausible size")
	errPayload     = errors.New("raftwire: the checksum of a message is wrong")
	errEncoding    = errors.New("raftwire: a message cannot be decoded")
	errOtherNode   = errors.New("raftwire: the sender expects another node at this address")
	errEndOfStream = errors.New("raftwire: the sender has sent all it had")
)

// frameHeader is what precedes a payload.
type frameHeader struct {
	method       uint16
	payloadBytes uint64
	payloadCRC   uint32 // of the payload
}

// put encodes h into the beginning of a frame.
func (h frameHeader) put(frame []byte) {
	binary.BigEndian.PutUint16(frame, magic)
	b := frame[magicSize:headerSize]
	binary.BigEndian.PutUint16(b, h.method)
	binary.BigEndian.PutUint64(b[2:], h.payloadBytes)
	binary.BigEndian.PutUint32(b[10:], 0) // the checksum field is zero while the checksum is computed
	binary.BigEndian.PutUint32(b[14:], h.payloadCRC)
	binary.BigEndian.PutUint32(b[10:], crc32.ChecksumIEEE(b))
}

// parseMagic looks at the first bytes of a frame.
func parseMagic(b []byte) error {
	switch binary.BigEndian.Uint16(b) {
	case magic:
		return nil
	case endMarker:
		return errEndOfStream
	}
	return errMagic
}

// parseHeader is the inverse of put. It checks the limits, and does not change frame.
func parseHeader(frame []byte) (frameHeader, error) {
	var b [headerSize - magicSize]byte
	copy(b[:], frame[magicSize:])
	crc := binary.BigEndian.Uint32(b[10:])
	binary.BigEndian.PutUint32(b[10:], 0)
	if crc32.ChecksumIEEE(b[:]) != crc {
		return frameHeader{}, errHeader
	}
	h := frameHeader{method: binary.BigEndian.Uint16(b[:]), payloadBytes: binary.BigEndian.Uint64(b[2:]),
		payloadCRC: binary.BigEndian.Uint32(b[14:])}
	limit := uint64(messagesMax)
	switch h.method {
	case methodMessages:
	case methodChunk:
		limit = chunkMax
	default:
		return frameHeader{}, errMethod
	}
	if h.payloadBytes == 0 || h.payloadBytes > limit {
		return frameHeader{}, errSize
	}
	return h, nil
}
