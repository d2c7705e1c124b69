package raftlog

import (
	"errors"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/redoubt-db/redoubt/replica/disk"
	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// rotate closes the segment that is written and begins the next.
func (l *Log) rotate() error {
	if err := l.syncWritten(); err != nil {
		return err
	}
	s := l.active()
	out := s.writeFile
	s.writeFile, s.directIOBuf = nil, nil
	if err := out.Close(); err != nil {
		return err
	}
	if err := l.begin(prevSegmentLink{salt: s.salt, endOffset: s.endOffset, lastRecordSeq: l.lastRecordSeq}, l.head()); err != nil {
		return err
	}
	return l.extent.storeDurably(l.active().extentWith(0))
}

// begin makes the next segment and writes to it from now on. The segment begins with the head, and
// with the records at the end of the log that startup has to write again.
func (l *Log) begin(previous prevSegmentLink, records ...*recordBuilder) error {
	h := segmentHeader{segmentNumber: 1, salt: newSalt(), previous: previous}
	if len(l.segments) > 0 {
		h.segmentNumber = l.active().number + 1
	}
	content := [][]byte{nil}
	seq := previous.lastRecordSeq
	end := int64(segmentHeaderLen)
	for _, b := range records {
		seq++
		rec, err := b.seal(h.salt, seq, end, syncState{defersSyncs: l.deferredSync.deferring})
		if err != nil {
			return err
		}
		content, end = append(content, rec), end+int64(len(rec))
	}
	h.initialEndOffset = end
	content[0] = h.encode()
	s, err := l.create(h.segmentNumber, h.salt, content)
	if err != nil {
		return err
	}
	l.mu.Lock()
	l.segments = append(l.segments, s)
	l.lastRecordSeq = previous.lastRecordSeq
	l.mu.Unlock()
	offset := int64(segmentHeaderLen)
	for i, b := range records {
		if err := l.apply(s, offset, b.body()); err != nil {
			return err
		}
		offset += int64(len(content[i+1]))
	}
	return nil
}

// head returns the first items of a segment: everything known except entries, so that earlier
// segments can be removed.
func (l *Log) head() *recordBuilder {
	b, c := newBuilder(), &l.contents
	b.node(l.nodeID)
	if c.encodedBootstrap != nil {
		b.bytes(kindBootstrap, c.encodedBootstrap)
	}
	if c.state != (raftmsg.HardState{}) {
		b.state(c.state)
	}
	if c.encodedSnapshot != nil {
		b.bytes(kindSnapshot, c.encodedSnapshot)
	}
	b.words(kindRange, c.firstIndex, c.lastIndex)
	return b
}

// create makes a segment with its first records. It gets its name only when all of that is on disk,
// so a segment without a whole header is damaged.
func (l *Log) create(number, salt uint64, content [][]byte) (*segment, error) {
	s := &segment{number: number, salt: salt, path: filepath.Join(l.dir, segmentName(number))}
	from := filepath.Join(l.dir, spareName)
	f, zeroed := l.spareSegment.take()
	if f == nil {
		var err error
		from = s.path + newSuffix
		if f, err = l.fs.Create(from); err != nil {
			return nil, err
		}
	}
	s.writeFile, s.syncFile = f, f.SyncData
	if sync := s.syncFile; l.syncDelay > 0 {
		s.syncFile = func() error {
			time.Sleep(l.syncDelay)
			return sync()
		}
	}
	err := l.writeFirst(s, content)
	if err == nil {
		err = f.Sync()
	}
	if err == nil {
		err = l.fs.Rename(from, s.path)
	}
	if err == nil {
		err = l.syncDir()
	}
	if err != nil {
		return nil, errors.Join(err, s.writeFile.Close())
	}
	s.initialEndOffset, s.zeroedUpToOffset = s.endOffset, max(s.endOffset, zeroed)
	return s, nil
}

// writeFirst writes the first records of a segment, with direct I/O if possible.
func (l *Log) writeFirst(s *segment, content [][]byte) error {
	all := slices.Concat(content...)
	if !l.deferSyncs && l.syncDelay == 0 && l.setDirectIO(s.writeFile, true) == nil {
		s.directIOBuf = new(directIOBuffer)
	}
	err := s.write(all, 0)
	if s.directIOBuf != nil && errors.Is(err, syscall.EINVAL) {
		s.directIOBuf = nil
		if err = l.setDirectIO(s.writeFile, false); err == nil {
			err = s.write(all, 0)
		}
	}
	s.endOffset = int64(len(all))
	return err
}

// drop removes the leading segments that hold no live entry. The range of the log must be on disk.
func (l *Log) drop() error {
	n := l.droppable()
	if n == 0 {
		return nil
	}
	l.filesMu.Lock()
	defer l.filesMu.Unlock()
	l.mu.Lock()
	gone := slices.Clone(l.segments[:n])
	l.segments = slices.Delete(l.segments, 0, n)
	l.mu.Unlock()
	for _, s := range gone {
		if err := errors.Join(s.close(), l.fs.Remove(s.path)); err != nil {
			return err
		}
	}
	return l.syncDir()
}

// droppable counts the leading segments that hold no live entry.
func (l *Log) droppable() int {
	needed := l.active().number
	if s := l.contents.oldest(); s != nil {
		needed = s.number
	}
	return slices.IndexFunc(l.segments, func(s *segment) bool { return s.number >= needed })
}

func (l *Log) syncDir() error { return disk.SyncDir(l.fs, l.dir) }
