package watches

import (
	"math"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// This file has what a stream sends of its own accord: events, and notifications of progress.

// nearRevisions is how far a stream may be behind to have the Feed wait for its read. Otherwise it might never catch up with a busy Feed.
const nearRevisions = partChanges

// offer queues a delivery of the Feed. It returns false if too much is queued.
func (s *stream) offer(d delivery) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.queued >= queueBytesMax {
		return false
	}
	s.queue, s.queued = append(s.queue, d), s.queued+d.bytes
	signal(s.wake)
	return true
}

func (s *stream) takeBack(w *watch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.returned = append(s.returned, w)
	signal(s.wake)
}

// take returns what the Feed has queued. The caller must send it before it reads for the watches that are behind.
func (s *stream) take() []delivery {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range s.returned {
		if !w.ended {
			s.behind.add(w)
		}
	}
	queue := s.queue
	s.queue, s.queued, s.returned = nil, 0, nil
	return queue
}

// work sends what is due. It wakes the stream again if more is to be done, so that requests get their turn.
func (s *stream) work() error {
	if err := s.send(s.take()); err != nil {
		return err
	}
	if s.behind.len > 0 {
		signal(s.wake)
		return s.catchUp()
	}
	if s.asked != 0 {
		return s.answerProgress()
	}
	return nil
}

// catchUp reads once for the watches that are behind, and has those join the Feed that can.
func (s *stream) catchUp() error {
	p, lost := s.readBehind()
	if err := s.send(p.deliveries); err != nil {
		return err
	}
	for _, w := range lost {
		if w.ended {
			continue
		}
		if err := s.cancel(w, &pb.WatchResponse{Header: s.f.o.Header(p.resumes - 1), CompactRevision: int64(p.resumes)}); err != nil {
			return err
		}
	}
	return p.err
}

// readBehind also returns the watches that cannot go on.
func (s *stream) readBehind() (p part, lost []*watch) {
	f := s.f
	f.mu.Lock()
	defer f.mu.Unlock()
	after, behind := s.join()
	if !behind {
		return p, nil
	}
	func() {
		if after+nearRevisions < f.at.Load() {
			f.mu.Unlock()
			defer f.mu.Lock()
		}
		p = s.reader.read(after, &s.behind)
	}()
	for _, w := range s.behind.all() {
		if w.next = max(w.next, p.to+1); w.next < p.resumes {
			s.behind.remove(w)
			lost = append(lost, w)
		}
	}
	s.join()
	return p, lost
}

// join hands the Feed all watches that are not behind any more. It returns the revision behind which the others go on. The caller holds Feed.mu.
func (s *stream) join() (after uint64, behind bool) {
	after = math.MaxUint64
	for _, w := range s.behind.all() {
		if s.f.join(w) {
			s.behind.remove(w)
		} else {
			after = min(after, w.next-1)
		}
	}
	if behind = s.behind.len > 0; behind {
		s.f.lagging.Store(s, lag{after, time.Now()})
	} else {
		s.f.lagging.Delete(s)
		s.reader = reader{o: s.reader.o} // frees its buffers
	}
	return after, behind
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
	if w.ended {
		return nil
	}
	if err := w.allowed(); err != nil {
		return s.cancel(w, &pb.WatchResponse{Header: header, CancelReason: err.Error()})
	}
	w.busy = true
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

// flush sends all that is queued, and ends forbidden watches. It returns a revision, and the watches that now have exactly the events
// up to it. A client that receives such a revision resumes after it when it reconnects.
func (s *stream) flush() (rev uint64, current []*watch, err error) {
	s.f.mu.Lock()
	s.f.step()
	rev = s.f.at.Load()
	queue := s.take()
	for _, w := range s.watches {
		if s.f.joined.has(w) && w.next <= rev+1 {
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

// answerProgress tells one revision for all watches. If one of them begins in the future there is none, and the request is dropped, as in etcd.
func (s *stream) answerProgress() error {
	all := len(s.watches)
	rev, current, err := s.flush()
	switch newest := s.f.newest(); {
	case err != nil:
		return err
	case newest == 0:
		return errNoState
	case rev < s.asked || s.behind.len > 0 || len(current) < all && rev < newest:
		signal(s.wake)
		return nil
	}
	if s.asked = 0; len(current) < all {
		return nil
	}
	return s.client.Send(&pb.WatchResponse{Header: s.f.o.Header(rev), WatchId: noWatch})
}

// cancelForbidden ends the watches whose keys the user may no longer read.
func (s *stream) cancelForbidden(rev uint64, list []*watch) error {
	for _, w := range list {
		if refusal := w.allowed(); refusal != nil && !w.ended {
			if err := s.cancel(w, &pb.WatchResponse{Header: s.f.o.Header(rev), CancelReason: refusal.Error()}); err != nil {
				return err
			}
		}
	}
	return nil
}

// notify tells the revision to the watches that have asked for that, and had no event since the last time.
func (s *stream) notify() error {
	rev, current, err := s.flush()
	for _, w := range current {
		if err == nil && w.notify && !w.busy && !w.ended {
			err = s.client.Send(&pb.WatchResponse{Header: s.f.o.Header(rev), WatchId: w.id})
		}
		w.busy = false
	}
	return err
}
