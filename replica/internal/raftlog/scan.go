package raftlog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
)

// segmentScanner reads the records of one segment.
type segmentScanner struct {
	in            io.ReaderAt
	fileSize      int64
	salt          uint64
	buf           []byte // the bytes of the file from bufFileOffset on
	bufFileOffset int64
}

const scanBytes = 1 << 20 // read at a time, unless a record is longer

// bytes returns n bytes at an offset, all within the file. The slice is the scanner's.
func (s *segmentScanner) bytes(offset, n int64) ([]byte, error) {
	if offset < s.bufFileOffset || offset+n > s.bufFileOffset+int64(len(s.buf)) {
		want := min(max(n, scanBytes), s.fileSize-offset)
		if int64(cap(s.buf)) < want {
			s.buf = make([]byte, want)
		}
		s.buf, s.bufFileOffset = s.buf[:want], offset
		if err := readFull(s.in, s.buf, offset); err != nil {
			s.buf = s.buf[:0]
			return nil, err
		}
	}
	return s.buf[offset-s.bufFileOffset : offset-s.bufFileOffset+n], nil
}

// readFull reads all of b, or fails.
func readFull(in io.ReaderAt, b []byte, offset int64) error {
	for len(b) > 0 {
		n, err := in.ReadAt(b, offset)
		b, offset = b[n:], offset+int64(n)
		switch {
		case len(b) == 0:
		case err != nil && !errors.Is(err, io.EOF):
			return err
		case n == 0:
			return io.ErrUnexpectedEOF
		}
	}
	return nil
}

// recordStatus describes the bytes at an offset of a segment.
type recordStatus uint8

const (
	whole   recordStatus = iota + 1 // a complete record
	torn                            // nothing, or the rest of the last record after a loss of power
	damaged                         // bytes that nobody wrote
)

// record is a complete record.
type record struct {
	offset int64
	header recordHeader
	body   []byte // the scanner's
}

func (r record) end() int64 { return r.offset + recordSize(int64(len(r.body))) }

// next returns the record at an offset, which must have the expected number.
func (s *segmentScanner) next(offset int64, seq uint64) (r record, v recordStatus, err error) {
	r, v, err = s.check(offset, seq)
	if v == torn && err == nil {
		later, err := s.hasLaterRecord(offset+recordAlign, seq)
		if err != nil || later {
			return r, damaged, err
		}
	}
	return r, v, err
}

// check classifies a record without looking at later ones.
//
// Power may fail while the last record is written. Then some of its sectors are zero, or the file
// ends before them, since a segment is written once, sequentially, over zeros. The header says how
// many sectors are zero on purpose. If a checksum is wrong and no more sectors than that are zero,
// the record is damaged. Damage that looks like a lost sector, that is, a whole sector of zeros, is
// not detected.
func (s *segmentScanner) check(offset int64, seq uint64) (r record, v recordStatus, err error) {
	if s.fileSize-offset < recordHeaderLen {
		return r, torn, nil
	}
	b, err := s.bytes(offset, recordHeaderLen)
	if err != nil {
		return r, 0, err
	}
	h, ok := decodeRecordHeader(b, s.salt)
	switch {
	case !ok && h.checksum == 0:
		return r, torn, nil
	case !ok || h.seq != seq:
		return r, damaged, nil
	}
	size := recordSize(int64(h.bodyLen))
	if s.fileSize-offset < size {
		return r, torn, nil
	}
	if b, err = s.bytes(offset, size); err != nil {
		return r, 0, err
	}
	r = record{offset: offset, header: h, body: b[recordHeaderLen : recordHeaderLen+h.bodyLen]}
	trailer := binary.LittleEndian.Uint32(b[size-recordTrailerLen:])
	sum, ok := bodySum(b, r.body, true)
	switch {
	case ok && sum == trailer && zero(b[recordHeaderLen+int64(h.bodyLen):size-recordTrailerLen]):
		return r, whole, nil
	case trailer == 0 || zeroSectors(b, offset) > h.zeroSectorCount:
		return r, torn, nil
	}
	return r, damaged, nil
}

// hasLaterRecord reports whether a record at or after an offset was written when the one with the
// given number had been synced.
func (s *segmentScanner) hasLaterRecord(offset int64, seq uint64) (bool, error) {
	var salt [8]byte
	binary.LittleEndian.PutUint64(salt[:], s.salt)
	for s.fileSize-offset >= recordHeaderLen {
		n := min(scanBytes, s.fileSize-offset)
		b, err := s.bytes(offset, n)
		if err != nil {
			return false, err
		}
		for at := 0; ; at++ {
			i := bytes.Index(b[at:], salt[:])
			if i < 0 || at+i+recordHeaderLen > len(b) {
				break
			}
			at += i
			if h, ok := decodeRecordHeader(b[at:at+recordHeaderLen], s.salt); ok && h.lastSynced() >= seq {
				return true, nil
			}
		}
		if n < scanBytes {
			break
		}
		offset += n - recordHeaderLen
	}
	return false, nil
}
