package mux

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"
)

type recorder struct {
	header, data []byte
	endedAt      int
	closed       error
}

func (r *recorder) Header(b []byte)   { r.header = bytes.Clone(b) }
func (r *recorder) Received(b []byte) { r.data = append(r.data, b...) }
func (r *recorder) Drained()          {}
func (r *recorder) GaveUp()           {}
func (r *recorder) InputEnded()       { r.endedAt = len(r.data) }
func (r *recorder) Closed(why error)  { r.closed = why }

func newLink() *Link {
	return &Link{OnOutput: func() {}, Accept: func(*Stream) Handler { return &recorder{} }}
}

func recorded(s *Stream) *recorder { return s.Handler().(*recorder) }

// exchange passes output in pieces of a size, until both ends are silent.
func exchange(from, to *Link, size int) {
	for ; len(from.output)+len(to.output) > 0; from, to = to, from {
		from.Flush(func(output []byte) {
			for b := range slices.Chunk(output, size) {
				if err := to.Feed(b); err != nil {
					to.Close(err)
				}
			}
		})
	}
}

func TestPausedStreamDelaysNoOther(t *testing.T) {
	for seed := range uint64(10) {
		r, near, far := rand.New(rand.NewPCG(seed, 0)), newLink(), newLink()
		sent := make([][]byte, 3)
		for range sent {
			near.Open(&recorder{}, []byte("header"))
		}
		exchange(near, far, int(seed)+1)
		far.Streams()[0].Pause(true)
		for n := range 100 {
			i, b := r.IntN(len(sent)), bytes.Repeat([]byte{byte(n)}, r.IntN(1<<r.IntN(20)))
			near.Streams()[i].Write(b)
			if sent[i] = append(sent[i], b...); r.IntN(4) == 0 {
				exchange(near, far, 5+r.IntN(5000))
			}
		}
		for _, s := range near.Streams() {
			s.CloseWrite()
		}
		for i, s := range slices.Backward(far.Streams()) {
			if got := len(recorded(s).data); i == 0 && got > windowBytes {
				t.Errorf("seed %d: a paused stream has received %d bytes", seed, got)
			}
			s.Pause(false)
			exchange(near, far, 1000)
			if got := recorded(s); !bytes.Equal(got.data, sent[i]) || got.endedAt != len(sent[i]) || string(got.header) != "header" {
				t.Errorf("seed %d: stream %d has %d of %d bytes, and ended at %d", seed, i, len(got.data), len(sent[i]), got.endedAt)
			}
		}
	}
}

func TestGoodbyeSaysWhatWasAccepted(t *testing.T) {
	near, far := newLink(), newLink()
	accepted := near.Open(&recorder{}, nil)
	exchange(near, far, 100)
	far.Streams()[0].Write(make([]byte, 2*windowBytes))
	unseen := near.Open(&recorder{}, nil)
	far.SayGoodbye()
	exchange(near, far, 100)
	if a, u := recorded(accepted), recorded(unseen); a.closed != ErrClosed || len(a.data) != 2*windowBytes || u.closed != ErrNotAccepted {
		t.Errorf("the first stream ends with %v after %d bytes, and the second with %v", a.closed, len(a.data), u.closed)
	}
}

func TestClosedStreamIsNotOpenedAgain(t *testing.T) {
	near, far := newLink(), newLink()
	s := near.Open(&recorder{}, nil)
	exchange(near, far, 100)
	far.Streams()[0].Close()
	s.WriteHeader(nil)
	if exchange(near, far, 100); len(far.Streams())+len(near.Streams()) > 0 {
		t.Error("a stream is open")
	}
}

func FuzzFeed(f *testing.F) {
	near := newLink()
	near.Open(&recorder{}, []byte("header")).Write([]byte("data"))
	near.Ping()
	near.SayGoodbye()
	f.Add(near.output)
	f.Fuzz(func(t *testing.T, input []byte) {
		whole, divided := newLink(), newLink()
		exchange(&Link{output: bytes.Clone(input), isClosed: true}, whole, len(input)+1)
		exchange(&Link{output: bytes.Clone(input), isClosed: true}, divided, 1)
		if !slices.EqualFunc(whole.Streams(), divided.Streams(), func(a, b *Stream) bool {
			return bytes.Equal(recorded(a).data, recorded(b).data) && bytes.Equal(recorded(a).header, recorded(b).header)
		}) {
			t.Error("the streams depend on how the input is divided")
		}
	})
}
