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

// This file handles the requests of a stream, which create and cancel watches.

// noWatch is the ID in a reply that concerns no watch, or all of them.
const noWatch = -1

// Reasons for rejecting a watch. The first two are etcd's texts.
const (
	emptyRange  = "mvcc: watcher range is empty"
	duplicateID = "mvcc: duplicate watch ID provided on the WatchStream"
	tooMany     = "redoubt: this node has too many watches"
)

// Authorizer returns the keys that a request names, and a function that returns an error whenever
// the user may not read them.
type Authorizer func(key, end []byte) (span keyspace.KeySpan, allowed func() error)

type watch struct {
	id      int64
	stream  *stream
	span    keyspace.KeySpan
	allowed func() error
	floor   uint64 // at its creation. Versions before that revision count as compacted, also for prev_kv

	prevKV, noPut, noDelete, fragments, progressNotify bool

	// next is the first revision whose events have not been delivered. While the watch is synced,
	// the Feed owns the field, and it is only a lower bound.
	next uint64

	// Only the stream uses these.
	canceled bool
	hadEvent bool // since the last progress notification was due
}

// stream holds the watches of one call. One goroutine sends for all of them, so a progress
// notification cannot overtake an event.
type stream struct {
	f         *Feed
	client    pb.Watch_WatchServer
	authorize Authorizer
	wake      chan struct{}

	watches        map[int64]*watch
	nextID         int64
	unsynced       index
	reader         reader
	progressTarget uint64 // the client waits for all watches to reach this revision; 0 if it is not waiting

	mu          sync.Mutex // guards the fields below, which the Feed writes
	queue       []delivery
	queuedBytes int
	returned    []*watch // watches that became unsynced after their deliveries in queue
}

// Serve runs a stream until its context is canceled.
func (f *Feed) Serve(client pb.Watch_WatchServer, authorize Authorizer) (err error) {
	s := &stream{f: f, client: client, authorize: authorize, wake: make(chan struct{}, 1), watches: map[int64]*watch{}, reader: reader{
		o: &f.o,
	}}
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
			err = s.sendPending()
		case <-tick.C:
			err = s.notifyProgress()
		case <-ctx.Done():
			err = context.Cause(ctx)
		}
	}
	return err
}

// receive forwards requests. If the client closes its sending side, its watches stay active.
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
		// repeated requests must not keep moving the target out of reach
		if s.progressTarget == 0 || s.progressTarget <= s.f.revision.Load() {
			s.progressTarget = newest
		}
		return s.sendPending()
	}
	return nil
}

// revisions returns the newest revision, and the one up to which etcd clients have compacted.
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
		id: q.WatchId, stream: s, floor: floor, next: uint64(q.StartRevision), prevKV: q.PrevKv, fragments: q.Fragment,
		progressNotify: q.ProgressNotify,
		noPut:          slices.Contains(q.Filters, pb.WatchCreateRequest_NOPUT),
		noDelete:       slices.Contains(q.Filters, pb.WatchCreateRequest_NODELETE),
	}
	w.span, w.allowed = s.authorize(q.Key, q.RangeEnd)
	header := s.f.o.Header(newest)
	if reason := s.rejectReason(q, w); reason != "" {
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
	s.unsynced.add(w)
	return s.sendPending()
}

func (s *stream) rejectReason(q *pb.WatchCreateRequest, w *watch) string {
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

// cancel removes a watch, and sends a reply with the reason.
func (s *stream) cancel(w *watch, reply *pb.WatchResponse) error {
	s.remove(w)
	reply.WatchId, reply.Canceled = w.id, true
	return s.client.Send(reply)
}

func (s *stream) remove(w *watch) {
	s.f.mu.Lock()
	s.f.synced.remove(w)
	s.f.mu.Unlock()
	s.unsynced.remove(w)
	delete(s.watches, w.id)
	w.canceled = true
	s.f.count.Add(-1)
}
