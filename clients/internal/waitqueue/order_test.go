package waitqueue

import (
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/clients/internal/peers"
	"github.com/redoubt-db/redoubt/clients/internal/waitorder"
)

func newSet(t *testing.T) *Set[int] {
	var set Set[int]
	set.Init(Options{Peers: peers.Options{Context: t.Context()}})
	return &set
}

func TestReportsFollowTheQueue(t *testing.T) {
	w := newSet(t)
	id := waitorder.IDOf(0, 0, "a", "")
	want := func(all bool, queues, tickets int) {
		t.Helper()
		if r := w.order.collect(all); len(r) != queues || len(r[id]) != tickets {
			t.Fatalf("the report is %v, want %d queues and %d tickets", r, queues, tickets)
		}
	}
	w.lastWaiterSeq = uint64(time.Now().Add(time.Hour).UnixNano()) // the clock stands still
	var list []*Waiter[int]
	for i := range waitorder.TicketsMax + 2 {
		list = append(list, &Waiter[int]{Keys: []string{"a"}, ElementsMin: 1, ElementsMax: 1})
		w.Register(list[i])
	}
	want(false, 0, 0)
	w.lastWaiterSeq += uint64(2 * reportedAgeMin)
	want(false, 1, waitorder.TicketsMax)
	want(false, 0, 0)
	want(true, 1, waitorder.TicketsMax)
	for _, b := range list {
		w.Unregister(b)
	}
	want(false, 1, 0)
	want(true, 0, 0)
}

// TestRemoteWorkerCountsInOneQueue: two older workers of another member wait for the same queues.
func TestRemoteWorkerCountsInOneQueue(t *testing.T) {
	w, keys, report := newSet(t), []string{"a", "b", "c"}, waitorder.Report{}
	w.lastWaiterSeq = uint64(time.Now().Add(time.Hour).UnixNano()) // the clock stands still
	worker := &Waiter[int]{Keys: keys, ElementsMin: 1, ElementsMax: 1}
	w.Register(worker)
	for _, key := range keys {
		report[waitorder.IDOf(0, 0, key, "")] = []waitorder.Ticket{{ArrivalNanos: 1, Elements: 1}, {ArrivalNanos: 2, Elements: 1}}
		w.order.yielding[w.queues[worker.QueueOf(key)]] = time.NewTimer(time.Hour) // instead of one that needs a node
	}
	w.order.remote.Update(7, report, w.order.nowNanos())
	first := w.queues[worker.QueueOf("a")]
	w.touch(first)
	w.order.countElement(first) // the oldest worker takes it in the same batch
	for _, step := range []struct {
		key               string
		elements, retries int
	}{{"a", 0, 0}, {"b", 1, 0}, {"b", 1, 0}, {"c", 1, 1}} {
		if got := len(w.RetriesFor(nil, worker.QueueOf(step.key), step.elements)); got != step.retries {
			t.Errorf("%d retries for %s, want %d", got, step.key, step.retries)
		}
	}
}
