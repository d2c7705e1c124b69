package commit

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"testing"

	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/resp"
)

// TestOutcomes checks that a client learns whether its write was applied, was not applied, or has
// an unknown outcome.
func TestOutcomes(t *testing.T) {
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
		if got := errorReply(c.err); string(got.Encode(resp.RESP2)) != string(c.want.Encode(resp.RESP2)) {
			t.Errorf("faultOf(%v) = %v, want %v", c.err, got, c.want)
		}
	}
}

// TestGarbageOfManyChanges checks that the garbage of a pipeline of COPYs is freed as fast as it is
// produced, and that the garbage of one COPY of a million elements is not freed all at once.
func TestGarbageOfManyChanges(t *testing.T) {
	const many = 300_000
	w := &Writer{}
	once := w.garbageBudget(1_000_000)
	if next := w.garbageBudget(1); once > compactPerRequestMax || next > compactPerRequestMax {
		t.Errorf("behind a million changes batches free for %d and %d", once, next)
	}
	var freed int64
	for range 100 { // every other batch is built before the previous one was applied
		freed += w.garbageBudget(many) + w.garbageBudget(0)
	}
	if freed < 90*many {
		t.Errorf("batches free for %d changes in 100 times %d", freed, many)
	}
}

func TestUndecidedRequestMayBeApplied(t *testing.T) {
	if got := ErrorReply(ErrUndecided).Text(); !bytes.Equal(got, OutcomeUnknown.Text()) {
		t.Errorf("the reply is %q", got)
	}
}

func TestUnwatchedSyncerIsNotUsed(t *testing.T) {
	w := &Writer{log: slog.New(slog.DiscardHandler)}
	var want error // stays nil on a system without asynchronous I/O
	err := w.StartBackgroundSync(func(int) error {
		want = errors.New("cannot watch")
		return want
	})
	if err != want || w.syncer != nil {
		t.Errorf("got %v, want %v; the syncer is used: %v", err, want, w.syncer != nil)
	}
}
