package raftlog

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/redoubt-db/redoubt/replica/aio"
	"github.com/redoubt-db/redoubt/replica/disk"
)

const zeroBuffer = 256 << 10 // nobody writes to it, so it takes no memory

// Open reads the log in a directory and begins a new segment in it. When it returns, everything
// that it read is on the disk: see logRecovery.maybeUnsyncedRecords.
func Open(o Options) (*Log, error) {
	if o.FS == nil {
		o.FS = disk.OS{}
	}
	if o.SetDirectIO == nil {
		o.SetDirectIO = aio.Direct
		if err := o.setDefaultWriter(); err != nil {
			return nil, err
		}
	}
	if o.RunInBackground == nil {
		o.RunInBackground, o.Sleep = func(work func()) { go work() }, time.Sleep
	}
	if o.PageCacheID == nil {
		o.PageCacheID = aio.CacheID
	}
	if o.SegmentBytes == 0 {
		o.SegmentBytes = defaultSegmentBytes
	}
	l := &Log{fs: o.FS, dir: o.Dir, segmentBytes: o.SegmentBytes, setDirectIO: o.SetDirectIO, directWriter: o.DirectWriter,
		runInBackground: o.RunInBackground, sleep: o.Sleep,
		nodeID: o.NodeID, contents: contents{firstIndex: 1}, zeroBuf: aio.Aligned(zeroBuffer), deferSyncs: o.DeferSyncs,
		syncDelay: o.SyncDelay}
	l.backgroundSync.syncTimes, l.backgroundSync.extentFile = &l.syncTimes, &l.extent
	l.rotationEnded.L = &l.writeMu
	l.readPlanPool.New = func() any { return new(readPlan) }
	if err := l.openAfterMemory(&o); err != nil {
		if l.directWriter != nil {
			l.directWriter.Close()
		}
		return nil, err
	}
	return l, nil
}

// ReadSummary returns what the log in a directory holds. Unlike Open, it changes no file.
func ReadSummary(dir string, nodeID uint64) (Summary, error) {
	l := &Log{fs: disk.OS{}, dir: dir, nodeID: nodeID, contents: contents{firstIndex: 1}}
	r, err := l.list()
	if err != nil {
		return Summary{}, err
	}
	if _, err := r.read(); err != nil {
		return Summary{}, err
	}
	return l.Summary(), nil
}

// setDefaultWriter sets the default DirectWriter, if this system has one.
func (o *Options) setDefaultWriter() error {
	if o.DirectWriter != nil {
		return nil
	}
	w, err := aio.NewParked()
	switch {
	case err == nil:
		o.DirectWriter = w
	case !errors.Is(err, aio.ErrUnsupported):
		return err
	}
	return nil
}

func (l *Log) open(o *Options) error {
	if err := l.makeDir(); err != nil {
		return err
	}
	r, err := l.list()
	if err != nil {
		return err
	}
	var term uint64
	if o.TruncateAtDamage {
		term, err = r.salvage()
	} else if term, err = r.read(); err == nil {
		err = r.checkExtent()
	}
	if err != nil {
		return err
	}
	if err := l.sweep(r.unfinishedFiles); err != nil {
		return err
	}
	if err := l.detectLostTail(r, term, o.PageCacheID(l.dir)); err != nil {
		return fmt.Errorf("raftlog: %s: %w", l.dir, err)
	}
	if err := l.begin(r.linkToNewest, append([]*recordBuilder{l.head()}, r.maybeUnsyncedRecords...)...); err != nil {
		return fmt.Errorf("raftlog: write %s: %w", l.dir, err)
	}
	var leftovers []string
	for _, number := range r.leftoverNumbers {
		leftovers = append(leftovers, segmentName(number))
	}
	if err = l.createExtent(); err == nil {
		err = errors.Join(l.sweep(leftovers), l.leaveLostTerm())
	}
	if err != nil {
		return errors.Join(err, l.active().close(), l.extent.close())
	}
	return nil
}

func (l *Log) makeDir() error {
	if err := l.fs.MkdirAll(l.dir); err != nil {
		return err
	}
	return disk.SyncDir(l.fs, filepath.Dir(l.dir))
}

// sweep removes files of an interrupted start or removal.
func (l *Log) sweep(names []string) error {
	for _, name := range names {
		if err := l.fs.Remove(filepath.Join(l.dir, name)); err != nil {
			return err
		}
	}
	if len(names) == 0 {
		return nil
	}
	return l.syncDir()
}
