// Package watches serves etcd's watches from the store's change feed.
//
// One reader, the Feed, reads each new revision once and queues its events for the synced watches.
// A watch that starts at an old revision, or whose client reads too slowly, is unsynced: nothing is
// queued for it, and its stream reads the store itself until it has caught up. In both states the
// watch tracks its next revision and receives whole revisions. So each event arrives exactly once
// and in order.
//
// # Goroutines
//
// The caller provides one for Feed.Run, and one for each call of Feed.Serve, which does all sending
// for its stream. Serve starts a second one that receives requests and exits when the stream ends.
package watches

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/sm"
)

const (
	watchesMax    = 1 << 20     // per node
	queueBytesMax = 4 << 20     // of queued events, per stream
	stallTimeout  = time.Minute // an unsynced stream that reads nothing for this long no longer delays compaction
)

// Options holds the parts of the node that a Feed uses.
type Options struct {
	Machine          *sm.Machine
	Database         uint32
	MakeHeader       func(rev uint64) *pb.ResponseHeader
	AwaitDurable     func() error // returns when everything that was read is on disk
	ProgressInterval time.Duration
	FragmentBytesMax int // maximum message size for watches that accept fragments
}

// Feed manages the watches of a node.
type Feed struct {
	o          Options
	watchCount atomic.Int64 // of watches
	wake       chan struct{}

	// mu is held while the store is read. Lock order: mu, then [watchStream.mu] or the store's.
	mu            sync.Mutex
	syncedWatches watchIndex
	reader        eventReader
	queuedUpToRev atomic.Uint64 // events up to here are queued for the synced watches; written under mu

	lagByStream sync.Map // *stream to lag, for the streams with an unsynced watch
}

// streamLag records the revision up to which a stream has read, and when it got there.
type streamLag struct {
	readUpToRev uint64
	reachedAt   time.Time
}

// NewFeed returns a Feed without watches.
func NewFeed(o Options) *Feed {
	return &Feed{o: o, wake: make(chan struct{}, 1), reader: eventReader{o: &o}}
}

// Count returns the number of watches.
func (f *Feed) Count() int64 { return f.watchCount.Load() }

// Wake is called when there may be new revisions. It does not block.
func (f *Feed) Wake() {
	if f.watchCount.Load() > 0 {
		signal(f.wake)
	}
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Run reads new revisions until the context is canceled.
func (f *Feed) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.wake:
		}
		f.mu.Lock()
		more := f.step()
		f.mu.Unlock()
		if more {
			signal(f.wake)
		}
	}
}

// newest returns the store's revision, or 0 while a snapshot is loaded.
func (f *Feed) newest() (rev uint64) {
	_ = f.o.Machine.WithSpace(func(space *keyspace.Space) error {
		rev = space.Store.Revision()
		return nil
	})
	return rev
}

// step queues the events of the next revisions, and reports whether there are more. The caller
// holds mu.
func (f *Feed) step() (more bool) {
	newest := f.newest()
	if newest <= f.queuedUpToRev.Load() {
		return false
	}
	if f.syncedWatches.watchCount == 0 {
		f.queuedUpToRev.Store(newest)
		return false
	}
	part := f.reader.read(f.queuedUpToRev.Load(), &f.syncedWatches)
	for _, d := range part.deliveries {
		if !d.watch.stream.offer(d) {
			f.markUnsynced(d.watch)
		}
	}
	f.queuedUpToRev.Store(part.readUpToRev)
	if part.err != nil || part.resumeRev != 0 { // each stream handles this for its own watches
		for _, w := range f.syncedWatches.all() {
			f.markUnsynced(w)
		}
	}
	return part.readUpToRev < newest
}

// markUnsynced hands a watch back to its stream. The caller holds mu.
func (f *Feed) markUnsynced(w *watch) {
	f.syncedWatches.remove(w)
	w.nextRev = max(w.nextRev, f.queuedUpToRev.Load()+1)
	f.lagByStream.LoadOrStore(w.stream, streamLag{w.nextRev - 1, time.Now()})
	w.stream.returnWatch(w)
}

// trySync adds a watch to the synced set if it has caught up. The caller holds mu.
func (f *Feed) trySync(w *watch) bool {
	if f.syncedWatches.watchCount == 0 {
		f.step()
	}
	if w.nextRev <= f.queuedUpToRev.Load() {
		return false
	}
	f.syncedWatches.add(w)
	signal(f.wake)
	return true
}

// CompactionLimit returns the highest revision that can be compacted without watches losing events.
// ok is false if they impose no limit. It does not block.
func (f *Feed) CompactionLimit(compacted uint64) (rev uint64, ok bool) {
	rev = math.MaxUint64
	if at := f.queuedUpToRev.Load(); f.watchCount.Load() > 0 && at >= compacted {
		rev = at
	}
	for _, value := range f.lagByStream.Range {
		if l := value.(streamLag); l.readUpToRev >= compacted && time.Since(l.reachedAt) < stallTimeout {
			rev = min(rev, l.readUpToRev)
		}
	}
	return rev, rev != math.MaxUint64
}
