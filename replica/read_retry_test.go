package replica

import (
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lni/dragonboat/v4/raftpb"
)

// sendHookOf returns the part of a member that sends messages.
func sendHookOf(t *testing.T, r *Replica) *func(raftpb.Message) {
	t.Helper()
	send, ok := sendFunc(r.nodeUser)
	if !ok {
		t.Fatal("dragonboat's node looks different; see direct.go")
	}
	return send
}

// dropMessages drops the messages of a member for which lose returns true. The member must not have
// sent any yet.
func dropMessages(t *testing.T, r *Replica, lose func(*raftpb.Message) bool) {
	t.Helper()
	send := sendHookOf(t, r)
	through := *send
	*send = func(m raftpb.Message) {
		if !lose(&m) {
			through(m)
		}
	}
}

// openLossyPair opens a leader and a follower that lose messages.
func openLossyPair(t *testing.T, lose func(*raftpb.Message) bool) (leader, follower *Replica, m *counting) {
	t.Helper()
	options := func(m Machine) Options {
		o := testOptions(t, m)
		o.TickInterval, o.HeartbeatTicks, o.ElectionTicks = 10*time.Millisecond, 5, 500 // so that a busy machine causes no elections
		o.useStockReadIndex = true
		return o
	}
	leader = mustOpen(t, options(newCounting()))
	dropMessages(t, leader, lose)
	o := options(newCounting())
	o.JoinGroupID = leader.Cluster()
	follower, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = follower.Close() })
	dropMessages(t, follower, lose)
	introduce(leader, follower)
	addVoter(t, leader, follower.ID())
	return leader, follower, o.Machine.(*counting)
}

// TestLostReadHoldsUpNobody loses a follower's ReadIndex request, or its answer, while another one
// is pending.
func TestLostReadHoldsUpNobody(t *testing.T) {
	const rounds, limit = 5, 300 * time.Millisecond // the best of several rounds, as the machine may be busy
	for _, kind := range []raftpb.MessageType{raftpb.ReadIndex, raftpb.ReadIndexResp} {
		t.Run(kind.String(), func(t *testing.T) {
			var lose atomic.Bool
			_, r, _ := openLossyPair(t, func(m *raftpb.Message) bool { return m.Type == kind && lose.CompareAndSwap(true, false) })
			if err := readNow(t, r); err != nil {
				t.Fatal(err)
			}
			lost, next := time.Hour, time.Hour
			for range rounds {
				start := time.Now()
				first := make(chan error, 1)
				lose.Store(true)
				r.ReadIndex(func(err error) { first <- err })
				until(t, func() error {
					if lose.Load() {
						return errRetryRead
					}
					return nil
				})
				if err := readNow(t, r); err != nil {
					t.Fatal(err)
				}
				next = min(next, time.Since(start))
				if err := await(t, first); err != nil {
					t.Fatal(err)
				}
				lost = min(lost, time.Since(start))
			}
			if next > limit || lost > limit {
				t.Errorf("a read that was lost took %v, and the next one %v; want %v at most", lost, next, limit)
			}
		})
	}
}

// TestReadsSeeWritesThroughLosses checks that a follower's read sees all writes acknowledged before
// it, however many requests and answers are lost.
func TestReadsSeeWritesThroughLosses(t *testing.T) {
	leader, r, m := openLossyPair(t, func(m *raftpb.Message) bool {
		asks := m.Type == raftpb.ReadIndex || m.Type == raftpb.ReadIndexResp || m.Type == raftpb.HeartbeatResp
		return asks && rand.IntN(4) == 0
	})
	for i := range 60 {
		if err := proposeNow(t, leader, "x"); err != nil {
			t.Fatal(err)
		}
		answers := make(chan int, 4)
		for range cap(answers) {
			r.ReadIndex(func(err error) {
				if err != nil {
					t.Errorf("ReadIndex: %v", err)
				}
				answers <- len(m.log())
			})
		}
		for range cap(answers) {
			if got := await(t, answers); got <= i {
				t.Fatalf("a read found %d entries, %d were acknowledged before it", got, i+1)
			}
		}
	}
}
