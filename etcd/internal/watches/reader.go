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

// A read ends with the revision in which it reaches one of these.
const (
	partChanges = 1000
	partBytes   = 1 << 20 // of records, or of events
	partSent    = 100_000 // events, counted for each watch that gets them
)

// eventBytes is the size of an event beside its keys and values, at most.
const eventBytes = 128

var (
	errStop    = errors.New("watches: the part is complete")
	errNoState = status.Error(codes.Unavailable, "redoubt: this node is loading its data") // clients connect again, and go on where they were
)

// KeyValue returns a string as etcd shows it, with a copy of its key and without its value.
func KeyValue(it *mvcc.Item) *mvccpb.KeyValue {
	return &mvccpb.KeyValue{
		Key: bytes.Clone(it.Key), CreateRevision: int64(it.Create.Main), ModRevision: int64(it.Mod.Main), Version: int64(it.Version), Lease: int64(it.Lease),
	}
}

// delivery is the events of one watch up to a revision. Watches share events, so these must not be changed.
type delivery struct {
	watch  *watch
	events []*mvccpb.Event
	bytes  int
	to     uint64
}

// part is the result of one read.
type part struct {
	deliveries []delivery
	to         uint64 // the last revision that was read whole
	resumes    uint64 // not 0: the events that follow cannot be told, and a watch can begin at this revision again
	err        error
}

// reader is for one goroutine at a time.
type reader struct {
	o        *Options
	changes  mvcc.ChangeReader
	revision revisionChanges // those of the revision after part.to

	part        part
	places      map[*watch]int // in part.deliveries
	bytes, sent int
}

// read returns the events of some revisions behind after.
func (r *reader) read(after uint64, watches *index) part {
	r.part, r.places, r.bytes, r.sent = part{to: after, err: errNoState}, map[*watch]int{}, 0, 0
	_ = r.o.Machine.Beside(func(space *keyspace.Space) error { // it fails only without a state
		r.part.err = r.readStore(space.Store, watches)
		return nil
	})
	p := r.part
	r.part, r.places, r.changes.Store = part{}, nil, nil
	if err := r.o.Durable(); err != nil {
		return part{to: after, err: err}
	}
	for i := range p.deliveries {
		d := &p.deliveries[i]
		d.to, d.events = p.to, slices.DeleteFunc(d.events, func(e *mvccpb.Event) bool { return uint64(e.Kv.ModRevision) > p.to })
	}
	p.deliveries = slices.DeleteFunc(p.deliveries, func(d delivery) bool { return len(d.events) == 0 })
	return p
}

func (r *reader) readStore(store *mvcc.Store, watches *index) (err error) {
	if next := r.part.to + 1; next == store.Compacted() {
		err = r.readCompacted(store, watches, next)
	} else {
		err = r.readChanges(store, watches)
	}
	switch {
	case errors.Is(err, mvcc.ErrCompacted):
		if next, compacted := r.part.to+1, store.Compacted(); compacted != next { // otherwise the next read goes on there
			r.part.resumes = max(compacted, next+1)
		}
	case !errors.Is(err, errStop) && !errors.Is(err, mvcc.ErrFuture):
		return err
	}
	return nil
}

func (r *reader) readChanges(store *mvcc.Store, watches *index) error {
	defer r.revision.reset()
	r.changes.Store, r.changes.Keys = store, true
	db := r.o.Database
	to, err := r.changes.Read(mvcc.Revision{Main: r.part.to, Sub: math.MaxUint32}, partChanges, partBytes, func(l *mvcc.Logged) error {
		if before := l.Rev.Main - 1; before > r.part.to {
			if err := r.finish(store, r.part.to+1); err != nil {
				return err
			}
			if r.part.to = before; r.bytes >= partBytes || r.sent >= partSent {
				return errStop
			}
		}
		switch {
		case l.Kind == mvcc.ChangeBind && (l.Database == db || !l.Dropped && l.FromDatabase == db):
			r.part.resumes = l.Rev.Main + 1 // FLUSHDB and SWAPDB name no keys
			return errStop
		case l.Database == db && (l.Kind == mvcc.ChangePut || l.Kind == mvcc.ChangeDelete):
			r.revision.add(l, watches)
		}
		return nil
	})
	if err == nil {
		err = r.finish(store, r.part.to+1)
	}
	if err == nil {
		r.part.to = to
	}
	return err
}

func (r *reader) give(w *watch, e *mvccpb.Event) {
	at, ok := r.places[w]
	if !ok {
		at = len(r.part.deliveries)
		r.places[w], r.part.deliveries = at, append(r.part.deliveries, delivery{watch: w})
	}
	d := &r.part.deliveries[at]
	d.events, d.bytes = append(d.events, e), d.bytes+sizeOf(e)
}

func sizeOf(e *mvccpb.Event) int {
	return eventBytes + len(e.Kv.Key) + len(e.Kv.Value) + len(e.PrevKv.GetKey()) + len(e.PrevKv.GetValue())
}
