package clients

import (
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/clients/internal/waitorder"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/test/process"
)

// newBlockedClients returns wait queues without a node.
func newBlockedClients(t *testing.T) *blockedClients {
	svc := &Service{groupScope: &groupScope{}, ctx: t.Context()}
	svc.blockedClients.order = newWaitOrder(svc)
	return &svc.blockedClients
}

// TestElementIsNotLeftForever: a member that lags behind the log goes on reporting a client that
// takes nothing.
func TestElementIsNotLeftForever(t *testing.T) {
	n := startNode(t)
	c, worker := n.dial(t), n.blockClients(t, 1, "BLPOP", "jobs", "0")[0]
	report := waitorder.Report{waitorder.IDOf(0, byte(mvcc.List), "jobs", ""): {{ArrivalNanos: -int64(time.Hour), Elements: 1}}}
	send := func() {
		n.blockedClients.order.receive([][]byte{[]byte("7"), report.Append(nil, 0)})
	}
	send()
	began := time.Now()
	c.Want("RPUSH jobs x", "(integer) 1")
	process.Await(t, "the worker takes the job", func() bool {
		send()
		return c.Ask(t, "LLEN", "jobs").Int == 0
	})
	if took := time.Since(began); took < yieldTimeMax {
		t.Errorf("the older client had only %v", took)
	}
	worker.Expect("* jobs x")
	n.wantNoWaiters(t)
}

func TestReportsFollowTheQueue(t *testing.T) {
	w, s := newBlockedClients(t), &Session{loop: &loop{}}
	id := waitorder.IDOf(0, 0, "a", "")
	want := func(all bool, queues, tickets int) {
		t.Helper()
		if r := w.order.collect(all); len(r) != queues || len(r[id]) != tickets {
			t.Fatalf("the report is %v, want %d queues and %d tickets", r, queues, tickets)
		}
	}
	w.lastWaiterSeq = uint64(time.Now().Add(time.Hour).UnixNano()) // the clock stands still
	var list []*waiter
	for i := range waitorder.TicketsMax + 2 {
		list = append(list, &waiter{session: s, keys: []string{"a"}, elementsMin: 1, elementsMax: 1})
		w.register(list[i])
	}
	want(false, 0, 0)
	w.lastWaiterSeq += uint64(2 * reportedAgeMin)
	want(false, 1, waitorder.TicketsMax)
	want(false, 0, 0)
	want(true, 1, waitorder.TicketsMax)
	for _, b := range list {
		w.unregister(b)
	}
	want(false, 1, 0)
	want(true, 0, 0)
}

// TestRemoteWorkerCountsInOneQueue: two older workers of another member wait for the same queues.
func TestRemoteWorkerCountsInOneQueue(t *testing.T) {
	w, keys, report := newBlockedClients(t), []string{"a", "b", "c"}, waitorder.Report{}
	w.lastWaiterSeq = uint64(time.Now().Add(time.Hour).UnixNano()) // the clock stands still
	worker := &waiter{session: &Session{loop: &loop{}}, keys: keys, elementsMin: 1, elementsMax: 1}
	w.register(worker)
	for _, key := range keys {
		report[waitorder.IDOf(0, 0, key, "")] = []waitorder.Ticket{{ArrivalNanos: 1, Elements: 1}, {ArrivalNanos: 2, Elements: 1}}
		w.order.yielding[w.queues[worker.queueOf(key)]] = time.NewTimer(time.Hour) // instead of one that needs a node
	}
	w.order.remote.Update(7, report, w.order.nowNanos())
	first := w.queues[worker.queueOf("a")]
	w.touch(first)
	w.order.countElement(first) // the oldest worker takes it in the same batch
	for _, step := range []struct {
		key               string
		elements, retries int
	}{{"a", 0, 0}, {"b", 1, 0}, {"b", 1, 0}, {"c", 1, 1}} {
		if got := len(w.retriesFor(nil, worker.queueOf(step.key), step.elements)); got != step.retries {
			t.Errorf("%d retries for %s, want %d", got, step.key, step.retries)
		}
	}
}
