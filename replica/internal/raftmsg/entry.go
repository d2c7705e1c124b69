package raftmsg

import (
	"encoding/binary"
	"math/bits"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/redoubt-db/redoubt/internal/buffers"
)

// EntryType says what the body of an entry is. The numbers are part of the formats.
type EntryType uint8

// The types of entries.
const (
	EntryEmpty   EntryType = 0 // has no effect, such as the first entry of a term
	EntryChange  EntryType = 1 // an encoded Change
	EntryCommand EntryType = 2 // a zero byte, then the bytes for the state machine
)

// DurableClient is the client of entries that every member syncs before it acknowledges them.
const DurableClient = 0x64757261626c6521

// Offsets in Entry.Data.
const (
	keyOffset    = 1
	clientOffset = 9
	bodyOffset   = 17

	// CommandHeaderLen is where the bytes for the state machine begin.
	CommandHeaderLen = bodyOffset + 1
)

// Entry is an element of the Raft log.
type Entry struct {
	Term, Index uint64
	// Data holds the type, the key, the client and the body in one slice, so that the Raft library
	// can carry it without a copy. It is nil if all four are zero, and is never changed.
	Data []byte
	// Buffer holds the Data of a long command, and is nil otherwise. An entry that is proposed, or
	// is in a message, comes with one reference. The log and the machine get none: they must copy
	// Data or retain Buffer to read it after their call.
	Buffer *buffers.Buffer
}

// EntryData returns the Data of an entry with a copy of body. Key and client let the proposer
// recognize its entry. In a command neither may be 0, or members before 0.5.0 panic.
func EntryData(kind EntryType, key, client uint64, body []byte) []byte {
	if kind == EntryEmpty && key == 0 && client == 0 && len(body) == 0 {
		return nil
	}
	return append(appendEntryHeader(make([]byte, 0, bodyOffset+len(body)), kind, key, client), body...)
}

// CommandData is EntryData for the bytes of a command.
func CommandData(key, client uint64, command []byte) []byte {
	e := NewCommand(nil, command)
	e.SetCommandHeader(key, client)
	return e.Data
}

// NewCommand copies the parts of a command into an entry, which still needs SetCommandHeader. pool
// may be nil.
func NewCommand(pool *buffers.Pool, parts ...[]byte) Entry {
	size := CommandHeaderLen
	for _, part := range parts {
		size += len(part)
	}
	e := allocate(pool, size)
	e.Data = e.Data[:CommandHeaderLen]
	for _, part := range parts {
		e.Data = append(e.Data, part...)
	}
	return e
}

// allocate returns an entry with empty Data of that capacity.
func allocate(pool *buffers.Pool, size int) Entry {
	if buffer := pool.Get(size); buffer != nil {
		return Entry{Data: buffer.Bytes[:0:size], Buffer: buffer}
	}
	return Entry{Data: make([]byte, 0, size)}
}

// SetCommandHeader writes the first CommandHeaderLen bytes of an entry that nobody else has yet.
func (e *Entry) SetCommandHeader(key, client uint64) {
	appendEntryHeader(e.Data[:0], EntryCommand, key, client)
	e.Data[bodyOffset] = 0
}

func appendEntryHeader(dst []byte, kind EntryType, key, client uint64) []byte {
	return binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(append(dst, byte(kind)), key), client)
}

// Type returns the type of the entry.
func (e *Entry) Type() EntryType {
	if len(e.Data) == 0 {
		return EntryEmpty
	}
	return EntryType(e.Data[0])
}

// Key returns the number that the proposer gave the entry.
func (e *Entry) Key() uint64 { return e.word(keyOffset) }

// Client returns a number that identifies the proposing process, or DurableClient.
func (e *Entry) Client() uint64 { return e.word(clientOffset) }

func (e *Entry) word(offset int) uint64 {
	if len(e.Data) == 0 {
		return 0
	}
	return binary.LittleEndian.Uint64(e.Data[offset:])
}

// Body returns the part of the entry that its type describes.
func (e *Entry) Body() []byte { return e.Data[min(len(e.Data), bodyOffset):] }

// Command returns the bytes for the state machine, or false if the entry is Raft's own.
func (e *Entry) Command() ([]byte, bool) {
	if body := e.Body(); e.Type() == EntryCommand && len(body) > 0 {
		return body[1:], true
	}
	return nil, false
}

// Valid reports whether every version can apply the entry.
func (e *Entry) Valid() bool {
	switch body := e.Body(); e.Type() {
	case EntryEmpty:
		return len(body) == 0
	case EntryChange:
		_, err := DecodeChange(body)
		return err == nil
	case EntryCommand:
		return len(body) > 0 && body[0] == 0 && e.Key() != 0 && e.Client() != 0
	}
	return false
}

// In a message, an entry is a list of its nonzero numbers, each after a tag: 0 term, 1 index,
// 2 type, 3 key, 4 client; 5 and 6 are unused. Then come the body's tag, length and bytes.
const (
	tagBody  = 7
	tagEnd   = 0x7f
	tagFixed = 0x80    // set in a tag if 8 big-endian bytes follow, and not a varint
	fixedMin = 1 << 49 // the smallest number that is written in that way
)

func (e *Entry) numbers() [5]uint64 {
	return [...]uint64{e.Term, e.Index, uint64(e.Type()), e.Key(), e.Client()}
}

func (e *Entry) wireSize() int {
	size := 1
	for _, v := range e.numbers() {
		if v != 0 {
			size += 1 + min(8, (bits.Len64(v)+6)/7)
		}
	}
	if n := len(e.Body()); n > 0 {
		size += 1 + protowire.SizeBytes(n)
	}
	return size
}

// appendWire leaves out a long body if gaps is not nil: see AppendBatchAround.
func (e *Entry) appendWire(dst []byte, gaps *[]Gap) []byte {
	for tag, v := range e.numbers() {
		if v >= fixedMin {
			dst = binary.BigEndian.AppendUint64(append(dst, byte(tag)|tagFixed), v)
		} else if v != 0 {
			dst = binary.AppendUvarint(append(dst, byte(tag)), v)
		}
	}
	if body := e.Body(); gaps != nil && len(body) >= gapBytesMin {
		dst = protowire.AppendVarint(append(dst, tagBody), uint64(len(body)))
		*gaps = append(*gaps, Gap{len(dst), body})
	} else if len(body) > 0 {
		dst = protowire.AppendBytes(append(dst, tagBody), body)
	}
	return append(dst, tagEnd)
}

// decodeEntry returns an entry that aliases wire only if it has a reference to d.Frame.
func (d Decoder) decodeEntry(wire []byte) (Entry, error) {
	var numbers [tagBody]uint64
	var body []byte
	b, bodyEnd := wire, 0
	for len(b) > 1 {
		tag, n := b[0], -1
		switch b = b[1:]; {
		case tag < tagBody:
			numbers[tag], n = protowire.ConsumeVarint(b)
		case tag == tagBody:
			body, n = protowire.ConsumeBytes(b)
			bodyEnd = len(wire) - len(b) + n
		case tag&^tagFixed < tagBody && len(b) >= 8:
			numbers[tag&^tagFixed], n = binary.BigEndian.Uint64(b), 8
		}
		if n < 0 {
			return Entry{}, ErrMalformed
		}
		b = b[n:]
	}
	if len(b) != 1 || b[0] != tagEnd || numbers[2] > uint64(EntryCommand) {
		return Entry{}, ErrMalformed
	}
	var e Entry
	kind, key, client := EntryType(numbers[2]), numbers[3], numbers[4]
	switch start := bodyEnd - len(body) - bodyOffset; {
	case kind != EntryCommand || len(body) == 0:
		e.Data = EntryData(kind, key, client, body)
	case start >= 0 && d.Frame.Suits(len(body)): // the header replaces the numbers
		e.Data, e.Buffer = wire[start:bodyEnd:bodyEnd], d.Frame.Retain()
		appendEntryHeader(e.Data[:0], kind, key, client)
	default:
		e = allocate(d.Pool, bodyOffset+len(body))
		e.Data = append(appendEntryHeader(e.Data, kind, key, client), body...)
	}
	e.Term, e.Index = numbers[0], numbers[1]
	return e, nil
}
