package raftlog

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"

	"github.com/redoubt-db/redoubt/replica/disk"
)

// Zeros are written ahead of the records. A sync then finds the file's size and blocks unchanged,
// and does not wait for the file system's journal. The steps grow with the segment, so that a node
// that is restarted often does not fill the disk.
const (
	zeroStepMin = 4 << 10
	zeroStepMax = 1 << 20
	zeroSkip    = 64 << 10 // a longer record costs more than the journal, and its zeros would cost as much again
)

const (
	segmentSuffix = ".raftlog"
	newSuffix     = ".new"
)

// segment is one file of the log.
type segment struct {
	number, salt     uint64
	path             string
	initialEndOffset int64 // end of the records that it was created with
	spareStarted     bool  // a spare for the next segment was made, or is being made
	endOffset        int64 // of the last record; guarded by Log.mu once the log is open

	writeFile        disk.File       // of the newest segment, which is written
	syncFile         func() error    // fdatasync, where the system has it
	directIOBuf      *directIOBuffer // nil if it is written through the kernel's cache
	zeroedUpToOffset int64           // the file has been filled with zeros up to here
	cached           cachedRecords

	readMu   sync.Mutex
	readFile disk.File // opened by the first read
}

func segmentName(number uint64) string { return fmt.Sprintf("%010d%s", number, segmentSuffix) }

// segmentNumber returns the number of a segment of that name.
func segmentNumber(name string) (uint64, bool) {
	digits, ok := strings.CutSuffix(name, segmentSuffix)
	number, err := strconv.ParseUint(digits, 10, 63)
	return number, ok && err == nil && number > 0 && segmentName(number) == name
}

// newSalt returns a number that no other segment has.
func newSalt() uint64 {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return max(1, binary.LittleEndian.Uint64(b[:]))
}

// write writes the next bytes.
func (s *segment) write(b []byte, offset int64) error {
	if s.directIOBuf != nil {
		return s.directIOBuf.write(s.writeFile, b)
	}
	_, err := s.writeFile.WriteAt(b, offset)
	return err
}

// fitsOneRequest reports whether a record can be written and synced by one request to the kernel.
// It cannot if the file has to grow, since submitting the request would wait for that.
func (s *segment) fitsOneRequest(length int) bool {
	return s.directIOBuf != nil && s.endOffset+int64(length) <= s.zeroedUpToOffset && length < zeroSkip && s.directIOBuf.fits(length)
}

// writeFilled writes and syncs the filled blocks with blocking calls.
func (s *segment) writeFilled() error {
	if _, err := s.writeFile.WriteAt(s.directIOBuf.aligned(), s.directIOBuf.fileOffset); err != nil {
		return err
	}
	return s.syncFile()
}

// preallocate writes zeros for a record of that length, and some more, if the file has none left.
func (s *segment) preallocate(length, limit int64, zeros []byte) error {
	end := s.endOffset + length
	if end <= s.zeroedUpToOffset {
		return nil
	}
	at := max(s.zeroedUpToOffset, s.endOffset)
	if length >= zeroSkip {
		s.zeroedUpToOffset = end
		return nil
	}
	until := max(end, min(end+min(max(end, zeroStepMin), zeroStepMax), limit))
	if s.directIOBuf != nil { // its last block is there, filled with zeros
		at, until = roundUpToBlock(at), roundUpToBlock(until)
	}
	for at < until {
		n := min(int64(len(zeros)), until-at)
		if _, err := s.writeFile.WriteAt(zeros[:n], at); err != nil {
			return err
		}
		at += n
	}
	s.zeroedUpToOffset = until
	return nil
}

// reader returns the file for reading.
func (s *segment) reader(fs disk.FS) (disk.File, error) {
	s.readMu.Lock()
	defer s.readMu.Unlock()
	if s.readFile == nil {
		f, err := fs.Open(s.path)
		if err != nil {
			return nil, err
		}
		s.readFile = f
	}
	return s.readFile, nil
}

// close closes the files that are open.
func (s *segment) close() error {
	s.readMu.Lock()
	defer s.readMu.Unlock()
	var errs []error
	if s.writeFile != nil {
		errs = append(errs, s.writeFile.Close())
	}
	if s.readFile != nil {
		errs = append(errs, s.readFile.Close())
	}
	s.writeFile, s.readFile = nil, nil
	return errors.Join(errs...)
}
