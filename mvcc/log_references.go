package mvcc

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"slices"
	"unsafe"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// This file writes and reads v rows that refer to a segment of the log: see log_files.go. Such a
// row is recognized by its length, since every value in a v row is longer than inlineMax. It never
// leaves the store, and no hash covers it.

const (
	referenceLen = 8 + 8 + 4 + 4

	referencedBytesMin = 1 << 10 // a shorter value saves less than moving it would cost
	referencedBytesMax = 1 << 30 // no entry is longer
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// logReference says where a value is. Its row has these fields in big endian.
type logReference struct {
	fileRev  uint64 // logFile.firstRev
	offset   int64
	length   uint32
	checksum uint32 // CRC32C of the value
}

func (r logReference) append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, r.fileRev), uint64(r.offset))
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(dst, r.length), r.checksum)
}

func decodeReference(row []byte) logReference {
	be := binary.BigEndian
	return logReference{be.Uint64(row), int64(be.Uint64(row[8:])), be.Uint32(row[16:]), be.Uint32(row[20:])}
}

// currentReference returns the iterator's v row if that is a reference. It reads no other value.
// After an error it returns false, and the iterator has the error.
func currentReference(it rowIterator) ([]byte, bool) {
	if row := it.LazyValue(); row.Len() != referenceLen {
		return nil, false
	}
	row, err := it.ValueAndErr()
	return row, err == nil
}

// logEntry is the entry that a batch is applying.
type logEntry struct {
	index uint64
	data  []byte

	wasLocated bool
	file       *logFile // nil if values cannot stay in the log
	fileOffset int64    // of data
}

// linkedSegment is the segment of the last entry that was located.
type linkedSegment struct {
	path string
	file *logFile // nil if it could not be linked
}

// SetEntry names the log entry from which the following transactions come, until the next call or
// Commit. Long values that are slices of data may then stay in the log: see Options.LocateEntry.
func (b *Batch) SetEntry(index uint64, data []byte) {
	b.entry = logEntry{index: index, data: data}
	b.store.logFiles.loggedBytes.Add(int64(len(data)) + b.store.o.EntryOverheadBytes)
}

// rangeOf returns where a value is in the entry, or an empty range if it should get no reference.
func (e *logEntry) rangeOf(value []byte) (start, end int) {
	if len(value) < referencedBytesMin || len(value) > min(referencedBytesMax, len(e.data)) {
		return 0, 0
	}
	offset := uintptr(unsafe.Pointer(&value[0])) - uintptr(unsafe.Pointer(&e.data[0]))
	if offset > uintptr(len(e.data)-len(value)) {
		return 0, 0
	}
	return int(offset), int(offset) + len(value)
}

// reference returns the reference to the value of a v row, or false if the row must hold the value.
func (b *Batch) reference(row *pendingRow, value []byte) (logReference, bool) {
	e := &b.entry
	if len(value) > movedBytesMax && !b.store.o.allowsLongReferences() {
		return logReference{}, false
	}
	if row.bufEnd == 0 || !bytes.Equal(value, e.data[row.bufStart:row.bufEnd]) {
		return logReference{}, false
	}
	if !e.wasLocated {
		e.wasLocated = true
		e.file, e.fileOffset = b.locateEntry(row.rev.Main)
	}
	if e.file == nil || !b.store.logFiles.addReference(e.file, row.rev.Main, e.fileOffset+int64(len(e.data))) {
		return logReference{}, false
	}
	return logReference{e.file.firstRev, e.fileOffset + int64(row.bufStart), uint32(len(value)), crc32.Checksum(value, castagnoli)}, true
}

// locateEntry finds the current entry in its segment, which it links if the entry is the first
// there with a reference.
func (b *Batch) locateEntry(rev uint64) (f *logFile, offset int64) {
	o, files := &b.store.o, b.store.logFiles
	if limit := o.logFileBytesMax(); limit == 0 || files.oldestAge() > limit+o.moveBacklogBytesMax {
		return nil, 0
	}
	path, offset, ok := o.LocateEntry(b.entry.index)
	if !ok || b.store.SeparateValues() != nil { // only then does Open look for missing segments
		return nil, 0
	}
	if path != b.segment.path {
		b.segment = linkedSegment{path, files.link(path, rev)}
	}
	return b.segment.file, offset
}

// valueReader turns v rows into values. It keeps the last file open. Its user must pin the files
// before it reads a row from Pebble.
type valueReader struct {
	files   *logFiles
	file    vfs.File // may be nil
	fileRev uint64
	buf     []byte
}

// value returns the value of a v row. It is valid until the next call, and no longer than the row.
func (r *valueReader) value(row []byte) ([]byte, error) {
	if len(row) != referenceLen {
		return row, nil
	}
	ref := decodeReference(row)
	if ref.length > referencedBytesMax || ref.offset < 0 {
		return nil, fmt.Errorf("reference %x: %w", row, errRecord)
	}
	r.buf = slices.Grow(r.buf[:0], int(ref.length))[:ref.length]
	err := r.read(ref)
	if err == nil && crc32.Checksum(r.buf, castagnoli) != ref.checksum {
		return nil, r.files.damaged(r.files.path(ref.fileRev), fmt.Errorf("the value at offset %d has another checksum", ref.offset))
	} else if errors.Is(err, fs.ErrNotExist) || errors.Is(err, io.EOF) {
		return nil, r.files.damaged(r.files.path(ref.fileRev), fmt.Errorf("the value at offset %d is missing: %v", ref.offset, err))
	}
	r.files.o.reportFileError(err)
	return r.buf, err
}

func (r *valueReader) read(ref logReference) error {
	if r.file == nil || r.fileRev != ref.fileRev {
		r.close()
		f, err := r.files.o.FS.Open(r.files.path(ref.fileRev))
		if err != nil {
			return err
		}
		r.file, r.fileRev = f, ref.fileRev
	}
	if n, err := r.file.ReadAt(r.buf, ref.offset); n < len(r.buf) {
		return err
	}
	return nil
}

// current returns the value of the iterator's row, which may be of any kind.
func (r *valueReader) current(it rowIterator) ([]byte, error) {
	row, err := it.ValueAndErr() // it may be in a blob file
	if err != nil || it.Key()[0] != 'v' {
		return row, err
	}
	return r.value(row)
}

func (r *valueReader) close() {
	if r.file != nil {
		_ = r.file.Close() // nothing was written
		r.file = nil
	}
}

// readValueRow returns the value of a v row, which the caller owns.
func (s *Store) readValueRow(db rowReader, rev Revision) ([]byte, error) {
	defer s.logFiles.unpin(s.logFiles.pin())
	row, err := readRow(db, 'v', rev)
	if err != nil {
		return nil, err
	}
	values := valueReader{files: s.logFiles}
	defer values.close()
	return values.value(row)
}
