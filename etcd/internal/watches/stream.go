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
	id           int64
	stream       *watchStream
	keySpan      keyspace.KeySpan
	checkAccess  func() error
	compactedRev uint64 // at its creation. Versions before that revision count as compacted, also for prev_kv

	prevKV, noPut, noDelete, allowsFragments, progressNotify bool

	// nextRev is the first revision whose events have not been delivered. While the watch is
	// synced, the Feed owns the field, and it is only a lower bound.
	nextRev uint64

	// Only the stream uses these.
	canceled bool
	hadEvent bool // since the last progress notification was due
}

// watchStream holds the watches of one call. One goroutine sends for all of them, so a progress
// notification cannot overtake an event.
type watchStream struct {
	feed       *Feed
	grpcStream pb.Watch_WatchServer
	authorize  Authorizer
	wake       chan struct{}

	watchesByID       map[int64]*watch
	nextWatchID       int64
	unsyncedWatches   watchIndex
	reader            eventReader
	progressTargetRev uint64 // the client waits for all watches to reach this revision; 0 if it is not waiting

	mu                sync.Mutex // guards the fields below, which the Feed writes
	pendingDeliveries []eventDelivery
	queuedBytes       int
	newlyUnsynced     []*watch // watches that became unsynced after their deliveries in pendingDeliveries
}

// Serve runs a stream until its context is canceled.
func (f *Feed) Serve(client pb.Watch_WatchServer, authorize Authorizer) (err error) {
	s := &watchStream{feed: f, grpcStream: client, authorize: authorize, wake: make(chan struct{}, 1), watchesByID: map[int64]*watch{},
		reader: eventReader{
			o: &f.o,
		}}
	defer s.close()
	ctx, fail := context.WithCancelCause(client.Context())
	defer fail(nil)
	requests := make(chan *pb.WatchRequest)
	go receive(ctx, client, requests, fail)
	tick := time.NewTicker(f.o.ProgressInterval)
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

func (s *watchStream) close() {
	for _, w := range s.watchesByID {
		s.remove(w)
	}
	s.feed.lagByStream.Delete(s)
}

func (s *watchStream) handle(q *pb.WatchRequest) error {
	newest, floor, err := s.revisions()
	if err != nil {
		return err
	}
	switch q := q.RequestUnion.(type) {
	case *pb.WatchRequest_CreateRequest:
		return s.create(q.CreateRequest, newest, floor)
	case *pb.WatchRequest_CancelRequest:
		if w := s.watchesByID[q.CancelRequest.WatchId]; w != nil {
			return s.cancel(w, &pb.WatchResponse{Header: s.feed.o.MakeHeader(newest)})
		}
	case *pb.WatchRequest_ProgressRequest:
		// repeated requests must not keep moving the target out of reach
		if s.progressTargetRev == 0 || s.progressTargetRev <= s.feed.queuedUpToRev.Load() {
			s.progressTargetRev = newest
		}
		return s.sendPending()
	}
	return nil
}

// revisions returns the newest revision, and the one up to which etcd clients have compacted.
func (s *watchStream) revisions() (newest, floor uint64, err error) {
	m := s.feed.o.Machine
	open := m.AwaitRLock()
	if open {
		newest, floor = m.Space().Store.Revision(), m.Space().EtcdFloor()
	}
	m.RUnlock()
	if !open {
		return 0, 0, errNoState
	}
	return newest, floor, s.feed.o.AwaitDurable()
}

func (s *watchStream) create(q *pb.WatchCreateRequest, newest, floor uint64) error {
	w := &watch{
		id: q.WatchId, stream: s, compactedRev: floor, nextRev: uint64(q.StartRevision), prevKV: q.PrevKv, allowsFragments: q.Fragment,
		progressNotify: q.ProgressNotify,
		noPut:          slices.Contains(q.Filters, pb.WatchCreateRequest_NOPUT),
		noDelete:       slices.Contains(q.Filters, pb.WatchCreateRequest_NODELETE),
	}
	w.keySpan, w.checkAccess = s.authorize(q.Key, q.RangeEnd)
	header := s.feed.o.MakeHeader(newest)
	if reason := s.rejectReason(q, w); reason != "" {
		return s.grpcStream.Send(&pb.WatchResponse{Header: header, WatchId: noWatch, Created: true, Canceled: true, CancelReason: reason})
	}
	if w.id == 0 {
		for s.watchesByID[s.nextWatchID] != nil {
			s.nextWatchID++
		}
		w.id = s.nextWatchID
		s.nextWatchID++
	}
	if w.nextRev == 0 {
		w.nextRev = newest + 1
	}
	s.watchesByID[w.id] = w
	s.feed.watchCount.Add(1)
	if err := s.grpcStream.Send(&pb.WatchResponse{Header: header, WatchId: w.id, Created: true}); err != nil {
		return err
	}
	if q.StartRevision > 0 && w.nextRev < floor {
		return s.cancel(w, &pb.WatchResponse{Header: header, CompactRevision: int64(floor)})
	}
	s.unsyncedWatches.add(w)
	return s.sendPending()
}

func (s *watchStream) rejectReason(q *pb.WatchCreateRequest, w *watch) string {
	switch err := w.checkAccess(); {
	case err != nil:
		return err.Error()
	case q.StartRevision < 0:
		return rpctypes.ErrCompacted.Error()
	case !w.keySpan.Has(w.keySpan.From):
		return emptyRange
	case w.id != 0 && s.watchesByID[w.id] != nil:
		return duplicateID
	case s.feed.watchCount.Load() >= watchesMax:
		return tooMany
	}
	return ""
}

// cancel removes a watch, and sends a reply with the reason.
func (s *watchStream) cancel(w *watch, reply *pb.WatchResponse) error {
	s.remove(w)
	reply.WatchId, reply.Canceled = w.id, true
	return s.grpcStream.Send(reply)
}

func (s *watchStream) remove(w *watch) {
	s.feed.mu.Lock()
	s.feed.syncedWatches.remove(w)
	s.feed.mu.Unlock()
	s.unsyncedWatches.remove(w)
	delete(s.watchesByID, w.id)
	w.canceled = true
	s.feed.watchCount.Add(-1)
}
