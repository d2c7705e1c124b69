package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"sync"

	"github.com/redoubt-db/redoubt/replica/disk"
)

// Each segment says where the previous one ends, but nothing follows the newest. If that is removed
// or truncated, the rest is a valid log. So the file "extent" says how far the log reaches at
// least.
//
// It is written only after what it describes is synced, so an old version of it is still true. That
// is why it needs no sync for a record, and why releases that do not know it can use the log. Most
// records do not even write it: they overwrite zeros, which the size of the file covers already.
// If it is missing or damaged, it is ignored.
const (
	extentName = "extent"
	extentLen  = 3*8 + 4 // the fields of logExtent, and their checksum
)

// logExtent is a lower bound of what is on disk.
type logExtent struct {
	segmentNumber uint64
	fileSize      int64 // of that segment
	endOffset     int64 // of its records
}

// extentWith returns the extent of the log once length more bytes of records are synced.
func (s *segment) extentWith(length int) logExtent {
	end := s.endOffset + int64(length)
	return logExtent{s.number, max(end, s.zeroedUpToOffset), end}
}

func (e logExtent) encode() []byte {
	b := make([]byte, 0, extentLen)
	for _, n := range []uint64{e.segmentNumber, uint64(e.fileSize), uint64(e.endOffset)} {
		b = binary.LittleEndian.AppendUint64(b, n)
	}
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)))
}

// readExtent returns the zero extent if there is no valid one.
func (l *Log) readExtent() (logExtent, error) {
	b := make([]byte, extentLen)
	f, err := l.fs.Open(filepath.Join(l.dir, extentName))
	if err == nil {
		err = errors.Join(readFull(f, b, 0), f.Close())
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) && !errors.Is(err, io.ErrUnexpectedEOF) {
		return logExtent{}, err
	}
	word := binary.LittleEndian.Uint64
	if e := (logExtent{word(b), int64(word(b[8:])), int64(word(b[16:]))}); string(e.encode()) == string(b) {
		return e, nil
	}
	return logExtent{}, nil
}

// checkExtent fails if the log is shorter than it once was.
func (r *logRecovery) checkExtent() error {
	want, err := r.log.readExtent()
	path := filepath.Join(r.log.dir, segmentName(want.segmentNumber))
	switch found := r.foundExtent; {
	case err != nil || found.segmentNumber > want.segmentNumber:
		return err
	case found.segmentNumber < want.segmentNumber:
		return fmt.Errorf("%w: %s is missing", ErrDamaged, path)
	case found.fileSize < want.fileSize:
		return fmt.Errorf("%w: %s has %d of at least %d bytes", ErrDamaged, path, found.fileSize, want.fileSize)
	case found.endOffset < want.endOffset:
		return fmt.Errorf("%w: %s has lost its records from offset %d on", ErrDamaged, path, found.endOffset)
	}
	return nil
}

// extentFile writes the file. No other lock is taken while mu is held.
type extentFile struct {
	mu     sync.Mutex
	file   disk.File
	stored logExtent
}

// createExtent writes the file for a log that has just begun a segment.
func (l *Log) createExtent() (err error) {
	if l.extent.file, err = l.fs.Create(filepath.Join(l.dir, extentName)); err != nil {
		return err
	}
	if err = l.extent.storeDurably(l.active().extentWith(0)); err == nil {
		err = l.syncDir()
	}
	return err
}

// storeIfGrown records an extent that has been synced, if the segment's file has grown.
func (f *extentFile) storeIfGrown(e logExtent) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if e.segmentNumber != f.stored.segmentNumber || e.fileSize <= f.stored.fileSize {
		return nil
	}
	return f.store(e)
}

// storeDurably records an extent that has been synced.
func (f *extentFile) storeDurably(e logExtent) error {
	f.mu.Lock()
	err := f.store(e)
	f.mu.Unlock() // saves need it
	if err != nil {
		return err
	}
	return f.file.SyncData()
}

func (f *extentFile) store(e logExtent) error {
	f.stored = e
	_, err := f.file.WriteAt(e.encode(), 0)
	return err
}

func (f *extentFile) close() error {
	if f.file == nil {
		return nil
	}
	return f.file.Close()
}
