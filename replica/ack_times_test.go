package replica

import (
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

func TestAckTimes(t *testing.T) {
	const ms, node = time.Millisecond, 2
	var w ackTimeTracker
	now, index := time.Unix(1, 0), uint64(0)
	clock := func() time.Time { return now }
	send := func(term uint64) {
		index++
		w.sent(&raftmsg.Message{Type: raftmsg.Append, To: node, Term: term, Entries: []raftmsg.Entry{{Index: index}}}, clock)
	}
	want := func(term uint64, want AckTimes) {
		t.Helper()
		if got := w.times(node, term, now); got != want {
			t.Errorf("times = %v, want %v", got, want)
		}
	}
	for _, took := range []time.Duration{3 * ms, 800 * ms, 3 * ms, 3 * ms, 3 * ms} {
		send(1)
		now = now.Add(took)
		send(1) // not timed, since the first is unacknowledged
		w.acknowledged(node, index, clock)
	}
	want(1, AckTimes{3 * ms, 800 * ms})
	want(2, AckTimes{})

	now = now.Add(longestAckAgeMax)
	want(1, AckTimes{})
	send(1)
	w.acknowledged(node, index-1, clock)
	now = now.Add(time.Second)
	want(1, AckTimes{Longest: time.Second})
	send(3)
	want(3, AckTimes{})
}
