package watches

import (
	"math"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// This file has what a stream sends without a request: events and progress notifications.

// nearRevisions is the largest lag at which a stream blocks the Feed while it reads. Without that,
// it might never catch up with a busy Feed.
const nearRevisions = readChangesMax

// offer queues a delivery from the Feed. It returns false if the queue is full.
func (s *watchStream) offer(d eventDelivery) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.queuedBytes >= queueBytesMax {
		return false
	}
	s.pendingDeliveries, s.queuedBytes = append(s.pendingDeliveries, d), s.queuedBytes+d.eventBytes
	signal(s.wake)
	return true
}

func (s *watchStream) returnWatch(w *watch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.newlyUnsynced = append(s.newlyUnsynced, w)
	signal(s.wake)
}

// drainQueue returns what the Feed has queued. The caller must send it before it reads for the
// unsynced watches.
func (s *watchStream) drainQueue() []eventDelivery {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range s.newlyUnsynced {
		if !w.canceled {
			s.unsyncedWatches.add(w)
		}
	}
	queue := s.pendingDeliveries
	s.pendingDeliveries = nil
	s.queuedBytes = 0
	s.newlyUnsynced = nil
	return queue
}

// sendPending sends what is due. If more work remains, it wakes the stream again instead of
// looping, so that requests are handled in between.
func (s *watchStream) sendPending() error {
	if err := s.send(s.drainQueue()); err != nil {
		return err
	}
	if s.unsyncedWatches.watchCount > 0 {
		signal(s.wake)
		return s.catchUp()
	}
	if s.progressTargetRev != 0 {
		return s.answerProgress()
	}
	return nil
}

// catchUp does one read for the unsynced watches, and syncs those that have caught up.
func (s *watchStream) catchUp() error {
	p, lost := s.readUnsynced()
	if err := s.send(p.deliveries); err != nil {
		return err
	}
	for _, w := range lost {
		if w.canceled {
			continue
		}
		if err := s.cancel(w, &pb.WatchResponse{Header: s.feed.o.MakeHeader(p.resumeRev - 1), CompactRevision: int64(p.resumeRev)}); err !=
			nil {
			return err
		}
	}
	return p.err
}

// readUnsynced does one read for the unsynced watches. It also returns the watches that cannot
// continue.
func (s *watchStream) readUnsynced() (p readResult, lost []*watch) {
	f := s.feed
	f.mu.Lock()
	defer f.mu.Unlock()
	after, lagging := s.syncCaughtUp()
	if !lagging {
		return p, nil
	}
	func() {
		if after+nearRevisions < f.queuedUpToRev.Load() {
			f.mu.Unlock()
			defer f.mu.Lock()
		}
		p = s.reader.read(after, &s.unsyncedWatches)
	}()
	for _, w := range s.unsyncedWatches.all() {
		w.nextRev = max(w.nextRev, p.readUpToRev+1)
		if w.nextRev < p.resumeRev {
			s.unsyncedWatches.remove(w)
			lost = append(lost, w)
		}
	}
	s.syncCaughtUp()
	return p, lost
}

// syncCaughtUp hands all watches that have caught up to the Feed. It returns the revision after
// which the others continue. The caller holds Feed.mu.
func (s *watchStream) syncCaughtUp() (after uint64, lagging bool) {
	after = math.MaxUint64
	for _, w := range s.unsyncedWatches.all() {
		if s.feed.trySync(w) {
			s.unsyncedWatches.remove(w)
		} else {
			after = min(after, w.nextRev-1)
		}
	}
	if lagging = s.unsyncedWatches.watchCount > 0; lagging {
		s.feed.lagByStream.Store(s, streamLag{after, time.Now()})
	} else {
		s.feed.lagByStream.Delete(s)
		s.reader = eventReader{o: s.reader.o} // frees its buffers
	}
	return after, lagging
}

func (s *watchStream) send(list []eventDelivery) error {
	for _, d := range list {
		if err := s.deliver(d); err != nil {
			return err
		}
	}
	return nil
}

func (s *watchStream) deliver(d eventDelivery) error {
	w, header := d.watch, s.feed.o.MakeHeader(d.upToRev)
	if w.canceled {
		return nil
	}
	if err := w.checkAccess(); err != nil {
		return s.cancel(w, &pb.WatchResponse{Header: header, CancelReason: err.Error()})
	}
	w.hadEvent = true
	for rest := d.events; len(rest) > 0; {
		n := len(rest)
		if w.allowsFragments {
			size := sizeOf(rest[0])
			for n = 1; n < len(rest) && size+sizeOf(rest[n]) <= s.feed.o.FragmentBytesMax; n++ {
				size += sizeOf(rest[n])
			}
		}
		if err := s.grpcStream.Send(&pb.WatchResponse{Header: header, WatchId: w.id, Events: rest[:n], Fragment: n < len(rest)}); err !=
			nil {
			return err
		}
		rest = rest[n:]
	}
	return nil
}

// flush sends everything that is queued, and cancels watches that are no longer permitted. It
// returns a revision, and the watches that have now received exactly the events up to it. A client
// that receives such a revision resumes after it when it reconnects.
func (s *watchStream) flush() (rev uint64, current []*watch, err error) {
	s.feed.mu.Lock()
	s.feed.step()
	rev = s.feed.queuedUpToRev.Load()
	queue := s.drainQueue()
	for _, w := range s.watchesByID {
		if s.feed.syncedWatches.has(w) && w.nextRev <= rev+1 {
			current = append(current, w)
		}
	}
	s.feed.mu.Unlock()
	if err := s.feed.o.AwaitDurable(); err != nil {
		return 0, nil, err
	}
	if err := s.send(queue); err != nil {
		return 0, nil, err
	}
	return rev, current, s.cancelForbidden(rev, current)
}

// answerProgress sends one revision that is valid for all watches. If a watch starts in the future
// there is no such revision, and the request is dropped, as in etcd.
func (s *watchStream) answerProgress() error {
	all := len(s.watchesByID)
	rev, current, err := s.flush()
	switch newest := s.feed.newest(); {
	case err != nil:
		return err
	case newest == 0:
		return errNoState
	case rev < s.progressTargetRev || s.unsyncedWatches.watchCount > 0 || len(current) < all && rev < newest:
		signal(s.wake)
		return nil
	}
	s.progressTargetRev = 0
	if len(current) < all {
		return nil
	}
	return s.grpcStream.Send(&pb.WatchResponse{Header: s.feed.o.MakeHeader(rev), WatchId: noWatch})
}

// cancelForbidden cancels the watches whose keys the user may no longer read.
func (s *watchStream) cancelForbidden(rev uint64, list []*watch) error {
	for _, w := range list {
		if refusal := w.checkAccess(); refusal != nil && !w.canceled {
			if err := s.cancel(w, &pb.WatchResponse{Header: s.feed.o.MakeHeader(rev), CancelReason: refusal.Error()}); err != nil {
				return err
			}
		}
	}
	return nil
}

// notifyProgress sends the revision to the watches that requested progress notifications and have
// had no event since the last call.
func (s *watchStream) notifyProgress() error {
	rev, current, err := s.flush()
	for _, w := range current {
		if err == nil && w.progressNotify && !w.hadEvent && !w.canceled {
			err = s.grpcStream.Send(&pb.WatchResponse{Header: s.feed.o.MakeHeader(rev), WatchId: w.id})
		}
		w.hadEvent = false
	}
	return err
}
