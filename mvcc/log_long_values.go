package mvcc

import (
	"errors"
	"slices"
)

// A long value is never moved into its row. It would fill Pebble's memtables, and apply would wait
// until they are flushed. Instead, its segment stays after the other values have moved, and ages
// again. When enough of the segment is garbage, a copy with only the long values replaces it. They
// keep their offsets, so no row changes:
//
//	a LONG b c LONG d      a and c move, b and d were deleted      . LONG . . LONG .
//
// The copy is made when a moved file would be removed: after the flush, and after earlier readers.

// movedBytesMax is the longest value that is moved into its row. Apply waits meanwhile.
const movedBytesMax = 1 << 20

func (o *Options) allowsLongReferences() bool {
	return o.AllowsLongReferences != nil && o.AllowsLongReferences()
}

func totalLength(refs []logReference) (bytes int64) {
	for _, ref := range refs {
		bytes += int64(ref.length)
	}
	return bytes
}

// isWorthShrinking reports whether a copy of a closed file with only these values frees enough.
func (l *logFiles) isWorthShrinking(f *logFile, refs []logReference) bool {
	return totalLength(refs) <= f.sizeBytes-f.sizeBytes/shrinkGainDivisor && l.isLastLink(f)
}

// keep lets a file with long values age again. It needs Store.moveMu.
func (l *logFiles) keep(f *logFile, hasFailed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f.isLongOnly, f.isShrunk, f.hasFailed = true, false, hasFailed
	f.moveNumber, f.longValues = 0, nil
	// The extra age spaces the examinations even if Options.LogFileBytesMax is 0.
	f.loggedBefore = l.loggedBytes.Load() + f.sizeBytes
}

// keepLongValues drops all other bytes of a moved file that no reader needs. It needs Store.moveMu.
func (l *logFiles) keepLongValues(f *logFile) error {
	err := l.replace(f, nil)
	l.keep(f, err != nil)
	return err
}

// replace replaces a moved file by one that has only its long values and some others, at their
// offsets, and holes between them. It needs Store.moveMu.
func (l *logFiles) replace(f *logFile, others []logReference) error {
	refs, temp := slices.Concat(f.longValues, others), l.o.FS.PathJoin(l.o.Dir, shrinkTempName)
	// A crash may undo the rename, which is harmless. Only the long values have to survive one.
	err := l.copyValues(temp, refs, len(f.longValues) > 0)
	if err == nil {
		err = l.o.FS.Rename(temp, l.path(f.firstRev))
	}
	if err != nil {
		l.o.reportFileError(err)
		return errors.Join(err, l.o.FS.Remove(temp))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	f.isShrunk, f.sizeBytes = true, totalLength(refs)
	return nil
}
