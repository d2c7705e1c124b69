package raftlog

import (
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strings"
)

// logRecovery reads a log.
type logRecovery struct {
	log            *Log
	segmentNumbers []uint64 // of the segments, without a gap

	unfinishedFiles []string // segments that were never renamed
	leftoverNumbers []uint64 // segments whose removal was interrupted

	headers       []segmentHeader
	newestSegment *segment        // the newest
	linkToNewest  prevSegmentLink // how the next segment continues it
	foundExtent   logExtent
	newestSizeMax int64 // if it is not 0, the rest of the newest segment is ignored

	// maybeUnsyncedRecords has the last records, which no later record proves to be synced: one at
	// most, unless syncs were deferred. They may not be on the disk: the process may have died
	// between the write and the sync, or because the sync failed. So their segment is said to end
	// before them, and they are written again into the next segment, before anything relies on
	// them.
	maybeUnsyncedRecords []*recordBuilder
	wasDeferringSyncs    bool // the flag of the last record
}

// list finds the segments. They are removed oldest first, but after a power loss any of the
// removals may be undone. So segments before a gap are leftovers. If they are not, entries will be
// missing.
func (l *Log) list() (*logRecovery, error) {
	names, err := l.fs.List(l.dir)
	if err != nil {
		return nil, err
	}
	r := &logRecovery{log: l}
	for _, name := range names {
		if number, ok := segmentNumber(name); ok {
			r.segmentNumbers = append(r.segmentNumbers, number)
		} else if _, unfinished := segmentNumber(strings.TrimSuffix(name, newSuffix)); unfinished || name == spareName {
			r.unfinishedFiles = append(r.unfinishedFiles, name)
		}
	}
	slices.Sort(r.segmentNumbers)
	r.setSegments(r.segmentNumbers)
	return r, nil
}

// setSegments divides ascending numbers at their last gap.
func (r *logRecovery) setSegments(numbers []uint64) {
	first := max(0, len(numbers)-1)
	for first > 0 && numbers[first-1] == numbers[first]-1 {
		first--
	}
	r.leftoverNumbers, r.segmentNumbers = numbers[:first], numbers[first:]
}

// read reads all segments, and returns the highest term.
func (r *logRecovery) read() (term uint64, err error) {
	for i := range r.segmentNumbers {
		if err := r.open(i, r.header); err != nil {
			return 0, err
		}
	}
	for i := range r.segmentNumbers {
		if err := r.open(i, r.segment); err != nil {
			return 0, err
		}
	}
	return r.checkComplete()
}

// open calls f with the file of a segment.
func (r *logRecovery) open(i int, read func(i int, s *segment, in *segmentScanner) error) error {
	s := &segment{number: r.segmentNumbers[i], path: filepath.Join(r.log.dir, segmentName(r.segmentNumbers[i]))}
	f, err := r.log.fs.Open(s.path)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err == nil {
		err = read(i, s, &segmentScanner{in: f, fileSize: info.Size()})
	}
	if err == nil || errors.Is(err, ErrDamaged) || errors.Is(err, ErrNewer) {
		return err
	}
	return fmt.Errorf("raftlog: read %s: %w", s.path, err)
}

func (r *logRecovery) header(i int, s *segment, in *segmentScanner) error {
	if in.fileSize < segmentHeaderLen {
		return r.damaged(i, 0)
	}
	var b [segmentHeaderLen]byte
	if err := readFull(in.in, b[:], 0); err != nil {
		return err
	}
	h, err := decodeSegmentHeader(b[:])
	switch {
	case errors.Is(err, errHeader):
		return r.damaged(i, 0)
	case err != nil:
		return fmt.Errorf("%w: %s", err, s.path)
	case h.segmentNumber != s.number || i > 0 && h.previous.salt != r.headers[i-1].salt || i > 0 && h.previous.endOffset < segmentHeaderLen:
		return fmt.Errorf("%w: %s does not continue the segment before it", ErrDamaged, s.path)
	}
	r.headers = append(r.headers, h)
	return nil
}

// segment reads the records of a segment. One before the last is read up to the end that the next
// one names.
func (r *logRecovery) segment(i int, s *segment, in *segmentScanner) error {
	h := r.headers[i]
	s.salt, in.salt = h.salt, h.salt
	if i == 0 {
		r.log.lastRecordSeq = h.previous.lastRecordSeq
	}
	r.log.segments = append(r.log.segments, s)
	if i < len(r.headers)-1 {
		next := r.headers[i+1].previous
		offset, err := r.records(i, s, in, next.endOffset)
		if err == nil && (offset != next.endOffset || r.log.lastRecordSeq != next.lastRecordSeq) {
			err = r.damaged(i, offset)
		}
		return err
	}
	return r.newest(i, s, in)
}

// records applies the records up to an offset.
func (r *logRecovery) records(i int, s *segment, in *segmentScanner, end int64) (int64, error) {
	offset := int64(segmentHeaderLen)
	for offset < end {
		rec, v, err := in.check(offset, r.log.lastRecordSeq+1)
		if err != nil {
			return offset, err
		}
		if v != whole {
			return offset, r.damaged(i, offset)
		}
		if err := r.apply(i, s, rec); err != nil {
			return offset, err
		}
		offset = rec.end()
	}
	return offset, nil
}

// newest reads the newest segment, which may end anywhere after its head.
func (r *logRecovery) newest(i int, s *segment, in *segmentScanner) error {
	r.newestSegment = s
	if r.newestSizeMax > 0 {
		in.fileSize = min(in.fileSize, r.newestSizeMax)
	}
	offset := int64(segmentHeaderLen)
	initialEnd := max(r.headers[i].initialEndOffset, segmentHeaderLen+1) // the head at least
	for {
		rec, v, err := in.next(offset, r.log.lastRecordSeq+1+uint64(len(r.maybeUnsyncedRecords)))
		switch {
		case err != nil:
			return err
		case v == damaged || v == torn && offset == segmentHeaderLen:
			return r.damaged(i, offset)
		case v == torn:
			r.foundExtent = logExtent{s.number, in.fileSize, offset}
			r.linkToNewest = prevSegmentLink{salt: s.salt, endOffset: s.endOffset, lastRecordSeq: r.log.lastRecordSeq}
			return nil
		}
		if err := r.applyTail(rec.header.lastSynced()); err != nil {
			return err
		}
		r.wasDeferringSyncs = rec.header.state.defersSyncs
		if offset < initialEnd {
			err = r.apply(i, s, rec)
		} else {
			b := &recordBuilder{buf: make([]byte, recordHeaderLen, recordSize(int64(len(rec.body))))}
			b.buf = append(b.buf, rec.body...)
			r.maybeUnsyncedRecords = append(r.maybeUnsyncedRecords, b)
		}
		if err != nil {
			return err
		}
		offset = rec.end()
	}
}

// applyTail applies the records of the tail up to the one with the given number.
func (r *logRecovery) applyTail(seq uint64) error {
	for ; len(r.maybeUnsyncedRecords) > 0 && r.log.lastRecordSeq < seq; r.maybeUnsyncedRecords = r.maybeUnsyncedRecords[1:] {
		if err := r.apply(len(r.segmentNumbers)-1, r.newestSegment,
			record{offset: r.newestSegment.endOffset, body: r.maybeUnsyncedRecords[0].body()}); err != nil {
			return err
		}
	}
	return nil
}

func (r *logRecovery) apply(i int, s *segment, rec record) error {
	err := r.log.apply(s, rec.offset, rec.body)
	if err == nil || errors.Is(err, ErrNewer) || errors.Is(err, ErrDamaged) {
		return err
	}
	return fmt.Errorf("%w: %w", r.damaged(i, rec.offset), err)
}

// checkComplete fails if live entries are in no segment. It applies the tail to a copy of the
// contents, since the tail counts but must be written again before it is applied. It returns the
// highest term.
func (r *logRecovery) checkComplete() (term uint64, err error) {
	scratch := &logRecovery{log: &Log{fs: r.log.fs, dir: r.log.dir, nodeID: r.log.nodeID, contents: r.log.contents.clone()},
		segmentNumbers: r.segmentNumbers, newestSegment: r.newestSegment,
		maybeUnsyncedRecords: r.maybeUnsyncedRecords}
	if r.newestSegment != nil {
		end := r.newestSegment.endOffset
		defer func() { r.newestSegment.endOffset = end }()
	}
	if err := scratch.applyTail(math.MaxUint64); err != nil {
		return 0, err
	}
	c := &scratch.log.contents
	if c.hasMissing() {
		return 0, fmt.Errorf("%w: %s does not hold the entries from %d to %d any more",
			ErrDamaged, r.log.dir, c.firstIndex, min(c.droppedUpToIndex, c.lastIndex))
	}
	return c.state.Term, nil
}

func (r *logRecovery) damaged(i int, offset int64) error {
	return &recordError{filepath.Join(r.log.dir, segmentName(r.segmentNumbers[i])), r.segmentNumbers[i], offset}
}
