package raftwire

import (
	"bytes"
	"net"
	"testing"
	"time"

	pb "github.com/lni/dragonboat/v4/raftpb"

	"github.com/redoubt-db/redoubt/test/certs"
)

// TestHeartbeatsOfAPause: a member that was paused finds a heartbeat for each read that was
// confirmed meanwhile. It gets only the last ones, and all other messages in order.
func TestHeartbeatsOfAPause(t *testing.T) {
	const n = 5000
	var stream bytes.Buffer
	send := func(m pb.Message) {
		m.To, m.From, m.Term = 2, 1, 3
		stream.Write(frameOf(methodMessages, payloadOf(&pb.MessageBatch{Requests: []pb.Message{m}})))
	}
	for i := range uint64(n) {
		send(pb.Message{Type: pb.Heartbeat, Hint: i + 1})
		if i == n/2 {
			send(pb.Message{Type: pb.Replicate, LogIndex: i})
		}
	}
	b := open(t, plain())
	conn, err := net.Dial("tcp", b.address())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := conn.Write(frameOf(methodMessages,
		payloadOf(&pb.MessageBatch{Requests: []pb.Message{{Type: pb.Replicate, To: 2}}}))); err != nil {
		t.Fatal(err)
	}
	b.next(t)
	b.ahead.Add(int64(2 * pauseMin))
	if _, err := conn.Write(stream.Bytes()); err != nil {
		t.Fatal(err)
	}
	last, delivered, entries := uint64(0), 0, false
	for last < n {
		for _, m := range b.next(t).Requests {
			if m.Type == pb.Replicate {
				entries = last == n/2+1
				continue
			}
			if m.Hint <= last || m.Hint > n/2+1 && !entries {
				t.Errorf("heartbeat %d comes behind %d", m.Hint, last)
			}
			last = m.Hint
			delivered++
		}
	}
	if delivered > n/10 {
		t.Errorf("%d of %d heartbeats are delivered", delivered, n)
	}
}

// TestHeartbeatsOfABusyLeader: without a pause every heartbeat is delivered, though they follow
// each other, since each may confirm another member's read.
func TestHeartbeatsOfABusyLeader(t *testing.T) {
	var h heartbeatFilter
	now, delivered := time.Unix(1000, 0), 0
	h.lastMessageAt = now.Add(-2 * pauseMin)
	beat := func(after time.Duration) int {
		now = now.Add(after)
		batch := batched(pb.Message{Type: pb.Heartbeat, To: 2, From: 1, Term: 3, Hint: 1}, pb.Message{
			Type: pb.Heartbeat, To: 2, From: 1, Term: 3, Hint: 2,
		})
		h.filter(&batch, now, func() bool { return true })
		return len(batch.Requests)
	}
	for range drainWindow / time.Millisecond {
		delivered += beat(time.Millisecond)
	}
	if delivered != 0 {
		t.Errorf("behind a pause %d are heard while there are more, want none", delivered)
	}
	if n := beat(2 * time.Millisecond); n != 3 {
		t.Errorf("%d are heard when that is over, want the one that was held and 2", n)
	}
	for i := range 1000 {
		if n := beat(time.Millisecond); n != 2 {
			t.Fatalf("after %d ms %d of 2 are heard", i, n)
		}
	}
	if n := beat(2 * pauseMin); n != 0 {
		t.Errorf("behind the next pause %d are heard, want none", n)
	}
}

// TestHeartbeatsOfAPauseUnderTLS: the same with TLS, where each heartbeat is a record of its own.
// How many lie there when the receiver looks depends on the processors, so a busy machine may try
// again.
func TestHeartbeatsOfAPauseUnderTLS(t *testing.T) {
	const n, tries = 2000, 5
	delivered := n
	for try := 0; try < tries && delivered > n/2; try++ {
		delivered = deliveredAfterPause(t, n)
	}
	if delivered > n/2 {
		t.Errorf("%d of %d heartbeats are delivered", delivered, n)
	}
}

// deliveredAfterPause sends n heartbeats over TLS after a pause, and counts those that are
// delivered.
func deliveredAfterPause(t *testing.T, n uint64) (delivered int) {
	ca := certs.NewAuthority(t)
	a, b := open(t, member(t, ca, "127.0.0.1", ca)), open(t, member(t, ca, "127.0.0.1", ca))
	c := connect(t, a, b)
	if err := c.SendMessageBatch(batched(pb.Message{Type: pb.Replicate, To: 2})); err != nil {
		t.Fatal(err)
	}
	b.next(t)
	b.ahead.Add(int64(2 * pauseMin))
	for i := range n { // b stops reading when its channel is full
		if err := c.SendMessageBatch(batched(pb.Message{Type: pb.Heartbeat, To: 2, From: 1, Hint: i + 1})); err != nil {
			t.Fatal(err)
		}
	}
	for last := uint64(0); last < n; delivered++ {
		last = b.next(t).Requests[0].Hint
	}
	return delivered
}
