package replyqueue

import (
	"testing"
	"time"
)

// TestWindowOfNewCommands: a session that had thousands of short commands in flight resets its
// window for a command that it has not sent before.
func TestWindowOfNewCommands(t *testing.T) {
	const set, copies = 1, 2
	var w Window
	for range 20 {
		w.IsFull(pendingMax, set)
		w.TryReopen(0, 1000)
	}
	if w.IsFull(pendingMax-1, set) {
		t.Errorf("%d short commands are too many", pendingMax)
	}
	if w.TryReopen(0, 1000); !w.IsFull(WindowInitial, copies) || w.IsFull(WindowInitial-1, copies) || !w.IsFull(WindowInitial, copies) {
		t.Errorf("a session that never sent such a command may have %d of them under way", w.pendingRepliesMax)
	}
}

// TestWindowOfLongWrites: a session with slow writes has few of them in flight, because other
// clients' writes queue after them.
func TestWindowOfLongWrites(t *testing.T) {
	for _, x := range []struct {
		each time.Duration
		want int
	}{{time.Microsecond, pendingMax}, {2 * time.Millisecond, 25}, {time.Second, 1}} {
		var w Window
		for range 20 {
			w.IsFull(pendingMax, 1)
			w.TryReopen(0, int64(x.each))
		}
		if w.pendingRepliesMax != x.want {
			t.Errorf("writes of %s: %d at a time, want %d", x.each, w.pendingRepliesMax, x.want)
		}
	}
}
