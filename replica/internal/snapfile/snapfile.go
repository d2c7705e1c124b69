// Package snapfile reads and writes the file in which a snapshot travels to a member, and waits
// there until the state machine has installed it.
//
//	header   1,024 bytes: the length of a protobuf (8), the protobuf, its CRC (4), zeros
//	blocks   2 MiB each, the last one shorter, each followed by its CRC (4)
//	trailer  the length of the blocks with their CRCs (8), a magic number (8)
//
// Lengths are little endian, and CRCs are IEEE and big endian. The blocks hold a constant prefix,
// and then the stream of the state machine.
package snapfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
)

const (
	headerBytes  = 1024
	blockBytes   = 2 << 20
	crcBytes     = 4
	trailerBytes = 16

	// EmptyBytes is the size of a file without a stream.
	EmptyBytes = headerBytes + len(prefix) + crcBytes + trailerBytes

	// headerFields has version 2 in field 8. The others are zero: no compression, and the IEEE CRC.
	headerFields = "\x08\x00\x10\x00\x18\x00\x32\x04\x00\x00\x00\x00\x38\x00\x40\x02\x48\x00"
	prefix       = "\x00\x10\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00" // the numbers 4096 and 0
	magic        = "\x3f\x5b\xcb\xf1\xfa\xba\x81\x9f"
)

// ErrDamaged means that a file is incomplete, or has other bytes than were written.
var ErrDamaged = errors.New("the snapshot file is damaged")

// Writer encodes a stream. It writes each block with one call, the first one together with the
// header, and then the trailer. Receivers before 0.5.0 need exactly these pieces as chunks.
type Writer struct {
	out        io.Writer
	buf        []byte
	blockStart int // in buf
	total      uint64
}

// NewWriter returns a Writer to out.
func NewWriter(out io.Writer) *Writer {
	header := binary.LittleEndian.AppendUint64(nil, uint64(len(headerFields)))
	header = binary.BigEndian.AppendUint32(append(header, headerFields...), crc32.ChecksumIEEE([]byte(headerFields)))
	header = append(header, make([]byte, headerBytes-len(header))...)
	return &Writer{out: out, buf: append(header, prefix...), blockStart: headerBytes}
}

// Write appends to the stream.
func (w *Writer) Write(b []byte) (int, error) {
	for rest := b; len(rest) > 0; {
		n := min(len(rest), w.blockStart+blockBytes-len(w.buf))
		w.buf, rest = append(w.buf, rest[:n]...), rest[n:]
		if len(w.buf)-w.blockStart < blockBytes {
			break
		}
		if err := w.writeBlock(); err != nil {
			return 0, err
		}
	}
	return len(b), nil
}

func (w *Writer) writeBlock() error {
	w.buf = binary.BigEndian.AppendUint32(w.buf, crc32.ChecksumIEEE(w.buf[w.blockStart:]))
	w.total += uint64(len(w.buf) - w.blockStart)
	_, err := w.out.Write(w.buf)
	w.buf, w.blockStart = w.buf[:0], 0
	return err
}

// Close writes the rest of the file. It does not close the underlying writer.
func (w *Writer) Close() error {
	if len(w.buf) > 0 {
		if err := w.writeBlock(); err != nil {
			return err
		}
	}
	_, err := w.out.Write(append(binary.LittleEndian.AppendUint64(nil, w.total), magic...))
	return err
}

// Reader decodes a file. It returns the bytes of a block only after checking them, and io.EOF only
// after checking the trailer.
type Reader struct {
	in     io.Reader
	buf    []byte // a block with its CRC, and the bytes that may be the trailer
	filled int
	block  []byte // the unread part of the current block
	total  uint64
	isLast bool // block is the last one
}

// NewReader checks the beginning of a file, and returns a reader of its stream.
func NewReader(in io.Reader) (*Reader, error) {
	r := &Reader{in: in, buf: make([]byte, blockBytes+crcBytes+trailerBytes+1)}
	header := r.buf[:headerBytes]
	if _, err := io.ReadFull(in, header); err == io.EOF || err == io.ErrUnexpectedEOF {
		return nil, ErrDamaged
	} else if err != nil {
		return nil, err
	}
	length := binary.LittleEndian.Uint64(header)
	if length > headerBytes-8-crcBytes {
		return nil, ErrDamaged
	}
	// Releases before 0.5.0 leave the CRC zero in a file that they have emptied.
	if crc := binary.BigEndian.Uint32(header[8+length:]); crc != 0 && crc != crc32.ChecksumIEEE(header[8:8+length]) {
		return nil, ErrDamaged
	}
	if err := r.nextBlock(); err != nil {
		return nil, err
	}
	var ok bool
	if r.block, ok = bytes.CutPrefix(r.block, []byte(prefix)); !ok {
		return nil, ErrDamaged
	}
	return r, nil
}

// Read reads from the stream.
func (r *Reader) Read(b []byte) (int, error) {
	if len(r.block) == 0 {
		if r.isLast {
			return 0, io.EOF
		}
		if err := r.nextBlock(); err != nil {
			return 0, err
		}
	}
	n := copy(b, r.block)
	r.block = r.block[n:]
	return n, nil
}

// nextBlock reads a block. If the buffer does not fill, the file ends with this one.
func (r *Reader) nextBlock() error {
	end := blockBytes + crcBytes
	if r.filled > 0 {
		r.filled = copy(r.buf, r.buf[min(end, r.filled):r.filled])
	}
	n, err := io.ReadFull(r.in, r.buf[r.filled:])
	r.filled += n
	isLast := err == io.EOF || err == io.ErrUnexpectedEOF
	if isLast {
		end = r.filled - trailerBytes
	} else if err != nil {
		return err
	}
	if end <= crcBytes || crc32.ChecksumIEEE(r.buf[:end-crcBytes]) != binary.BigEndian.Uint32(r.buf[end-crcBytes:]) {
		return ErrDamaged
	}
	r.total += uint64(end)
	if isLast && (binary.LittleEndian.Uint64(r.buf[end:]) != r.total || string(r.buf[end+8:r.filled]) != magic) {
		return ErrDamaged
	}
	r.block, r.isLast = r.buf[:end-crcBytes], isLast
	return nil
}
