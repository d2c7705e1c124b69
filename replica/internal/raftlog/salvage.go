package raftlog

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
)

// discardedSuffix is added to the names of the segments that Options.TruncateAtDamage gives up.
const discardedSuffix = ".discarded"

// recordError is an ErrDamaged for wrong bytes where a header or a record should begin.
type recordError struct {
	path          string
	segmentNumber uint64
	offset        int64
}

func (e *recordError) Unwrap() error { return ErrDamaged }

func (e *recordError) Error() string {
	return fmt.Sprintf("%v: %s holds other bytes than were written at offset %d", ErrDamaged, e.path, e.offset)
}

// salvage is logRecovery.read for Options.TruncateAtDamage. It reads ever shorter beginnings of the
// log until one is intact, and changes nothing before that. No file is truncated: the next segment
// will say where its predecessor ends.
func (r *logRecovery) salvage() (term uint64, err error) {
	l, all := r.log, slices.Concat(r.leftoverNumbers, r.segmentNumbers)
	for term, err = r.read(); errors.Is(err, ErrDamaged); term, err = r.read() {
		shorter := logRecovery{log: l, unfinishedFiles: r.unfinishedFiles}
		count := len(r.leftoverNumbers) // entries are missing, so the log ends before its last gap
		var at *recordError
		if errors.As(err, &at) {
			if count = slices.Index(all, at.segmentNumber); at.offset > segmentHeaderLen {
				count, shorter.newestSizeMax = count+1, at.offset
			}
		}
		if count == 0 {
			return 0, fmt.Errorf("%w, and no beginning of the log is complete", err)
		}
		*r = shorter
		r.setSegments(all[:count])
		l.contents, l.segments = contents{firstIndex: 1}, nil
	}
	if err != nil {
		return 0, err
	}
	for _, number := range slices.Backward(all[len(r.leftoverNumbers)+len(r.segmentNumbers):]) {
		path := filepath.Join(l.dir, segmentName(number))
		if err := l.fs.Rename(path, path+discardedSuffix); err != nil {
			return 0, err
		}
	}
	return term, l.syncDir()
}
