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
