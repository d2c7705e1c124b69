package mvcc

import (
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// This file keeps a moved segment for those who may still follow a reference to it. A reader is
// brief, and keeps all segments. A snapshot may last for hours, so it keeps only those of its time,
// and on a scarce disk only its own values in them.

const (
	shrinkTempName    = "segment.new"
	shrinkGainDivisor = 4 // a file is shrunk if that frees at least this part of it
)

// pin keeps the files of all references that the caller reads from now on, until it calls unpin
// with the result.
func (l *logFiles) pin() (moveCount uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.readersByMove[l.moveCount]++
	return l.moveCount
}

func (l *logFiles) unpin(moveCount uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.readersByMove[moveCount]--; l.readersByMove[moveCount] == 0 {
		delete(l.readersByMove, moveCount)
	}
}

// hasReader reports whether a reader may have seen a reference to a moved file. It needs mu.
func (l *logFiles) hasReader(f *logFile) bool {
	for moveCount := range l.readersByMove {
		if moveCount < f.moveNumber {
			return true
		}
	}
	return false
}

// snapshotPin names the files that existed, and were not moved, when a snapshot was taken.
type snapshotPin struct{ moveCount, firstRevMax uint64 }

func (p snapshotPin) covers(f *logFile) bool {
	return f.firstRev <= p.firstRevMax && (f.moveNumber == 0 || f.moveNumber > p.moveCount)
}

// pinSnapshot takes a snapshot, and keeps its files. Call unpinSnapshot before closing it.
func (l *logFiles) pinSnapshot(db *rowEngine) rowSnapshot {
	p := snapshotPin{moveCount: l.pin()}
	defer l.unpin(p.moveCount)
	sn := db.NewSnapshot()
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := len(l.files); n > 0 {
		p.firstRevMax = l.files[n-1].firstRev
		l.snapshots[sn] = p
	}
	return sn
}

func (l *logFiles) unpinSnapshot(sn rowSnapshot) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.snapshots, sn)
}

// hasSnapshot reports whether a snapshot may refer to a file. It needs mu.
func (l *logFiles) hasSnapshot(f *logFile) bool {
	for _, p := range l.snapshots {
		if p.covers(f) {
			return true
		}
	}
	return false
}

// shrink drops the bytes of a moved file that neither its snapshots nor its long values need. It
// needs Store.moveMu.
func (l *logFiles) shrink(f *logFile) error {
	if f.isShrunk {
		return nil
	}
	refs, ok, err := l.snapshotReferences(f)
	refs = slices.DeleteFunc(refs, func(ref logReference) bool { return slices.Contains(f.longValues, ref) })
	if err != nil || !ok || !l.isWorthShrinking(f, slices.Concat(refs, f.longValues)) {
		return err
	}
	return l.replace(f, refs)
}

// snapshotReferences returns the distinct references of all snapshots to a moved file. ok is false
// unless snapshots, and only they, keep the file.
func (l *logFiles) snapshotReferences(f *logFile) (refs []logReference, ok bool, err error) {
	var iterators []rowIterator // they stay valid if their snapshots are closed
	l.mu.Lock()
	for sn, p := range l.snapshots {
		if err == nil && p.covers(f) && !l.hasReader(f) {
			var it rowIterator
			if it, err = sn.NewIter(f.valueRows()); err == nil {
				iterators = append(iterators, it)
			}
		}
	}
	l.mu.Unlock()
	seen := map[logReference]bool{}
	for _, it := range iterators {
		for more := it.First(); more; more = it.Next() {
			if row, ok := currentReference(it); ok && !seen[decodeReference(row)] {
				refs, seen[decodeReference(row)] = append(refs, decodeReference(row)), true
			}
		}
		err = errors.Join(err, it.Close())
	}
	return refs, len(iterators) > 0, err
}

func (l *logFiles) copyValues(path string, refs []logReference, isDurable bool) error {
	out, err := l.o.FS.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	values := valueReader{files: l}
	defer values.close()
	for i := 0; i < len(refs) && err == nil; i++ {
		var value []byte
		if value, err = values.value(refs[i].append(nil)); err == nil {
			_, err = out.WriteAt(value, refs[i].offset)
		}
	}
	if err == nil && isDurable {
		err = out.Sync()
	}
	return errors.Join(err, out.Close())
}
