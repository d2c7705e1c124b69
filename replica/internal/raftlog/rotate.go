package raftlog

import (
	"errors"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/redoubt-db/redoubt/replica/aio"
	"github.com/redoubt-db/redoubt/replica/disk"
	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// A new segment takes a file, a rename and three syncs, and no save waits for those. But its header
// has to say where the previous segment ends, and it counts only once its name is on disk. So in
// between, records are written to both files:
//
//	0000000007.raftlog       ... a b | c d
//	0000000008.raftlog.new      head   c d        its header says that 7 ends after b
//	0000000008.raftlog          head   c d e f    from e on, 7 is no longer written
//
// After a crash, startup finds c and d in 8 if that has its name, and otherwise in 7.
//
// Naming the file in advance would avoid the copies. But earlier releases would reject a segment
// without a header, and a header that was lost would look like one that was never written.
const (
	// A rotation begins when only this part of the segment is left, for the saves in the meantime.
	rotationMarginDivisor = 64
	// Saves do wait when a segment has reached this multiple of its size, since offsets have 32
	// bits.
	overgrowthFactor = 64
)

// rotation is the change to the next segment. It is guarded by Log.writeMu.
type rotation struct {
	inProgress bool
	successor  *segment // gets a copy of each record; nil until its header is written
}

// unlockWrites releases writeMu, and starts a rotation if one is due.
func (l *Log) unlockWrites() {
	starts := !l.rotation.inProgress && l.writeErr == nil && l.isRotationDue()
	if starts {
		l.rotation.inProgress = true
	}
	l.writeMu.Unlock()
	if starts {
		l.runInBackground(l.rotate)
	}
}

func (l *Log) isRotationDue() bool {
	s := l.active()
	soon := s.endOffset + l.segmentBytes/rotationMarginDivisor
	return s.endOffset > s.initialEndOffset && (soon > l.segmentBytes || soon > s.zeroedUpToOffset && l.spareSegment.exists())
}

// rotate begins the next segment, concurrently with saves. If that fails, so does the next save.
func (l *Log) rotate() {
	next, path, err := l.createNext()
	if err == nil {
		err = l.changeTo(next, path)
	}
	l.writeMu.Lock()
	defer l.unlockWrites()
	if err != nil {
		_ = l.fail(err)
	}
	l.rotation.inProgress = false
	l.rotationEnded.Broadcast()
}

// changeTo makes next the active segment. Its file is still at a temporary path.
func (l *Log) changeTo(next *segment, path string) error {
	initial, err := l.startCopying(next)
	if err != nil {
		return err
	}
	// The kernel reports a write error to only one sync, which may be that of a save.
	if err := errors.Join(next.writeFile.Sync(), l.AwaitSync(), l.failure()); err != nil {
		return err
	}
	if err := l.nameDurably(next, path); err != nil {
		return err
	}
	if err := l.extent.storeDurably(initial); err != nil {
		return err
	}
	previous, withCopies := l.stopCopying()
	if err := errors.Join(l.AwaitSync(), previous.Close()); err != nil {
		return err
	}
	return l.extent.storeIfGrown(withCopies)
}

// startCopying lets next continue the log from its current end, and returns the extent of next.
func (l *Log) startCopying(next *segment) (logExtent, error) {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	l.rotation.successor = next // also after a failure, so that Close finds it
	if l.writeErr != nil {
		return logExtent{}, l.writeErr
	}
	s := l.active()
	if err := l.writeFirst(next, prevSegmentLink{s.salt, s.endOffset, l.lastRecordSeq}, l.head()); err != nil {
		return logExtent{}, l.fail(err)
	}
	return next.extentWith(0), nil
}

// copyRecord writes the staged record to the successor, where the head has taken one number.
func (l *Log) copyRecord(state syncState) error {
	next := l.rotation.successor
	rec, err := l.recordBuilder.seal(next.salt, l.lastRecordSeq+2, next.endOffset, state)
	if err == nil {
		err = next.write(rec, next.endOffset)
	}
	if err == nil {
		next.endOffset += int64(len(rec))
	}
	return err
}

// stopCopying makes the successor the active segment. It returns the previous one's file, which a
// sync may still use. The entries that are in both files are still read from the previous one.
func (l *Log) stopCopying() (previous disk.File, withCopies logExtent) {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	s, next := l.active(), l.rotation.successor
	previous = s.writeFile
	s.writeFile, s.directIOBuf = nil, nil
	l.segments, l.rotation.successor = append(l.segments, next), nil
	l.lastRecordSeq++
	if l.writeErr != nil { // the last copy may not be on disk
		return previous, logExtent{}
	}
	return previous, next.extentWith(0)
}

// begin makes the first segment of this process. It begins with the head, and with the records at
// the end of the log that startup has to write again.
func (l *Log) begin(previous prevSegmentLink, records ...*recordBuilder) error {
	s, path, err := l.createNext()
	if err != nil {
		return err
	}
	if err = l.writeFirst(s, previous, records...); err == nil {
		err = s.writeFile.Sync()
	}
	if err == nil {
		err = l.nameDurably(s, path)
	}
	if err != nil {
		return errors.Join(err, s.close())
	}
	l.segments, l.lastRecordSeq = append(l.segments, s), previous.lastRecordSeq
	s.endOffset = segmentHeaderLen
	for _, b := range records {
		if err := l.apply(s, s.endOffset, b.body()); err != nil {
			return err
		}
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

// createNext returns the next segment, and the temporary path of its file, which has no header yet.
func (l *Log) createNext() (s *segment, path string, err error) {
	s = &segment{number: 1, salt: newSalt()}
	l.mu.RLock()
	if len(l.segments) > 0 {
		s.number = l.active().number + 1
	}
	l.mu.RUnlock()
	s.path, path = filepath.Join(l.dir, segmentName(s.number)), filepath.Join(l.dir, spareName)
	if s.writeFile, s.zeroedUpToOffset = l.spareSegment.take(); s.writeFile == nil {
		path = s.path + newSuffix
		if s.writeFile, err = l.fs.Create(path); err != nil {
			return nil, "", err
		}
	}
	file := s.writeFile
	s.cached.drop = func(offset, length int64) { aio.DropCached(file, offset, length) }
	s.syncFile = file.SyncData
	if sync := s.syncFile; l.syncDelay > 0 {
		s.syncFile = func() error {
			time.Sleep(l.syncDelay)
			return sync()
		}
	}
	return s, path, nil
}

// writeFirst writes the header and the first records of a segment, with direct I/O if possible.
func (l *Log) writeFirst(s *segment, previous prevSegmentLink, records ...*recordBuilder) error {
	content, end := [][]byte{nil}, int64(segmentHeaderLen)
	for i, b := range records {
		rec, err := b.seal(s.salt, previous.lastRecordSeq+1+uint64(i), end, syncState{defersSyncs: l.deferredSync.deferring})
		if err != nil {
			return err
		}
		content, end = append(content, rec), end+int64(len(rec))
	}
	content[0] = segmentHeader{segmentNumber: s.number, salt: s.salt, previous: previous, initialEndOffset: end}.encode()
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
	s.initialEndOffset, s.endOffset = end, end
	s.zeroedUpToOffset = max(end, s.zeroedUpToOffset)
	return err
}

// nameDurably gives a segment its name. Its first records must be on disk, and so must the part of
// the previous segment that they continue. So a segment without a whole header is damaged.
func (l *Log) nameDurably(s *segment, from string) error {
	if err := l.fs.Rename(from, s.path); err != nil {
		return err
	}
	return l.syncDir()
}

func (l *Log) syncDir() error { return disk.SyncDir(l.fs, l.dir) }
