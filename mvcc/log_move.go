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
	// is slow or a snapshot needs them. Beyond that, new values are written to their rows.
	moveBacklogBytesMax = 64 << 20

	// unflushedLogBytesMax bounds what a restart has to apply again. References fill no memtable.
	unflushedLogBytesMax = 32 << 20

	// moveFreeBytesMin is the disk space that a move leaves free unless it gains some, which it
	// does not while the log has the segment too. A startup needs 32 MB.
	moveFreeBytesMin = 48 << 20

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
	f, err := s.moveOldest(0, s.logFiles.loggedBytes.Load()-s.o.logFileBytesMax(), math.MaxInt64, stop)
	return f != nil, err
}

// reclaimLogFiles gives up each current segment for whose values the disk has space.
func (s *Store) reclaimLogFiles(ctx context.Context, freeBytes func() uint64) error {
	now := s.logFiles.loggedBytes.Load()
	for fromRev := uint64(0); ; {
		f, err := s.moveOldest(fromRev, now, int64(min(freeBytes(), math.MaxInt64)), ctx.Done())
		if f == nil || err != nil {
			return cmp.Or(ctx.Err(), err)
		}
		fromRev = f.firstRev + 1
	}
}

// moveOldest is MoveLogValues for the first file from a revision on, if that was linked when at
// most loggedBytes had been logged. It returns that file, which stays if the disk lacks the space
// for its values.
func (s *Store) moveOldest(fromRev uint64, loggedBytes, freeBytes int64, stop <-chan struct{}) (f *logFile, err error) {
	s.moveMu.Lock()
	defer s.moveMu.Unlock()
	l := s.logFiles
	f = l.closeOldest(fromRev, loggedBytes, s.Revision())
	if spareBytes := max(0, freeBytes-moveFreeBytesMin); f != nil && f.sizeBytes > spareBytes {
		if l.isFreedByMove(f) {
			spareBytes = max(spareBytes, min(freeBytes, f.sizeBytes)/2)
		}
		if n, err := s.referencedBytes(f); err != nil || n > spareBytes {
			return f, errors.Join(err, l.removeMoved())
		}
	}
	if f != nil {
		if err := s.moveValues(f, stop); err != nil {
			return nil, err
		}
		if err := s.flushUntil(stop); err != nil {
			return nil, err
		}
		l.markMoved(f)
	} else if l.needsFlush(s.loggedAtFlush) {
		err = s.flushUntil(stop)
	}
	return f, errors.Join(err, l.removeMoved())
}

// closeOldest closes the first file from a revision on that is not moved, unless it is too young.
// It returns that file once its references are in Pebble, which has the revisions up to committed.
func (l *logFiles) closeOldest(fromRev uint64, loggedBytes int64, committed uint64) *logFile {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range l.files {
		if f.moveNumber != 0 || f.firstRev < fromRev {
			continue
		}
		if f.loggedBefore > loggedBytes {
			return nil
		}
		if f.isClosed = true; f.lastRev > committed {
			return nil
		}
		return f
	}
	return nil
}

// isFreedByMove reports whether a move gives the space of a file back at once: the log has dropped
// it, and no reader is holding up the removal of another.
func (l *logFiles) isFreedByMove(f *logFile) bool {
	info, err := l.o.FS.Stat(l.path(f.firstRev))
	if err != nil {
		return false
	}
	if stat, ok := info.Sys().(*syscall.Stat_t); ok && stat.Nlink > 1 {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return !slices.ContainsFunc(l.files, func(f *logFile) bool { return f.moveNumber != 0 })
}

// needsFlush reports whether the newest references are far from a flush.
func (l *logFiles) needsFlush(loggedAtFlush int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.files) > 0 && l.files[len(l.files)-1].isUnsynced && l.loggedBytes.Load()-loggedAtFlush > unflushedLogBytesMax
}

func (s *Store) flushUntil(stop <-chan struct{}) error {
	s.loggedAtFlush = s.logFiles.loggedBytes.Load()
	flushed, err := s.db.AsyncFlush()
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

// markMoved records that no durable row refers to a file any more.
func (l *logFiles) markMoved(f *logFile) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.moveCount++
	f.moveNumber, f.isUnsynced = l.moveCount, false
}

// removeMoved removes the moved files that no reader needs. If a crash undoes that, the next
// process finds no reference to them, and removes them again.
func (l *logFiles) removeMoved() error {
	for {
		l.mu.Lock()
		i := slices.IndexFunc(l.files, func(f *logFile) bool { return f.moveNumber != 0 && !l.isPinned(f) })
		if i < 0 {
			l.mu.Unlock()
			return nil
		}
		path := l.path(l.files[i].firstRev)
		l.mu.Unlock()
		if err := l.o.FS.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		l.mu.Lock()
		l.files = slices.Delete(l.files, i, i+1) // meanwhile, files were only appended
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

// referencedBytes returns the size of the values that remain in a closed file.
func (s *Store) referencedBytes(f *logFile) (n int64, err error) {
	it, err := s.db.NewIter(f.valueRows())
	if err != nil {
		return 0, err
	}
	for ok := it.First(); ok; ok = it.Next() {
		if row := it.LazyValue(); row.Len() == referenceLen {
			if value, err := it.ValueAndErr(); err == nil { // Close returns any error
				n += int64(decodeReference(value).length)
			}
		}
	}
	return n, it.Close()
}

// moveValues replaces the references to a closed file by their values. It waits for its own
// flushes: if it filled the memtables, Pebble would make apply wait too.
func (s *Store) moveValues(f *logFile, stop <-chan struct{}) (err error) {
	bounds := f.valueRows()
	it, err := s.db.NewIter(bounds)
	if err != nil {
		return err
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
		value, err := values.current(it)
		if err != nil {
			return err
		}
		step, buf = append(step, movedRow{[rowKeyLen]byte(it.Key()), len(buf), len(buf) + len(value)}), append(buf, value...)
		if len(step) >= moveStepRows || len(buf) >= moveStepBytes {
			if err := s.replaceRows(batch, bounds, step, buf); err != nil {
				return err
			}
			if unflushedBytes += uint64(len(buf)); unflushedBytes >= cmp.Or(s.o.MemTableBytes, memTableBytesDefault)/2 {
				if err := s.flushUntil(stop); err != nil {
					return err
				}
				unflushedBytes = 0
			}
			if step, buf = step[:0], buf[:0]; s.o.PauseMove != nil {
				s.o.PauseMove()
			}
		}
	}
	if err := it.Error(); err != nil {
		return err
	}
	return s.replaceRows(batch, bounds, step, buf)
}

// replaceRows writes those of the rows that apply has not deleted meanwhile.
func (s *Store) replaceRows(batch *pebble.Batch, bounds *pebble.IterOptions, rows []movedRow, buf []byte) (err error) {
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
