package watch

import (
	"testing"

	"github.com/redoubt-db/redoubt/resp"
)

type quietClient struct{}

func (quietClient) ID() uint64        { return 1 }
func (quietClient) Look(func() error) {}

// TestBlockWithoutPreviousValues covers a block that the reader built just before a client with
// +prev began to wait. That client has to read the store itself.
func TestBlockWithoutPreviousValues(t *testing.T) {
	looks := 0
	l := NewFeed(Options{Guard: unguarded, MonotonicNanos: func() int64 { return 0 }, RunInBackground: func(func()) {
		looks++
	}, SendReplies: func([]Response) {}})
	text := []byte("__changes+prev__")
	name, _ := Parse(text)
	q := NewRequest(quietClient{}, 10, resp.RESP2)
	q.Add(name, text)
	q.feedKeyReads[0].readUpToRev = EndOf(0)
	l.Wait(q)
	if answered := l.serve(block(0, 1)); answered != 0 || looks != 1 {
		t.Errorf("%d clients were answered and %d read for themselves, want 0 and 1", answered, looks)
	}
}

func unguarded(work func() error) error { return work() }
