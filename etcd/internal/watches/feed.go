// Package watches serves etcd's watches from the store's log of changes.
//
// One reader, the Feed, reads each new revision once, and queues its events for the watches that have joined it. If a watch begins in the past, or its
// client reads too slowly, it is behind: nothing is queued for it, and its stream reads the store by itself until it can join. Either way the watch
// keeps the revision at which it goes on, and gets whole revisions. So each event arrives once and in order.
//
// # Goroutines
//
// The caller gives one to Feed.Run, and one to each call of Feed.Serve, which sends everything of its stream. Serve starts a second one that receives,
// and that ends with the stream.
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
	watchesMax    = 1 << 20     // of a node
	queueBytesMax = 4 << 20     // of the events that are queued for one stream
	patience      = time.Minute // a stream that is behind and reads nothing for so long does not hold compaction back
)

// Options are what a Feed needs of its node.
type Options struct {
	Machine       *sm.Machine
	Database      uint32
	Header        func(rev uint64) *pb.ResponseHeader
	Durable       func() error // returns when all that was read is on the disk
	ProgressEvery time.Duration
	FragmentBytes int // of a message, for watches that accept a revision in several
}

// Feed has the watches of a node.
type Feed struct {
	o     Options
	count atomic.Int64 // of watches
	moved chan struct{}

	// mu is held while the store is read. Lock order: mu, then stream.mu or the locks of the store.
	mu     sync.Mutex
	joined index
	reader reader
	at     atomic.Uint64 // the events up to this revision are queued for the watches that have joined; it changes under mu

	lagging sync.Map // from *stream to lag, for the streams with a watch that is behind
}

// lag says that a stream has yet to read what follows a revision, and when it got there.
type lag struct {
	rev   uint64
	since time.Time
}

// NewFeed returns a Feed without watches.
func NewFeed(o Options) *Feed {
	return &Feed{o: o, moved: make(chan struct{}, 1), reader: reader{o: &o}}
}

// Count returns the number of watches.
func (f *Feed) Count() int64 { return f.count.Load() }

// Wake is called when there may be new revisions. It does not block.
func (f *Feed) Wake() {
	if f.count.Load() > 0 {
		signal(f.moved)
	}
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Run reads new revisions until the context ends.
func (f *Feed) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.moved:
		}
		f.mu.Lock()
		more := f.step()
		f.mu.Unlock()
		if more {
			signal(f.moved)
		}
	}
}

// newest returns the store's revision, or 0 while a snapshot is loaded.
func (f *Feed) newest() (rev uint64) {
	_ = f.o.Machine.Beside(func(space *keyspace.Space) error {
		rev = space.Store.Revision()
		return nil
	})
	return rev
}

// step queues the events of the next revisions, and reports whether there are more. The caller holds mu.
func (f *Feed) step() (more bool) {
	newest := f.newest()
	if newest <= f.at.Load() {
		return false
	}
	if f.joined.len == 0 {
		f.at.Store(newest)
		return false
	}
	part := f.reader.read(f.at.Load(), &f.joined)
	for _, d := range part.deliveries {
		if !d.watch.stream.offer(d) {
			f.leave(d.watch)
		}
	}
	f.at.Store(part.to)
	if part.err != nil || part.resumes != 0 { // each stream finds out for itself what that means for its watches
		for _, w := range f.joined.all() {
			f.leave(w)
		}
	}
	return part.to < newest
}

// leave hands a watch back to its stream. The caller holds mu.
func (f *Feed) leave(w *watch) {
	f.joined.remove(w)
	w.next = max(w.next, f.at.Load()+1)
	f.lagging.LoadOrStore(w.stream, lag{w.next - 1, time.Now()})
	w.stream.takeBack(w)
}

// join takes a watch over, unless it is behind. The caller holds mu.
func (f *Feed) join(w *watch) bool {
	if f.joined.len == 0 {
		f.step()
	}
	if w.next <= f.at.Load() {
		return false
	}
	f.joined.add(w)
	signal(f.moved)
	return true
}

// Held returns the revision up to which compaction may go without a loss for watches. ok is false if they set no limit. It does not block.
func (f *Feed) Held(compacted uint64) (rev uint64, ok bool) {
	rev = math.MaxUint64
	if at := f.at.Load(); f.count.Load() > 0 && at >= compacted {
		rev = at
	}
	for _, value := range f.lagging.Range {
		if l := value.(lag); l.rev >= compacted && time.Since(l.since) < patience {
			rev = min(rev, l.rev)
		}
	}
	return rev, rev != math.MaxUint64
}
