package mvcc

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io/fs"
	"math"
	"slices"
	"syscall"

	"github.com/cockroachdb/pebble/v2"
)

// This file gives up the oldest segments that the store keeps: see log_files.go. A crash may
// interrupt it anywhere, because a file is removed last:
//
//	close the file; replace each remaining reference by its value; flush; wait for earlier readers; remove the file

const (
	// moveBacklogBytesMax is how far the files may exceed Options.LogFileBytesMax, because moving
	// is slow. Beyond that, new values are written to their rows.
	moveBacklogBytesMax = 64 << 20

	// unflushedLogBytesMax bounds what a restart has to apply again. References fill no memtable.
	unflushedLogBytesMax = 32 << 20

	// moveFreeBytesMin is the disk space that a move leaves free unless it gains some, which it
	// does not while the log has the segment too. A startup needs 32 MB.
	moveFreeBytesMin = 48 << 20

	// A file is sparse if its values take at most 1/sparseDivisor of it.
	sparseDivisor = 16

	// Apply waits while this much is committed.
	moveStepRows  = 64
	moveStepBytes = 256 << 10
)

func (o *Options) logFileBytesMax() int64 {
	if o.LogFileBytesMax == nil {
		return 0
	}
	return o.LogFileBytesMax()
}

// MoveLogValues gives up the oldest segment if it is older than Options.LogFileBytesMax, after it
// has written the values that remain in it to Pebble. It reports whether it did. Call it again
// then, and otherwise several times a second. It needs no lock, and may run concurrently with
// everything except Close. It returns ErrStopped if stop is closed before the end.
func (s *Store) MoveLogValues(stop <-chan struct{}) (moved bool, err error) {
	s.moveMu.Lock()
	defer s.moveMu.Unlock()
	l := s.logFiles
	due, isScarce := l.loggedBytes.Load()-s.o.logFileBytesMax(), s.o.isDiskScarce()
	// The move of a pinned file takes space, and frees none yet.
	f := l.first(func(f *logFile) bool {
		return f.awaitsMove() && f.loggedBefore <= due && !(isScarce && l.hasSnapshot(f))
	})
	if f != nil && l.close(f, s.Revision()) {
		_, err = s.moveFile(f, math.MaxInt64, stop)
		moved = err == nil // a file that is kept is no longer due either
	} else if l.needsFlush(s.loggedAtFlush) {
		err = s.flushUntil(stop)
	}
	return moved, errors.Join(err, l.removeMoved())
}

// SweepLogFiles is MoveLogValues for the segments that their age does not select. It examines the
// next segment, and gives it up if it is sparse, since a store without writes would keep that
// forever. Otherwise it repeats the moves that have failed. Call it again if it has moved a
// segment, and otherwise about once a second.
func (s *Store) SweepLogFiles(stop <-chan struct{}) (moved bool, err error) {
	s.moveMu.Lock()
	defer s.moveMu.Unlock()
	l := s.logFiles
	isCandidate := func(f *logFile) bool { return f.awaitsMove() && (f.isClosed || f != l.files[len(l.files)-1]) }
	f := cmp.Or(l.first(func(f *logFile) bool { return isCandidate(f) && f.firstRev > s.sweptRev }), l.first(isCandidate))
	if f != nil && l.close(f, s.Revision()) {
		s.sweptRev = f.firstRev
		moved, err = s.moveFile(f, f.sizeBytes/sparseDivisor, stop)
	}
	for afterRev := uint64(0); !moved && !closed(stop); afterRev = f.firstRev {
		if f = l.first(func(f *logFile) bool { return f.hasFailed && f.firstRev > afterRev }); f == nil {
			break
		}
		moved, err = s.moveFile(f, math.MaxInt64, stop)
	}
	removeErr := l.removeMoved()
	return moved && removeErr == nil, errors.Join(err, removeErr) // the next call would select that file again
}

// reclaimLogFiles gives up each current segment for whose values the disk has space. One that fails
// does not stop the others.
func (s *Store) reclaimLogFiles(ctx context.Context, freeBytes func() uint64) (err error) {
	l := s.logFiles
	now := l.loggedBytes.Load()
	for afterRev := uint64(0); ctx.Err() == nil; {
		s.moveMu.Lock()
		f := l.first(func(f *logFile) bool { return f.firstRev > afterRev && (f.isLongOnly || f.loggedBefore <= now) })
		var moveErr error
		if f != nil && f.moveNumber == 0 && l.close(f, s.Revision()) {
			_, moveErr = s.moveFile(f, l.affordableBytes(f, int64(min(freeBytes(), math.MaxInt64))), ctx.Done())
		}
		if f != nil && f.moveNumber != 0 && freeBytes() > uint64(f.sizeBytes) {
			moveErr = l.shrink(f)
		}
		err = cmp.Or(err, moveErr, l.removeMoved())
		if s.moveMu.Unlock(); f == nil {
			return err
		}
		afterRev = f.firstRev
	}
	return ctx.Err()
}

// moveFile moves the values of a closed file durably, unless they exceed bytesMax. It reports
// whether the file can then be removed or shrunk. It needs moveMu.
func (s *Store) moveFile(f *logFile, bytesMax int64, stop <-chan struct{}) (moved bool, err error) {
	if f.sizeBytes > bytesMax {
		if exceeds, err := s.valuesExceed(f, bytesMax); err != nil || exceeds {
			return false, err
		}
	}
	l := s.logFiles
	longValues, err := s.moveValues(f, stop)
	if err == nil && len(longValues) > 0 && !l.isWorthShrinking(f, longValues) {
		l.keep(f, false)
		return false, nil
	}
	if err == nil {
		err = s.flushUntil(stop)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if f.hasFailed = err != nil && !errors.Is(err, ErrStopped); err == nil {
		l.moveCount++
		f.moveNumber, f.longValues = l.moveCount, longValues
		f.isUnsynced = f.isUnsynced && len(longValues) > 0
	}
	return err == nil, err
}

// first returns the oldest file that matches, or nil. It calls matches with mu held.
func (l *logFiles) first(matches func(*logFile) bool) *logFile {
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := slices.IndexFunc(l.files, matches); i >= 0 {
		return l.files[i]
	}
	return nil
}

// close refuses further references to a file. It reports whether the existing ones are in Pebble,
// which has the revisions up to committed.
func (l *logFiles) close(f *logFile, committed uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	f.isClosed = true
	return f.lastRev <= committed
}

// affordableBytes returns how many bytes of a closed file's values a nearly full disk should take.
func (l *logFiles) affordableBytes(f *logFile, freeBytes int64) int64 {
	l.mu.Lock()
	isPinned := l.hasSnapshot(f)
	l.mu.Unlock()
	spareBytes := max(0, freeBytes-moveFreeBytesMin)
	switch {
	case isPinned:
		return min(spareBytes, f.sizeBytes/shrinkGainDivisor)
	case l.isLastLink(f):
		return max(spareBytes, min(freeBytes, f.sizeBytes)/2)
	}
	return spareBytes
}

// isLastLink reports whether the log has dropped a file, so that its removal frees space.
func (l *logFiles) isLastLink(f *logFile) bool {
	info, err := l.o.FS.Stat(l.path(f.firstRev))
	if err != nil {
		return false
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	return !ok || stat.Nlink <= 1
}

// needsFlush reports whether the newest references are far from a flush.
func (l *logFiles) needsFlush(loggedAtFlush int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.files) > 0 && l.files[len(l.files)-1].isUnsynced && l.loggedBytes.Load()-loggedAtFlush > unflushedLogBytesMax
}

func (s *Store) flushUntil(stop <-chan struct{}) error {
	s.loggedAtFlush = s.logFiles.loggedBytes.Load()
	flushed, err := s.FlushAsync()
	if err != nil {
		return err
	}
	select {
	case <-flushed:
		return nil
	case <-stop:
		return ErrStopped
	}
}

// removeMoved removes the moved files that no reader needs. If a crash undoes that, the next
// process finds no reference to them, and removes them again. It needs Store.moveMu.
func (l *logFiles) removeMoved() (lastErr error) {
	for afterRev := uint64(0); ; {
		f := l.first(func(f *logFile) bool {
			return f.firstRev > afterRev && f.moveNumber != 0 && !l.hasReader(f) && !l.hasSnapshot(f)
		})
		if f == nil {
			return lastErr
		}
		afterRev = f.firstRev
		if len(f.longValues) > 0 {
			lastErr = cmp.Or(l.keepLongValues(f), lastErr)
			continue
		}
		if err := l.o.FS.Remove(l.path(f.firstRev)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			l.o.reportFileError(err)
			lastErr = err
			continue
		}
		l.mu.Lock()
		l.files = slices.DeleteFunc(l.files, func(other *logFile) bool { return other == f })
		l.mu.Unlock()
	}
}

// movedRow is a v row whose value was read from its file.
type movedRow struct {
	key        [rowKeyLen]byte
	start, end int // of the value in the step's buffer
}

// valueRows returns the bounds of the rows that may refer to a closed file.
func (f *logFile) valueRows() *pebble.IterOptions {
	return &pebble.IterOptions{
		LowerBound: appendRowKey(nil, 'v', Revision{Main: f.firstRev}), UpperBound: appendRowKey(nil, 'v', Revision{Main: f.lastRev + 1}),
	}
}

// valuesExceed reports whether the values that remain in a closed file take more than bytes.
func (s *Store) valuesExceed(f *logFile, bytes int64) (bool, error) {
	it, err := s.db.NewIter(f.valueRows())
	if err != nil {
		return false, err
	}
	for ok := it.First(); ok && bytes >= 0; ok = it.Next() {
		if row, ok := currentReference(it); ok {
			bytes -= int64(decodeReference(row).length)
		}
	}
	return bytes < 0, it.Close()
}

// moveValues replaces the references to a closed file by their values, and returns those to long
// values. It waits for its own flushes: if it filled the memtables, apply would have to wait too.
func (s *Store) moveValues(f *logFile, stop <-chan struct{}) (longValues []logReference, err error) {
	bounds := f.valueRows()
	it, err := s.db.NewIter(bounds)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	values := valueReader{files: s.logFiles}
	defer values.close()
	batch := s.db.NewBatch()
	defer batch.Close()
	var step []movedRow
	var buf []byte
	var unflushedBytes uint64
	for ok := it.First(); ok; ok = it.Next() {
		if row := it.LazyValue(); row.Len() != referenceLen {
			continue
		}
		row, err := it.ValueAndErr()
		if err != nil {
			return nil, err
		}
		if ref := decodeReference(row); ref.length > movedBytesMax {
			longValues = append(longValues, ref)
			continue
		}
		value, err := values.value(row)
		if err != nil {
			return nil, err
		}
		step, buf = append(step, movedRow{[rowKeyLen]byte(it.Key()), len(buf), len(buf) + len(value)}), append(buf, value...)
		if len(step) >= moveStepRows || len(buf) >= moveStepBytes {
			if err := s.replaceRows(batch, bounds, step, buf); err != nil {
				return nil, err
			}
			if unflushedBytes += uint64(len(buf)); unflushedBytes >= cmp.Or(s.o.MemTableBytes, memTableBytesDefault)/2 {
				if err := s.flushUntil(stop); err != nil {
					return nil, err
				}
				unflushedBytes = 0
			}
			if step, buf = step[:0], buf[:0]; s.o.PauseMove != nil {
				s.o.PauseMove()
			}
		}
	}
	if err := it.Error(); err != nil {
		return nil, err
	}
	return longValues, s.replaceRows(batch, bounds, step, buf)
}

// replaceRows writes those of the rows that apply has not deleted meanwhile.
func (s *Store) replaceRows(batch rowBatch, bounds *pebble.IterOptions, rows []movedRow, buf []byte) (err error) {
	s.commitMu.Lock()
	defer s.commitMu.Unlock()
	it, err := s.db.NewIter(bounds)
	if err != nil {
		return err
	}
	batch.Reset()
	for i := 0; i < len(rows) && err == nil; i++ {
		key := rows[i].key[:]
		if it.SeekGE(key) && bytes.Equal(it.Key(), key) {
			// A SingleDelete will remove the row, so two writes of it need a deletion between them.
			err = errors.Join(batch.Delete(key, nil), batch.Set(key, buf[rows[i].start:rows[i].end], nil))
		} else {
			err = it.Error() // the next seek would clear it
		}
	}
	if err := errors.Join(err, it.Close()); err != nil {
		return err
	}
	return s.commitToPebble(batch)
}
