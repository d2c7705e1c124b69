package links

import (
	"errors"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redoubt-db/redoubt/clients/internal/mux"
)

type closeRecorder struct {
	mux.Handler
	why error
}

func (r *closeRecorder) Closed(why error) { r.why = why }

// shard has the members a and b, which answer heartbeats unless they are "down" or "frozen".
type shard struct {
	*Pool
	states    sync.Map
	addresses []string
	posted    chan func()
	suspects  int
}

func (s *shard) dial(address string) (net.Conn, func(), error) {
	if state, _ := s.states.Load(address); state != nil {
		return nil, nil, errors.New("no answer")
	}
	near, far := net.Pipe()
	go func() {
		link, buf := mux.Link{OnOutput: func() {}}, make([]byte, 100)
		for n, err := far.Read(buf); err == nil; n, err = far.Read(buf) {
			if state, _ := s.states.Load(address); state == nil && link.Feed(buf[:n]) == nil {
				link.Flush(func(b []byte) { far.Write(b) })
			}
		}
	}()
	return near, func() { near.Close() }, nil
}

func (s *shard) runFor(d time.Duration) {
	for end := time.After(d); ; {
		select {
		case f := <-s.posted:
			f()
		case <-end:
			return
		}
	}
}

func TestFenceHoldsBackOnlyLaterOutput(t *testing.T) {
	post := func(f func()) { f() }
	newLink := func() (*Link, *Pool) {
		p := New(Options{Go: func(func()) {}, ScheduleFlush: func(func()) {}, Post: post})
		p.linksByAddress["a"] = p.connect(1, "a", time.Time{})
		return p.linksByAddress["a"], p
	}
	pops, popPool := newLink()
	writes, pool := newLink()
	pong := append([]byte{7}, make([]byte, 12)...)
	want := func(sent string) {
		t.Helper()
		if string(writes.unsent) != sent {
			t.Errorf("the link has sent %q, want %q", writes.unsent, sent)
		}
	}
	answerPing := func() {
		if err := pops.Feed(pong); err != nil {
			t.Fatal(err)
		}
		pops.liftFences()
	}
	pops.Ping() // a heartbeat before the first fence
	for _, output := range []string{"a", "b", "c", "d"} {
		writes.sendAfterFences([]byte(output))
		pool.Fence(pops)
	}
	for _, sent := range []string{"a", "ab", "abc"} {
		answerPing()
		want(sent)
	}
	popPool.close(pops, ErrSilent)
	want("abcd")
	pool.Fence(pops)
	pool.Fence(writes)
	writes.sendAfterFences([]byte("e"))
	want("abcde")
}

func TestLinkForPopsEndsAsSoonAsAWorkerLeavesAReplacedLeader(t *testing.T) {
	for steps, wantsClosed := range map[string]bool{
		"freeze elect wait":                          false,
		"freeze elect wait leave":                    true,
		"freeze leave elect wait":                    true,
		"freeze wait leave wait":                     false,
		"freeze elect wait resume wait freeze leave": false,
		"leave wait freeze elect wait":               false,
	} {
		synctest.Test(t, func(t *testing.T) {
			s := &shard{addresses: []string{"a"}, posted: make(chan func(), 100)}
			post := func(f func()) { s.posted <- f }
			var hasOtherLeader atomic.Bool
			s.Pool = New(Options{Addresses: func(uint64) []string { return s.addresses }, Dial: s.dial, OutlastsLeader: true,
				Timeout: func() time.Duration { return time.Minute }, OnSuspect: func(*mux.Stream) {},
				ServesWithout: func(uint64, string) bool { return hasOtherLeader.Load() },
				Go:            func(f func()) { go f() }, Post: post, ScheduleFlush: post})
			var stream closeRecorder
			link := s.To(1)
			link.Open(&stream, nil)
			s.runFor(time.Millisecond)
			actions := map[string]func(){
				"freeze": func() { s.states.Store("a", "frozen") },
				"resume": func() { s.states.Delete("a") },
				"elect":  func() { hasOtherLeader.Store(true) },
				"leave":  func() { s.NoteAbandonedCommand(link) },
				"wait":   func() { s.runFor(2 * suspectAfter) },
			}
			for step := range strings.FieldsSeq(steps) {
				actions[step]()
				s.runFor(time.Millisecond)
			}
			if isClosed := stream.why != nil; isClosed != wantsClosed {
				t.Errorf("%s: the stream has %v, want it closed: %t", steps, stream.why, wantsClosed)
			}
			s.close(link, mux.ErrClosed)
			s.runFor(time.Minute)
		})
	}
}

func TestMembersFailAndReturn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &shard{addresses: []string{"a", "b"}, posted: make(chan func(), 100)}
		post := func(f func()) { s.posted <- f }
		s.Pool = New(Options{Addresses: func(uint64) []string { return s.addresses }, Dial: s.dial,
			Timeout: func() time.Duration { return 10 * time.Second }, OnSuspect: func(*mux.Stream) { s.suspects++ },
			ServesWithout: func(uint64, string) bool { return false },
			Go:            func(f func()) { go f() }, Post: post, ScheduleFlush: post})
		var stream closeRecorder
		want := func(after time.Duration, address string, why error) {
			t.Helper()
			if s.runFor(after); s.To(1).address != address || !errors.Is(stream.why, why) {
				t.Errorf("the link goes to %s and the stream has %v, want %s and %v", s.To(1).address, stream.why, address, why)
			}
		}
		s.states.Store("a", "down")
		s.To(1).Open(&stream, nil)
		want(time.Millisecond, "b", mux.ErrNotAccepted)
		stream.why = nil
		want(time.Minute, "b", nil)
		s.states.Delete("a")
		want(2*avoidTime, "a", nil)

		s.To(1).Open(&stream, nil)
		if want(time.Minute, "a", nil); s.suspects > 0 || len(s.linksByAddress) != 1 {
			t.Errorf("an idle shard has %d links, and was suspected %d times", len(s.linksByAddress), s.suspects)
		}
		resumed := 0
		congest := func() {
			for l := s.To(1); !l.IsCongested(); {
				l.Open(&closeRecorder{}, nil).Write(make([]byte, 100_000))
			}
			s.To(1).Await(func() { resumed++ })
		}
		congest()
		if s.runFor(time.Millisecond); resumed != 1 || s.To(1).IsCongested() {
			t.Error("a writer waits although the member has read everything")
		}
		s.states.Store("a", "frozen")
		congest()
		if s.runFor(time.Second); resumed != 1 {
			t.Error("a writer does not wait for the member")
		}
		if want(2*time.Second, "b", nil); s.suspects == 0 || resumed != 2 {
			t.Error("the streams and writers do not learn of the silence")
		}
		want(8*time.Second, "b", ErrSilent)

		s.addresses = nil
		if s.runFor(time.Minute); s.To(1) != nil || len(s.linksByAddress) > 0 {
			t.Error("a removed shard has links")
		}
	})
}
