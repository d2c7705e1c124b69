package raftlog

import (
	"errors"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/replica/disk"
)

// defaultSegmentBytes is small compared with the part of the log that is kept, since whole segments
// are removed.
const defaultSegmentBytes = 16 << 20

// Errors of opening a log.
var (
	// ErrDamaged means that acknowledged writes are lost, or cannot be distinguished from others.
	ErrDamaged = errors.New("raftlog: the Raft log is damaged")
	// ErrNewer means that a newer version wrote the log.
	ErrNewer = errors.New("raftlog: the Raft log was written by a newer version; start that version instead")

	errHeader = errors.New("raftlog: not the header of a segment")
	errClosed = errors.New("raftlog: closed")
)

// Options of a log. Dir and NodeID have no defaults.
type Options struct {
	FS           disk.FS // the operating system's by default
	NodeID       uint64  // of the node that the log belongs to
	Dir          string  // made if absent
	SegmentBytes int64

	// SetDirectIO makes writes to a file bypass the kernel's cache, or use it again. The default is
	// aio.Direct. If it fails, files are written through the cache.
	SetDirectIO func(file any, on bool) error

	// DirectWriter writes records to files that bypass the cache. The log closes it. The default is
	// aio.Parked, or none if SetDirectIO is set; records are then written by calls that wait.
	DirectWriter DirectWriter

	// RunInBackground prepares and begins the next segment while records are saved. The default
	// starts a goroutine, for which Close waits. Only housekeeping calls Sleep.
	RunInBackground func(work func())
	Sleep           func(time.Duration)

	// DeferSyncs prepares the log for AllowDeferredSyncs.
	DeferSyncs bool
	// PageCacheID identifies the kernel's cache for a directory. The default is aio.CacheID.
	PageCacheID func(dir string) string

	// TruncateAtDamage gives up everything from the first damaged record on. The node forgets
	// entries and votes, so it must never take part in its group again.
	TruncateAtDamage bool

	// SyncDelay is added to the sync of every record, to simulate a slow disk.
	SyncDelay time.Duration
}

// DirectWriter writes blocks to a disk.File. It returns when they, and everything written before,
// are on the disk; see aio.Parked. There is one call at a time. If the error is aio.ErrUnsupported,
// nothing was written.
type DirectWriter interface {
	WriteSync(file any, blocks []byte, offset int64) error
	Poll() // at any time
	Close()
}

// Log is a Raft log. Any goroutine may call its methods; those that write exclude each other. After
// one write has failed, all fail: the content of the disk is then unknown, and only a restart can
// determine it.
type Log struct {
	fs                disk.FS
	dir               string
	nodeID            uint64
	segmentBytes      int64
	setDirectIO       func(file any, on bool) error
	directWriter      DirectWriter // guarded by writeMu, except for Poll
	deferSyncs        bool
	syncDelay         time.Duration
	lostEntriesTerm   uint64
	lostEntriesAtOpen bool

	// Locks are taken in the order writeMu, filesMu, mu.
	writeMu sync.Mutex   // held while a record is made, written and synced
	filesMu sync.RWMutex // shared by readers of files; held to close some
	mu      sync.RWMutex // guards the fields below when they change; a goroutine that holds writeMu may read them

	backlog         *backlog // nil unless the log is in memory: see in_memory.go
	contents        contents
	segments        []*segment    // ascending; the last one is written
	lastRecordSeq   uint64        // of the last record
	writeErr        error         // guarded by writeMu
	recordBuilder   recordBuilder // guarded by writeMu, as zeroBuf is
	zeroBuf         []byte
	backgroundSync  backgroundSync
	deferredSync    deferredSync
	syncTimes       syncHistogram
	rotation        rotation
	rotationEnded   sync.Cond // with writeMu
	spareSegment    spareSegment
	extent          extentFile
	runInBackground func(work func())
	sleep           func(time.Duration)
	readPlanPool    sync.Pool // of *plan
}

// active returns the segment that is written.
func (l *Log) active() *segment { return l.segments[len(l.segments)-1] }

// Close writes the state that waits for a record, and closes the files.
func (l *Log) Close() error {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	for l.rotation.inProgress {
		l.rotationEnded.Wait()
	}
	if errors.Is(l.writeErr, errClosed) || l.backlog != nil {
		return nil
	}
	err := l.backgroundSync.awaitSync()
	if err == nil {
		err = l.beginRecord()
	}
	if err == nil {
		l.stageUnsaved()
		l.deferredSync.mayDefer = nil
		l.stageEndOfDeferring()
		err = l.commit()
	}
	err = errors.Join(err, l.syncWritten()) // after a failure, no sync may still use the file
	if err == nil {
		err = l.extent.storeDurably(l.active().extentWith(0))
	}
	l.writeErr = errClosed
	l.filesMu.Lock()
	defer l.filesMu.Unlock()
	errs := []error{err, l.closeSpare(err == nil), l.extent.close()}
	for _, s := range l.segments {
		errs = append(errs, s.close())
	}
	if next := l.rotation.successor; next != nil { // of a rotation that failed
		errs = append(errs, next.close())
	}
	if l.directWriter != nil {
		l.directWriter.Close()
	}
	return errors.Join(errs...)
}
