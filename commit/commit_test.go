package commit

import (
	"errors"
	"fmt"
	"testing"

	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/resp"
)

// TestFates: a client learns whether its write was applied, was not, or that nobody knows.
func TestFates(t *testing.T) {
	for _, c := range []struct {
		err  error
		want resp.Value
	}{
		{nil, resp.None},
		{replica.ErrNotApplied, NoQuorum},
		{replica.ErrReplyLost, ReplyLost},
		{fmt.Errorf("batch 7: %w", replica.ErrReplyLost), ReplyLost},
		{errors.New("too late"), OutcomeUnknown},
	} {
		if got := faultOf(c.err); string(got.Encode(resp.RESP2)) != string(c.want.Encode(resp.RESP2)) {
			t.Errorf("faultOf(%v) = %v, want %v", c.err, got, c.want)
		}
	}
}

// TestGarbageOfManyChanges: what a pipeline of COPYs leaves is freed as quickly as it comes, and one COPY of a million elements is not freed at once.
func TestGarbageOfManyChanges(t *testing.T) {
	const many = 300_000
	w := &Writer{}
	once := w.freeAtOnce(1_000_000)
	if next := w.freeAtOnce(1); once > compactAtOnceMax || next > compactAtOnceMax {
		t.Errorf("behind a million changes batches free for %d and %d", once, next)
	}
	var freed int64
	for range 100 { // every other batch is made up before the last one was applied
		freed += w.freeAtOnce(many) + w.freeAtOnce(0)
	}
	if freed < 90*many {
		t.Errorf("batches free for %d changes in 100 times %d", freed, many)
	}
}
