package watches

import (
	"bytes"
	"errors"
	"math"
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
)

// This file reads revisions from the store.

// A read stops at the end of the revision in which it reaches one of these limits.
const (
	readChangesMax = 1000
	readBytesMax   = 1 << 20 // of records, or of events
	readEventsMax  = 100_000 // events, counted for each watch that gets them
)

// eventBytes is an upper bound for the size of an event without its keys and values.
const eventBytes = 128

var (
	errStop     = errors.New("watches: the part is complete")
	errPanicked = errors.New("redoubt: the changes cannot be read")
	errNoState  = status.Error(codes.Unavailable, "redoubt: this node is loading its data") // clients reconnect and resume
)

// KeyValue converts a string key to etcd's form. It copies the key and omits the value.
func KeyValue(it *mvcc.Item) *mvccpb.KeyValue {
	return &mvccpb.KeyValue{
		Key: bytes.Clone(it.Key), CreateRevision: int64(it.CreateRev.Main), ModRevision: int64(it.ModRev.Main), Version: int64(it.Version),
		Lease: int64(it.LeaseID),
	}
}

// eventDelivery is the events of one watch up to a revision. Watches share events, so these must
// not be changed.
type eventDelivery struct {
	watch      *watch
	events     []*mvccpb.Event
	eventBytes int
	upToRev    uint64
}

// readResult is the result of one read.
type readResult struct {
	deliveries  []eventDelivery
	readUpToRev uint64 // the last revision that was read completely
	resumeRev   uint64 // if not 0, the next events are unavailable, and a new watch can start at this revision
	err         error
}

// eventReader is not safe for concurrent use.
type eventReader struct {
	o                 *Options
	changes           mvcc.ChangeReader
	currentRevChanges revisionChanges // the changes of the revision after [readResult.readUpToRev]

	result                readResult
	deliveryIndexByWatch  map[*watch]int // into result.deliveries
	bytesRead, eventCount int
}

// read returns the events of some revisions that follow after.
func (r *eventReader) read(after uint64, watches *watchIndex) readResult {
	r.result = readResult{readUpToRev: after, err: errNoState}
	r.deliveryIndexByWatch = map[*watch]int{}
	r.bytesRead = 0
	r.eventCount = 0
	_ = r.o.Machine.WithSpace(func(space *keyspace.Space) error { // result.err says why it has failed
		r.result.err = errPanicked
		r.result.err = r.readStore(space.Store, watches)
		return nil
	})
	p := r.result
	r.result = readResult{}
	r.deliveryIndexByWatch = nil
	r.changes.Store = nil
	if err := r.o.AwaitDurable(); err != nil {
		return readResult{readUpToRev: after, err: err}
	}
	for i := range p.deliveries {
		d := &p.deliveries[i]
		d.upToRev, d.events = p.readUpToRev, slices.DeleteFunc(d.events, func(e *mvccpb.Event) bool {
			return uint64(e.Kv.ModRevision) > p.readUpToRev
		})
	}
	p.deliveries = slices.DeleteFunc(p.deliveries, func(d eventDelivery) bool { return len(d.events) == 0 })
	return p
}

func (r *eventReader) readStore(store *mvcc.Store, watches *watchIndex) (err error) {
	if next := r.result.readUpToRev + 1; next == store.Compacted() {
		err = r.readCompacted(store, watches, next)
	} else {
		err = r.readChanges(store, watches)
	}
	switch {
	case errors.Is(err, mvcc.ErrCompacted):
		if next, compacted := r.result.readUpToRev+1, store.Compacted(); compacted != next { // otherwise the next read continues there
			r.result.resumeRev = max(compacted, next+1)
		}
	case !errors.Is(err, errStop) && !errors.Is(err, mvcc.ErrFuture):
		return err
	}
	return nil
}

func (r *eventReader) readChanges(store *mvcc.Store, watches *watchIndex) error {
	defer r.currentRevChanges.reset()
	r.changes.Store, r.changes.KeysOnly = store, true
	db := r.o.Database
	to, err := r.changes.Read(mvcc.Revision{Main: r.result.readUpToRev, Sub: math.MaxUint32}, readChangesMax, readBytesMax, func(
		l *mvcc.FeedChange,
	) error {
		if before := l.Rev.Main - 1; before > r.result.readUpToRev {
			if err := r.finish(store, r.result.readUpToRev+1); err != nil {
				return err
			}
			r.result.readUpToRev = before
			if r.bytesRead >= readBytesMax || r.eventCount >= readEventsMax {
				return errStop
			}
		}
		switch {
		case l.Kind == mvcc.ChangeBind && (l.Database == db || !l.DatabaseFlushed && l.FromDatabase == db):
			r.result.resumeRev = l.Rev.Main + 1 // FLUSHDB and SWAPDB name no keys
			return errStop
		case l.Database == db && (l.Kind == mvcc.ChangePut || l.Kind == mvcc.ChangeDelete):
			r.currentRevChanges.add(l, watches)
		}
		return nil
	})
	if err == nil {
		err = r.finish(store, r.result.readUpToRev+1)
	}
	if err == nil {
		r.result.readUpToRev = to
	}
	return err
}

func (r *eventReader) addEvent(w *watch, e *mvccpb.Event) {
	at, ok := r.deliveryIndexByWatch[w]
	if !ok {
		at = len(r.result.deliveries)
		r.deliveryIndexByWatch[w], r.result.deliveries = at, append(r.result.deliveries, eventDelivery{watch: w})
	}
	d := &r.result.deliveries[at]
	d.events, d.eventBytes = append(d.events, e), d.eventBytes+sizeOf(e)
}

func sizeOf(e *mvccpb.Event) int {
	return eventBytes + len(e.Kv.Key) + len(e.Kv.Value) + len(e.PrevKv.GetKey()) + len(e.PrevKv.GetValue())
}
