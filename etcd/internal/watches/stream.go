package watches

import (
	"context"
	"io"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/redoubt-db/redoubt/keyspace"
)

// This file has the requests of a stream: watches begin and end.

// noWatch is the id in a reply that concerns no watch, or all.
const noWatch = -1

// Why a watch is not created. The first two are etcd's texts.
const (
	emptyRange  = "mvcc: watcher range is empty"
	duplicateID = "mvcc: duplicate watch ID provided on the WatchStream"
	tooMany     = "redoubt: this node has too many watches"
)

// Admit returns the keys that a request names, and a function that returns an error while the user may not read them.
type Admit func(key, end []byte) (span keyspace.KeySpan, allowed func() error)

type watch struct {
	id      int64
	stream  *stream
	span    keyspace.KeySpan
	allowed func() error
	floor   uint64 // at its creation. The versions before that revision count as compacted, also for prev_kv

	prev, noPut, noDelete, fragments, notify bool

	// next is the first revision whose events are still to come. While the watch has joined, the Feed owns the field, and it is only a lower limit.
	next uint64

	// Only the stream uses these.
	ended bool
	busy  bool // it got an event since the last notification of progress was due
}

// stream has the watches of one call. One goroutine sends for all of them, so a notification of progress cannot overtake an event.
type stream struct {
	f      *Feed
	client pb.Watch_WatchServer
	admit  Admit
	wake   chan struct{}

	watches map[int64]*watch
	nextID  int64
	behind  index
	reader  reader
	asked   uint64 // the client waits to be told that all watches have reached this revision; 0 if it does not

	mu       sync.Mutex // guards what the Feed hands over
	queue    []delivery
	queued   int      // bytes
	returned []*watch // they have left the Feed, behind their deliveries in queue
}

// Serve runs a stream until its context ends.
func (f *Feed) Serve(client pb.Watch_WatchServer, admit Admit) (err error) {
	s := &stream{f: f, client: client, admit: admit, wake: make(chan struct{}, 1), watches: map[int64]*watch{}, reader: reader{o: &f.o}}
	defer s.close()
	ctx, fail := context.WithCancelCause(client.Context())
	defer fail(nil)
	requests := make(chan *pb.WatchRequest)
	go receive(ctx, client, requests, fail)
	tick := time.NewTicker(f.o.ProgressEvery)
	defer tick.Stop()
	for err == nil {
		select {
		case q := <-requests:
			err = s.handle(q)
		case <-s.wake:
			err = s.work()
		case <-tick.C:
			err = s.notify()
		case <-ctx.Done():
			err = context.Cause(ctx)
		}
	}
	return err
}

// receive passes requests on. If the client says that it has no more, its watches stay.
func receive(ctx context.Context, client pb.Watch_WatchServer, requests chan<- *pb.WatchRequest, fail func(error)) {
	for {
		q, err := client.Recv()
		if err != nil {
			if err != io.EOF {
				fail(err)
			}
			return
		}
		select {
		case requests <- q:
		case <-ctx.Done():
			return
		}
	}
}

func (s *stream) close() {
	for _, w := range s.watches {
		s.remove(w)
	}
	s.f.lagging.Delete(s)
}

func (s *stream) handle(q *pb.WatchRequest) error {
	newest, floor, err := s.revisions()
	if err != nil {
		return err
	}
	switch q := q.RequestUnion.(type) {
	case *pb.WatchRequest_CreateRequest:
		return s.create(q.CreateRequest, newest, floor)
	case *pb.WatchRequest_CancelRequest:
		if w := s.watches[q.CancelRequest.WatchId]; w != nil {
			return s.cancel(w, &pb.WatchResponse{Header: s.f.o.Header(newest)})
		}
	case *pb.WatchRequest_ProgressRequest:
		if s.asked == 0 || s.asked <= s.f.at.Load() { // a client that asks again and again must not keep the goal out of reach
			s.asked = newest
		}
		return s.work()
	}
	return nil
}

// revisions returns the newest revision, and the one to which etcd's clients have compacted.
func (s *stream) revisions() (newest, floor uint64, err error) {
	m := s.f.o.Machine
	open := m.AwaitRLock()
	if open {
		newest, floor = m.Space().Store.Revision(), m.Space().EtcdFloor()
	}
	m.RUnlock()
	if !open {
		return 0, 0, errNoState
	}
	return newest, floor, s.f.o.Durable()
}

func (s *stream) create(q *pb.WatchCreateRequest, newest, floor uint64) error {
	w := &watch{
		id: q.WatchId, stream: s, floor: floor, next: uint64(q.StartRevision), prev: q.PrevKv, fragments: q.Fragment, notify: q.ProgressNotify,
		noPut: slices.Contains(q.Filters, pb.WatchCreateRequest_NOPUT), noDelete: slices.Contains(q.Filters, pb.WatchCreateRequest_NODELETE),
	}
	w.span, w.allowed = s.admit(q.Key, q.RangeEnd)
	header := s.f.o.Header(newest)
	if reason := s.refusal(q, w); reason != "" {
		return s.client.Send(&pb.WatchResponse{Header: header, WatchId: noWatch, Created: true, Canceled: true, CancelReason: reason})
	}
	if w.id == 0 {
		for s.watches[s.nextID] != nil {
			s.nextID++
		}
		w.id = s.nextID
		s.nextID++
	}
	if w.next == 0 {
		w.next = newest + 1
	}
	s.watches[w.id] = w
	s.f.count.Add(1)
	if err := s.client.Send(&pb.WatchResponse{Header: header, WatchId: w.id, Created: true}); err != nil {
		return err
	}
	if q.StartRevision > 0 && w.next < floor {
		return s.cancel(w, &pb.WatchResponse{Header: header, CompactRevision: int64(floor)})
	}
	s.behind.add(w)
	return s.work()
}

func (s *stream) refusal(q *pb.WatchCreateRequest, w *watch) string {
	switch err := w.allowed(); {
	case err != nil:
		return err.Error()
	case q.StartRevision < 0:
		return rpctypes.ErrCompacted.Error()
	case !w.span.Has(w.span.From):
		return emptyRange
	case w.id != 0 && s.watches[w.id] != nil:
		return duplicateID
	case s.f.count.Load() >= watchesMax:
		return tooMany
	}
	return ""
}

// cancel ends a watch, and sends a reply that says why.
func (s *stream) cancel(w *watch, reply *pb.WatchResponse) error {
	s.remove(w)
	reply.WatchId, reply.Canceled = w.id, true
	return s.client.Send(reply)
}

func (s *stream) remove(w *watch) {
	s.f.mu.Lock()
	s.f.joined.remove(w)
	s.f.mu.Unlock()
	s.behind.remove(w)
	delete(s.watches, w.id)
	w.ended = true
	s.f.count.Add(-1)
}
