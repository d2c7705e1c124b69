package raftlog

import (
	"errors"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/replica/disk"
)

const (
	spareName         = "spare" + segmentSuffix + newSuffix
	sparePiece        = 128 << 10             // bytes written at once; a save waits for one piece at most
	spareFreeFactor   = 16                    // the disk must have this many times its size free
	sparePause        = 8                     // the pause after a piece, as a multiple of the time that it took; saves go first
	spareWait         = 20 * time.Millisecond // at most
	spareStartDivisor = 8                     // a spare is begun when this part of the segment is full: an eighth
)

// spareSegment is the file of the next segment. It is filled with zeros while the current segment
// is written, if that one holds small records.
//
// Writing the zeros a MiB at a time in the current file would make a save wait for 7 ms in a group
// of three: for the zeros, and then for the file system's journal, which records the new blocks.
// All members would wait at the same moment, since their logs are alike.
type spareSegment struct {
	workers sync.WaitGroup
	closing atomic.Bool

	mu           sync.Mutex
	beingCreated bool
	file         disk.File // nil if there is none, or not yet
	fileSize     int64
}

// prepareNext starts to make a spare if it is time. The caller holds writeMu. During a rotation
// the previous spare may still have its name.
func (l *Log) prepareNext(s *segment, record int) {
	if s.spareStarted || l.rotation.inProgress || s.endOffset < l.segmentBytes/spareStartDivisor || record >= zeroSkip {
		return
	}
	s.spareStarted = true
	if !l.spareSegment.begin() {
		return
	}
	l.spareSegment.workers.Add(1)
	direct := s.directIOBuf != nil // the next segment will be written in the same way
	l.runInBackground(func() {
		defer l.spareSegment.workers.Done()
		l.makeSpare(direct)
	})
}

// begin reports whether a spare is to be made: there is none, and none is being made.
func (s *spareSegment) begin() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.beingCreated || s.file != nil {
		return false
	}
	s.beingCreated = true
	return true
}

func (s *spareSegment) exists() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.file != nil
}

// makeSpare makes a spare. If that fails there is none, and the log works without.
func (l *Log) makeSpare(direct bool) {
	size := roundUpToBlock(l.segmentBytes)
	f := l.newSpare(size, direct)
	if f == nil {
		size = 0 // otherwise the next segment would take its own file for the spare
	}
	l.spareSegment.mu.Lock()
	defer l.spareSegment.mu.Unlock()
	l.spareSegment.beingCreated = false
	l.spareSegment.file = f
	l.spareSegment.fileSize = size
}

// newSpare returns nil if no spare can be made.
func (l *Log) newSpare(size int64, direct bool) disk.File {
	if free, err := l.fs.FreeBytes(l.dir); err == nil && free < spareFreeFactor*uint64(size) {
		return nil
	}
	path := filepath.Join(l.dir, spareName)
	f, err := l.fs.Create(path)
	if err != nil {
		return nil
	}
	if err := l.fillSpare(f, size, direct); err != nil {
		_ = errors.Join(f.Close(), l.fs.Remove(path)) // if this fails, the next start removes the file
		return nil
	}
	return f
}

var errClosing = errors.New("raftlog: the log is being closed")

func (l *Log) fillSpare(f disk.File, size int64, direct bool) error {
	if direct {
		if err := l.setDirectIO(f, true); err != nil {
			return err
		}
	}
	for at := int64(0); at < size; {
		if l.spareSegment.closing.Load() {
			return errClosing
		}
		start := time.Now()
		n, err := f.WriteAt(l.zeroBuf[:min(sparePiece, size-at)], at)
		if err != nil {
			return err
		}
		at += int64(n)
		l.sleep(min(sparePause*time.Since(start), spareWait))
	}
	return f.Sync()
}

// take returns the spare and its size, or nil.
func (s *spareSegment) take() (disk.File, int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f, size := s.file, s.fileSize
	s.file, s.fileSize = nil, 0
	return f, size
}

// closeSpare removes the spare, or leaves that to the next start. It returns when none is being
// made.
func (l *Log) closeSpare(remove bool) error {
	l.spareSegment.closing.Store(true)
	l.spareSegment.workers.Wait()
	f, _ := l.spareSegment.take()
	if f == nil {
		return nil
	}
	err := f.Close()
	if remove {
		err = errors.Join(err, l.fs.Remove(filepath.Join(l.dir, spareName)))
	}
	return err
}
