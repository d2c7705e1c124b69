package watches

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/test/lib/simulate"
)

var errBroken = errors.New("broken")

// testStream is a stream whose steps, and those of its Feed, a test takes one by one.
type testStream struct {
	*watchStream
	pb.Watch_WatchServer
	t       *testing.T
	state   *simulate.Standalone
	sent    []string
	onSend  func() error
	refusal error // of all permission checks
}

func newTestStream(t *testing.T) *testStream {
	s := &testStream{t: t, state: simulate.NewStandalone(t), onSend: func() error { return nil }}
	f := NewFeed(Options{
		Machine: s.state.Machine, AwaitDurable: func() error { return nil },
		MakeHeader: func(rev uint64) *pb.ResponseHeader { return &pb.ResponseHeader{Revision: int64(rev)} },
	})
	s.watchStream = &watchStream{feed: f, grpcStream: s, watchesByID: map[int64]*watch{}, reader: eventReader{o: &f.o},
		authorize: func(key, _ []byte) (keyspace.KeySpan, func() error) {
			return keyspace.KeySpan{From: key}, func() error { return s.refusal }
		}}
	s.write(1)
	return s
}

func (s *testStream) Send(r *pb.WatchResponse) error {
	text := fmt.Sprint("progress ", r.Header.Revision)
	switch {
	case r.Canceled:
		text = strings.TrimSpace("canceled " + r.CancelReason)
	case r.Created:
		text = "created"
	case len(r.Events) > 0:
		text = "events"
	}
	s.sent = append(s.sent, text)
	return s.onSend()
}

func (s *testStream) write(revisions int) {
	for range revisions {
		s.state.Do("INCR", "k")
	}
}

func (s *testStream) watchFrom(rev int64) error {
	create := &pb.WatchCreateRequest{Key: []byte("k"), StartRevision: rev}
	return s.handle(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}})
}

func (s *testStream) requestProgress() error {
	return s.handle(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{}})
}

// want checks what a step has sent.
func (s *testStream) want(err error, sent ...string) {
	s.t.Helper()
	if err != nil || !slices.Equal(s.sent, sent) {
		s.t.Errorf("sent %q, %v; want %q", s.sent, err, sent)
	}
	s.sent = nil
}

// sendAllKinds makes the stream send each kind of message, up to the first error.
func (s *testStream) sendAllKinds() error {
	s.state.Do("FLUSHALL")
	if err := s.watchFrom(1); err != nil {
		return err
	}
	if err := s.watchFrom(0); err != nil {
		return err
	}
	s.write(1)
	if err := s.requestProgress(); err != nil {
		return err
	}
	s.refusal = errors.New("denied")
	return s.notifyProgress()
}

func TestStreamEndsAtFirstError(t *testing.T) {
	for failing := 1; ; failing++ {
		s, calls := newTestStream(t), 0
		s.feed.o.AwaitDurable = func() error {
			if calls++; calls >= failing {
				return errBroken
			}
			return nil
		}
		s.onSend = func() error {
			if calls >= failing {
				t.Errorf("the last of %q is sent after an error", s.sent)
			}
			if err := s.feed.o.AwaitDurable(); err != nil {
				s.feed.o.AwaitDurable = func() error { return nil } // only the connection is broken
				return err
			}
			return nil
		}
		switch err := s.sendAllKinds(); {
		case calls < failing:
			s.want(err, "created", "events", "canceled", "created", "events", "progress 3", "canceled denied")
			return
		case err != errBroken:
			t.Errorf("call %d fails, and the stream ends with %v", failing, err)
		}
	}
}

func TestStreamEndsWithoutState(t *testing.T) {
	s := newTestStream(t)
	s.want(s.state.Close())
	if request, progress := s.watchFrom(0), s.answerProgress(); request != errNoState || progress != errNoState {
		t.Errorf("a request gets %v, and a pending one %v", request, progress)
	}
}

func TestProgressOvertakesNoEvent(t *testing.T) {
	s := newTestStream(t)
	s.want(s.watchFrom(0), "created")
	s.write(readChangesMax + 9)
	s.want(s.requestProgress(), "events")
	s.want(s.sendPending(), "events", fmt.Sprint("progress ", readChangesMax+10))
	s.want(s.watchFrom(1<<20), "created")
	s.want(s.requestProgress()) // no revision is valid for a watch in the future
}

func TestOldWatchDoesNotBlockFeed(t *testing.T) {
	s := newTestStream(t)
	s.write(nearRevisions)
	s.feed.o.AwaitDurable = func() error { // each read ends with it
		if !s.feed.mu.TryLock() {
			return errors.New("the feed is blocked")
		}
		s.feed.mu.Unlock()
		return nil
	}
	s.want(s.watchFrom(1), "created", "events")
}

func TestCanceledWatchGetsNothing(t *testing.T) {
	s := newTestStream(t)
	s.want(s.watchFrom(0), "created")
	s.write(1)
	s.feed.step()
	s.want(s.cancel(s.watchesByID[0], &pb.WatchResponse{Header: &pb.ResponseHeader{}}), "canceled")
	s.want(s.sendPending())

	s.state.Do("FLUSHALL") // a second reason to cancel the next watch
	s.onSend = func() error {
		s.refusal = errors.New("denied")
		return nil
	}
	s.want(s.watchFrom(1), "created", "canceled denied")
}

func TestWatchesAreLimited(t *testing.T) {
	s := newTestStream(t)
	s.feed.watchCount.Store(watchesMax - 1)
	s.want(s.watchFrom(0), "created")
	s.want(s.watchFrom(0), "canceled "+tooMany)
}

func TestLargeRevisionLeavesNoBuffer(t *testing.T) {
	for keys, want := range map[int]int{reusedKeysMax: reusedKeysMax, reusedKeysMax + 1: 0} {
		c := revisionChanges{keyChanges: make([]keyChange, keys)}
		if c.reset(); cap(c.keyChanges) != want {
			t.Errorf("after %d keys the capacity is %d", keys, cap(c.keyChanges))
		}
	}
}

// Compaction may remove a version between two steps of a read.
func TestMissingVersionIsNotSkipped(t *testing.T) {
	s := newTestStream(t)
	s.write(4)
	s.state.Do("COMPACT", "3")
	store, r := s.state.Space().Store, &s.reader
	r.result.readUpToRev = 3
	r.currentRevChanges.keyChanges = []keyChange{{previousRev: mvcc.Revision{Main: 1, Sub: 1}}}
	_, _, err := r.lookup(store, []byte("k"), 2)
	for i, err := range []error{err, r.readCompacted(store, new(watchIndex), 2), r.readChanges(store, new(watchIndex))} {
		if !errors.Is(err, mvcc.ErrCompacted) || r.result.readUpToRev != 3 {
			t.Errorf("read %d reaches revision %d: %v", i, r.result.readUpToRev, err)
		}
	}
}
