package waitqueue

import (
	"testing"

	"github.com/redoubt-db/redoubt/mvcc"
)

// TestWaitQueueOrder compares the queues with a list that is searched linearly.
func TestWaitQueueOrder(t *testing.T) {
	w := newSet(t)
	one, both := Key{Name: "a", KeyType: mvcc.List}, Key{Name: "b", KeyType: mvcc.List}
	var all []*Waiter[int]
	for i := range 100 {
		b := &Waiter[int]{KeyType: mvcc.List, ElementsMax: 1, Keys: []string{"a"}}
		if i%3 == 0 {
			b.Keys = []string{"b", "a", "b"}
		}
		w.Register(b)
		all = append(all, b)
	}
	first := func(id Key) *Waiter[int] {
		for _, b := range all {
			if !b.unregistered && !b.retryInFlight && !b.canceling && (id == one || len(b.Keys) > 1) {
				return b
			}
		}
		return nil
	}
	rnd := uint64(1)
	for range 5000 {
		rnd = rnd*6364136223846793005 + 1442695040888963407
		b := all[rnd>>33%uint64(len(all))]
		switch rnd >> 60 {
		case 0:
			if len(all) > 20 {
				w.Unregister(b)
			}
		case 1, 2, 3, 4, 5, 6, 7:
			if b.retryInFlight {
				w.Register(b)
			}
		default:
			id := one
			if rnd>>59&1 == 0 {
				id = both
			}
			want := first(id)
			got := w.RetriesAfterWrite(nil, id, 1, 1)
			if want == nil && len(got) > 0 || want != nil && (len(got) != 1 || got[0].Waiter != want) {
				t.Fatalf("took %v, want %v", got, want)
			}
		}
	}
	for _, b := range all {
		w.Unregister(b)
	}
	if len(w.queues) != 0 || len(w.queueCountByDB) != 0 || w.Any() {
		t.Errorf("%d lines are left", len(w.queues))
	}
}

// TestFailedRetryKeepsQueuePosition: the queue has advanced to the second client during the first
// one's retry. The first names its key twice, and counts once.
func TestFailedRetryKeepsQueuePosition(t *testing.T) {
	w := newSet(t)
	first := &Waiter[int]{Keys: []string{"a", "a"}, ElementsMin: 1, ElementsMax: 1}
	second := &Waiter[int]{Keys: []string{"a"}, ElementsMin: 1, ElementsMax: 1}
	w.Register(first)
	w.Register(second)
	id := first.QueueOf("a")
	for range 2 {
		if tries := w.RetriesFor(nil, id, 1); len(tries) != 1 || tries[0].Waiter != first || w.queues[id].next() != second {
			t.Fatalf("one element makes the tries %v, want one of the first client", tries)
		}
		w.Register(first) // the retry found nothing
	}
}
