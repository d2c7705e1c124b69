package replica

import (
	"testing"
	"time"

	"github.com/lni/dragonboat/v4/raftpb"
)

// TestCommitDelay sends a leader's messages to two followers on a simulated clock. Those that may
// wait do, and none waits for long.
func TestCommitDelay(t *testing.T) {
	const ms = time.Millisecond
	var now time.Time
	var sentLater []raftpb.Message
	c := newCommitDelayer(func(m raftpb.Message) { sentLater = append(sentLater, m) })
	c.now, c.startTimer = func() time.Time { return now }, func(time.Duration) {}
	at := func(d time.Duration) { now = time.Unix(1000, 0).Add(d) }
	entries := func(to uint64) {
		t.Helper()
		if c.delay(&raftpb.Message{Type: raftpb.Replicate, To: to, Entries: make([]raftpb.Entry, 1)}) {
			t.Fatalf("entries for %d were held", to)
		}
	}
	commit := func(to, index uint64, delayed bool) {
		t.Helper()
		if got := c.delay(&raftpb.Message{Type: raftpb.Replicate, To: to, Commit: index}); got != delayed {
			t.Fatalf("commit %d for %d at %v: held %v, want %v", index, to, now.Sub(time.Unix(1000, 0)), got, delayed)
		}
	}

	at(0)
	entries(2)
	entries(3)
	at(1 * ms)
	commit(2, 1, true) // two messages of entries in close succession: more are expected
	commit(3, 1, true)
	at(2 * ms)
	entries(2)
	entries(3)
	c.sendOverdue()
	at(3 * ms)
	commit(2, 2, true)
	commit(3, 2, true)
	at(4 * ms)
	entries(3) // and none for 2
	at(6 * ms)
	c.sendOverdue()
	if len(sentLater) != 1 || sentLater[0].To != 2 || sentLater[0].Commit != 2 {
		t.Fatalf("sent late: %+v, want commit 2 for 2 alone", sentLater)
	}
	c.sendOverdue()
	if len(sentLater) != 1 {
		t.Fatalf("sent twice: %+v", sentLater)
	}

	at(20 * ms)
	commit(2, 3, false) // no recent entries
	entries(2)
	commit(2, 4, false) // the first entries after a long pause
	at(21 * ms)
	entries(2)
	c.markActive(2)
	commit(2, 5, false) // the follower waits for that commit itself
	commit(3, 5, true)
	for at(21 * ms); now.Before(time.Unix(1000, 0).Add(21*ms + activeFollowerWindow)); now = now.Add(ms) {
		entries(2)
	}
	commit(2, 6, true)
	if c.delay(&raftpb.Message{Type: raftpb.Heartbeat, To: 3}) {
		t.Error("a heartbeat was held")
	}
}

// TestCommitDelayWithManyMembers checks that members beyond the limit are notified at once.
func TestCommitDelayWithManyMembers(t *testing.T) {
	c := newCommitDelayer(func(raftpb.Message) {})
	c.now, c.startTimer = func() time.Time { return time.Unix(1000, 0) }, func(time.Duration) {}
	for node := range uint64(2 * peersMax) {
		for range 2 {
			c.delay(&raftpb.Message{Type: raftpb.Replicate, To: node, Entries: make([]raftpb.Entry, 1)})
		}
		if delayed := c.delay(&raftpb.Message{Type: raftpb.Replicate, To: node}); delayed != (node < peersMax) {
			t.Errorf("member %d: held %v", node, delayed)
		}
	}
}
