package mvcc

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
)

// A full cache deletes most long strings soon after it has written them. So it leaves them where
// they already are, in a segment of the log, and their v rows are only references
// (log_references.go). A value that outlives its segment is moved into its row (log_move.go),
// unless it is long (log_long_values.go).
//
// The store could ask the log to keep its segments. But the log is also truncated by snapshots, cut
// after damage, and replaced by a recovery. Instead, the store makes a hard link to each segment in
// its own directory, and syncs it before a flush. So that directory is complete by itself, whatever
// happens to the log. The link is named after the first revision that refers to it:
//
//	700.segment   950.segment   1300.segment      the revisions 700 to 949 refer only to the first

const logFileSuffix = ".segment"

// errLogFileDamaged follows the path of a file that lacks a value.
var errLogFileDamaged = errors.New("is damaged")

// logFile is the store's link to a segment.
type logFile struct {
	firstRev, lastRev uint64 // main revisions; no reference to the file is outside them
	sizeBytes         int64
	loggedBefore      int64 // logFiles.loggedBytes when it was linked; see also keep

	isClosed   bool   // it gets no more references
	isUnsynced bool   // it has got references since the last sync
	hasFailed  bool   // its last move has failed, so only SweepLogFiles tries again
	isShrunk   bool   // see shrink
	isLongOnly bool   // only long values remain in it
	moveNumber uint64 // 0 while rows may refer to it, and then the value of logFiles.moveCount

	longValues []logReference // the rows that still refer to it after its move; guarded by Store.moveMu
}

// logFiles has the links of a store.
type logFiles struct {
	o *Options

	// loggedBytes is the clock by which files age: the bytes of all applied entries.
	loggedBytes atomic.Int64

	mu            sync.Mutex // guards the fields below and those of the files; never held during I/O
	files         []*logFile // ascending
	moveCount     uint64
	readersByMove map[uint64]int // see pin
	snapshots     map[rowSnapshot]snapshotPin
	syncErr       error // the kernel reports a lost write only once, so all later syncs fail too
}

func (l *logFiles) path(firstRev uint64) string {
	return l.o.FS.PathJoin(l.o.Dir, strconv.FormatUint(firstRev, 10)+logFileSuffix)
}

// load finds the files of a store that ends at a revision. It removes those of later revisions,
// which a crash has lost.
func (l *logFiles) load(revision uint64) error {
	names, err := l.o.FS.List(l.o.Dir)
	if err != nil {
		return err
	}
	var files []*logFile
	for _, name := range names {
		if name == shrinkTempName {
			_ = l.o.FS.Remove(l.o.FS.PathJoin(l.o.Dir, name)) // or the next one replaces it
		}
		digits, isLogFile := strings.CutSuffix(name, logFileSuffix)
		firstRev, err := strconv.ParseUint(digits, 10, 64)
		if !isLogFile || err != nil {
			continue
		}
		if firstRev > revision {
			if err := errors.Join(l.o.FS.Remove(l.path(firstRev)), l.syncDir()); err != nil {
				return err
			}
			continue
		}
		info, err := l.o.FS.Stat(l.path(firstRev))
		if err != nil {
			return err
		}
		files = append(files, &logFile{firstRev: firstRev, lastRev: revision, sizeBytes: info.Size(), isClosed: true})
	}
	slices.SortFunc(files, func(a, b *logFile) int { return cmp.Compare(a.firstRev, b.firstRev) })
	for i, f := range files {
		if i > 0 {
			files[i-1].lastRev = f.firstRev - 1
		}
		f.loggedBefore = l.loggedBytes.Add(f.sizeBytes) - f.sizeBytes
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.files = files
	return nil
}

// link adds a segment for the references from a revision on. It returns nil if that fails, for
// example because the log is on another file system.
func (l *logFiles) link(segmentPath string, firstRev uint64) *logFile {
	if err := l.o.FS.Link(segmentPath, l.path(firstRev)); err != nil {
		return nil
	}
	f := &logFile{firstRev: firstRev, lastRev: firstRev, loggedBefore: l.loggedBytes.Load()}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.files = append(l.files, f)
	return f
}

// addReference records that a revision refers to the file up to an offset, unless it is closed.
func (l *logFiles) addReference(f *logFile, rev uint64, endOffset int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !f.isClosed {
		f.lastRev, f.sizeBytes, f.isUnsynced = rev, endOffset, true
	}
	return !f.isClosed
}

// sync makes the values of all references so far durable, and the names of their files.
func (l *logFiles) sync() error {
	var unsynced []*logFile
	l.mu.Lock()
	for _, f := range l.files {
		if f.isUnsynced {
			unsynced, f.isUnsynced = append(unsynced, f), false
		}
	}
	err := l.syncErr
	l.mu.Unlock()
	for i := 0; i < len(unsynced) && err == nil; i++ {
		err = l.syncFile(l.path(unsynced[i].firstRev))
	}
	if len(unsynced) > 0 && err == nil {
		err = l.syncDir()
	}
	if err != nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		for _, f := range unsynced {
			f.isUnsynced = true
		}
	}
	return err
}

func (l *logFiles) syncFile(path string) error {
	f, err := l.o.FS.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return l.damaged(path, err)
	} else if err != nil {
		return err
	}
	if err = f.Sync(); err != nil {
		l.mu.Lock()
		l.syncErr = err
		l.mu.Unlock()
	}
	return errors.Join(err, f.Close())
}

func (l *logFiles) syncDir() error {
	d, err := l.o.FS.OpenDir(l.o.Dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// damaged reports a file that lacks a value, and returns the error for the reader.
func (l *logFiles) damaged(path string, cause error) error {
	if l.o.OnCorruption != nil {
		l.o.OnCorruption(path, cause)
	}
	return fmt.Errorf("mvcc: %s %w: %w", path, errLogFileDamaged, cause)
}

// awaitsMove reports whether MoveLogValues has yet to move the file. It needs logFiles.mu.
func (f *logFile) awaitsMove() bool { return f.moveNumber == 0 && !f.hasFailed }

// isMovable reports whether the file has values that will move to Pebble. It needs logFiles.mu.
func (f *logFile) isMovable() bool { return f.awaitsMove() && !f.isLongOnly }

// oldestAge returns how many bytes were logged since the oldest movable file was linked.
func (l *logFiles) oldestAge() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := slices.IndexFunc(l.files, (*logFile).isMovable); i >= 0 {
		return l.loggedBytes.Load() - l.files[i].loggedBefore
	}
	return 0
}

// MovableLogFileBytes is LogFileBytes without the segments that only readers or long values keep,
// and those that cannot be read.
func (s *Store) MovableLogFileBytes() (n int64) {
	s.logFiles.mu.Lock()
	defer s.logFiles.mu.Unlock()
	for _, f := range s.logFiles.files {
		if f.isMovable() {
			n += f.sizeBytes
		}
	}
	return n
}

// LogFileBytes returns the size of the segments that the store keeps. The log may still have some
// of them too. It needs no lock.
func (s *Store) LogFileBytes() (n int64) {
	s.logFiles.mu.Lock()
	defer s.logFiles.mu.Unlock()
	for _, f := range s.logFiles.files {
		n += f.sizeBytes
	}
	return n
}
