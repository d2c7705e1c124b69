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
func (s *stream) offer(d delivery) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.queuedBytes >= queueBytesMax {
		return false
	}
	s.queue, s.queuedBytes = append(s.queue, d), s.queuedBytes+d.bytes
	signal(s.wake)
	return true
}

func (s *stream) returnWatch(w *watch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.returned = append(s.returned, w)
	signal(s.wake)
}

// drainQueue returns what the Feed has queued. The caller must send it before it reads for the
// unsynced watches.
func (s *stream) drainQueue() []delivery {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range s.returned {
		if !w.canceled {
			s.unsynced.add(w)
		}
	}
	queue := s.queue
	s.queue, s.queuedBytes, s.returned = nil, 0, nil
	return queue
}

// sendPending sends what is due. If more work remains, it wakes the stream again instead of
// looping, so that requests are handled in between.
func (s *stream) sendPending() error {
	if err := s.send(s.drainQueue()); err != nil {
		return err
	}
	if s.unsynced.len > 0 {
		signal(s.wake)
		return s.catchUp()
	}
	if s.progressTarget != 0 {
		return s.answerProgress()
	}
	return nil
}

// catchUp does one read for the unsynced watches, and syncs those that have caught up.
func (s *stream) catchUp() error {
	p, lost := s.readUnsynced()
	if err := s.send(p.deliveries); err != nil {
		return err
	}
	for _, w := range lost {
		if w.canceled {
			continue
		}
		if err := s.cancel(w, &pb.WatchResponse{Header: s.f.o.Header(p.resumeAt - 1), CompactRevision: int64(p.resumeAt)}); err != nil {
			return err
		}
	}
	return p.err
}

// readUnsynced does one read for the unsynced watches. It also returns the watches that cannot
// continue.
func (s *stream) readUnsynced() (p readResult, lost []*watch) {
	f := s.f
	f.mu.Lock()
	defer f.mu.Unlock()
	after, lagging := s.syncCaughtUp()
	if !lagging {
		return p, nil
	}
	func() {
		if after+nearRevisions < f.revision.Load() {
			f.mu.Unlock()
			defer f.mu.Lock()
		}
		p = s.reader.read(after, &s.unsynced)
	}()
	for _, w := range s.unsynced.all() {
		if w.next = max(w.next, p.to+1); w.next < p.resumeAt {
			s.unsynced.remove(w)
			lost = append(lost, w)
		}
	}
	s.syncCaughtUp()
	return p, lost
}

// syncCaughtUp hands all watches that have caught up to the Feed. It returns the revision after
// which the others continue. The caller holds Feed.mu.
func (s *stream) syncCaughtUp() (after uint64, lagging bool) {
	after = math.MaxUint64
	for _, w := range s.unsynced.all() {
		if s.f.trySync(w) {
			s.unsynced.remove(w)
		} else {
			after = min(after, w.next-1)
		}
	}
	if lagging = s.unsynced.len > 0; lagging {
		s.f.lagging.Store(s, lag{after, time.Now()})
	} else {
		s.f.lagging.Delete(s)
		s.reader = reader{o: s.reader.o} // frees its buffers
	}
	return after, lagging
}

func (s *stream) send(list []delivery) error {
	for _, d := range list {
		if err := s.deliver(d); err != nil {
			return err
		}
	}
	return nil
}

func (s *stream) deliver(d delivery) error {
	w, header := d.watch, s.f.o.Header(d.to)
	if w.canceled {
		return nil
	}
	if err := w.allowed(); err != nil {
		return s.cancel(w, &pb.WatchResponse{Header: header, CancelReason: err.Error()})
	}
	w.hadEvent = true
	for rest := d.events; len(rest) > 0; {
		n := len(rest)
		if w.fragments {
			size := sizeOf(rest[0])
			for n = 1; n < len(rest) && size+sizeOf(rest[n]) <= s.f.o.FragmentBytes; n++ {
				size += sizeOf(rest[n])
			}
		}
		if err := s.client.Send(&pb.WatchResponse{Header: header, WatchId: w.id, Events: rest[:n], Fragment: n < len(rest)}); err != nil {
			return err
		}
		rest = rest[n:]
	}
	return nil
}

// flush sends everything that is queued, and cancels watches that are no longer permitted. It
// returns a revision, and the watches that have now received exactly the events up to it. A client
// that receives such a revision resumes after it when it reconnects.
func (s *stream) flush() (rev uint64, current []*watch, err error) {
	s.f.mu.Lock()
	s.f.step()
	rev = s.f.revision.Load()
	queue := s.drainQueue()
	for _, w := range s.watches {
		if s.f.synced.has(w) && w.next <= rev+1 {
			current = append(current, w)
		}
	}
	s.f.mu.Unlock()
	if err := s.f.o.Durable(); err != nil {
		return 0, nil, err
	}
	if err := s.send(queue); err != nil {
		return 0, nil, err
	}
	return rev, current, s.cancelForbidden(rev, current)
}

// answerProgress sends one revision that is valid for all watches. If a watch starts in the future
// there is no such revision, and the request is dropped, as in etcd.
func (s *stream) answerProgress() error {
	all := len(s.watches)
	rev, current, err := s.flush()
	switch newest := s.f.newest(); {
	case err != nil:
		return err
	case newest == 0:
		return errNoState
	case rev < s.progressTarget || s.unsynced.len > 0 || len(current) < all && rev < newest:
		signal(s.wake)
		return nil
	}
	if s.progressTarget = 0; len(current) < all {
		return nil
	}
	return s.client.Send(&pb.WatchResponse{Header: s.f.o.Header(rev), WatchId: noWatch})
}

// cancelForbidden cancels the watches whose keys the user may no longer read.
func (s *stream) cancelForbidden(rev uint64, list []*watch) error {
	for _, w := range list {
		if refusal := w.allowed(); refusal != nil && !w.canceled {
			if err := s.cancel(w, &pb.WatchResponse{Header: s.f.o.Header(rev), CancelReason: refusal.Error()}); err != nil {
				return err
			}
		}
	}
	return nil
}

// notifyProgress sends the revision to the watches that requested progress notifications and have
// had no event since the last call.
func (s *stream) notifyProgress() error {
	rev, current, err := s.flush()
	for _, w := range current {
		if err == nil && w.progressNotify && !w.hadEvent && !w.canceled {
			err = s.client.Send(&pb.WatchResponse{Header: s.f.o.Header(rev), WatchId: w.id})
		}
		w.hadEvent = false
	}
	return err
}
