package budget

import (
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestLimitsFollowTheMemory(t *testing.T) {
	const mb = 1 << 20
	for memory, want := range map[int64]Limits{
		0:        {4 * mb, 32 * mb, 0, 0, 0},
		64 * mb:  {1 * mb, 16 * mb, 16 * mb, 16 * mb, 16 * mb},
		256 * mb: {2 * mb, 16 * mb, 64 * mb, 64 * mb, 64 * mb},
		64 << 30: {4 * mb, 32 * mb, 16 << 30, 16 << 30, 16 << 30},
	} {
		if got := For(memory); got != want {
			t.Errorf("For(%d) = %+v, want %+v", memory, got, want)
		}
	}
}

func TestWritesAreBoundedInBytesAndTime(t *testing.T) {
	w := Writes{BytesMax: 10_000}
	if w.IsFull(Work{}, int64(time.Hour)) {
		t.Error("a write waits although nothing is in flight")
	}
	w.Add(Work{RequestBytes: 9000, Ops: 2})
	left, slow := 1000-2*opBytes, int64(writeTimeMax/2)
	if w.IsFull(Work{RequestBytes: left - 1}, slow-1) || !w.IsFull(Work{RequestBytes: left}, 0) || !w.IsFull(Work{}, slow) {
		t.Error("the limits are not exact")
	}
	if w.Release(Work{RequestBytes: 9000, Ops: 2}); w.Bytes() != 0 || w.IsFull(Work{}, slow) {
		t.Errorf("%d bytes remain", w.Bytes())
	}
}

type simulatedClient struct {
	waiter           Waiter[*simulatedClient]
	arrival, timeout time.Duration // a timeout of 0 is none
}

// simulate offers requests that take a millisecond each. One in a hundred has no timeout.
func simulate(seed uint64, perMillisecond int, timeout time.Duration) (inTime float64, longestWait time.Duration, isInOrder bool) {
	const length = 30 * time.Second
	var q Queue[*simulatedClient]
	var waiting []*simulatedClient
	random, served, lastArrival := rand.New(rand.NewPCG(seed, 0)), 0, time.Duration(0)
	isInOrder = true
	for now := time.Duration(0); now < length; now += time.Millisecond {
		for range random.IntN(2*perMillisecond + 1) {
			c := &simulatedClient{arrival: now}
			if c.waiter.Client = c; random.IntN(100) > 0 && timeout > 0 {
				c.timeout, waiting = timeout, append(waiting, c)
			}
			q.Add(&c.waiter, Normal, int64(now))
		}
		for ; len(waiting) > 0 && now-waiting[0].arrival >= timeout; waiting = waiting[1:] {
			if w := &waiting[0].waiter; w.priority != 0 {
				q.Remove(w)
				q.GaveUp(int64(now))
			}
		}
		if c := q.Next(int64(now)); c != nil {
			q.Charge(1)
			q.Remove(&c.waiter)
			if c.timeout == 0 || now-c.arrival+100*time.Millisecond < c.timeout { // the reply takes that long
				served++
			}
			longestWait, isInOrder, lastArrival = max(longestWait, now-c.arrival), isInOrder && c.arrival >= lastArrival, c.arrival
		}
	}
	return float64(served) / float64(length/time.Millisecond), longestWait, isInOrder
}

func TestQueueServesInTimeAndStarvesNobody(t *testing.T) {
	for seed := range uint64(3) {
		if _, _, isInOrder := simulate(seed, 3, 0); !isInOrder {
			t.Error("clients that never give up were not served in order")
		}
		for _, timeout := range []time.Duration{300 * time.Millisecond, time.Second, 2 * time.Second} {
			inTime, longest, _ := simulate(seed, 3, timeout)
			if inTime < 0.85 || longest > timeout+oldestWaitMin {
				t.Errorf("with a timeout of %v, %.2f of the work was in time, and one client waited %v", timeout, inTime, longest)
			}
		}
	}
}

func TestPriorities(t *testing.T) {
	var q Queue[string]
	waiters := map[string]*Waiter[string]{}
	for i, p := range []Priority{Normal, Normal, InOrder, Normal, Urgent, Normal} {
		name := string(rune('a' + i))
		waiters[name] = &Waiter[string]{Client: name}
		q.Add(waiters[name], p, 0)
	}
	q.Demote(waiters["f"])
	q.GaveUp(0)
	order := ""
	for q.Len() > 0 {
		next := q.Next(0)
		if again := q.Next(0); again != next {
			t.Fatalf("%s was chosen, and then %s", next, again)
		}
		q.Remove(waiters[next])
		order += next
	}
	if order != "edbacf" {
		t.Errorf("the order is %s", order)
	}
}

func TestWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		w := Workers{RunningMax: 2, Now: func() int64 { return int64(time.Since(start)) },
			Pause: func(took time.Duration) time.Duration { return 2 * took }}
		var mu sync.Mutex
		var begins []time.Duration
		var ranCanceled atomic.Bool
		tasks := make([]Task, 5)
		for i := range tasks {
			tasks[i].Run = func() {
				mu.Lock()
				begins = append(begins, time.Since(start))
				mu.Unlock()
				ranCanceled.CompareAndSwap(false, i == 3)
				time.Sleep(time.Second)
			}
			w.Submit(&tasks[i], Normal)
		}
		synctest.Wait()
		if w.Cancel(&tasks[0]) || !w.Cancel(&tasks[3]) {
			t.Error("Cancel must succeed only for a task that waits")
		}
		time.Sleep(time.Minute)
		if want := []time.Duration{0, 0, 3 * time.Second, 3 * time.Second}; !slices.Equal(begins, want) || ranCanceled.Load() {
			t.Errorf("tasks began at %v, want %v without the canceled one", begins, want)
		}
	})
}
