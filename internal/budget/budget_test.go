package budget

import (
	"slices"
	"sync"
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

// On a link that carries 2 MB a second, BytesMax takes two seconds.
func TestWritesInFlightFollowTheTimeout(t *testing.T) {
	for _, test := range []struct {
		name               string
		roundTrip, timeout time.Duration
		bytesPerSecond     float64
		wantMin, wantMax   time.Duration // of a commit
	}{
		{"nobody gives up", time.Millisecond, 0, 2e6, 2 * time.Second, 3 * time.Second},
		{"clients give up", time.Millisecond, time.Second, 2e6, 200 * time.Millisecond, 400 * time.Millisecond},
		{"distant members", 400 * time.Millisecond, time.Second, 1e9, 404 * time.Millisecond, 405 * time.Millisecond},
	} {
		w, now, took := Writes{BytesMax: writeBytesMax}, int64(1), test.roundTrip
		w.Committed(Work{}, took, 0, now)
		for range 100 {
			took = test.roundTrip + time.Duration(float64(w.Limit())/test.bytesPerSecond*1e9)
			now += int64(took)
			w.Committed(Work{RequestBytes: int(w.Limit())}, took, test.timeout, now)
		}
		if took < test.wantMin || took > test.wantMax {
			t.Errorf("%s: %d bytes are in flight for %v", test.name, w.Limit(), took)
		}
		if w.Committed(Work{}, took, 0, now); w.Limit() != w.BytesMax {
			t.Errorf("%s: the limit stays at %d", test.name, w.Limit())
		}
	}
}

func TestWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		w := Workers{RunningMax: 2, Now: func() int64 { return int64(time.Since(start)) }, Yields: func() bool { return false }}
		var mu sync.Mutex
		var begins []time.Duration
		var order []int
		tasks := make([]Task, 6)
		for i := range tasks {
			tasks[i].Run = func() {
				mu.Lock()
				begins = append(begins, time.Since(start).Round(time.Second))
				order = append(order, i)
				mu.Unlock()
				time.Sleep(time.Second + time.Duration(i)*time.Millisecond)
			}
			w.Submit(&tasks[i], i == 5)
			synctest.Wait()
		}
		if w.Cancel(&tasks[0]) || !w.Cancel(&tasks[3]) {
			t.Error("Cancel must succeed only for a task that waits")
		}
		time.Sleep(time.Minute)
		want := []time.Duration{0, 0, time.Second, time.Second, 2 * time.Second}
		if !slices.Equal(begins, want) || !slices.Equal(order, []int{0, 1, 5, 2, 4}) {
			t.Errorf("the tasks %v began at %v", order, begins)
		}
	})
}

// Each of these tasks stands for a write that has arrived with the end of a handshake.
func TestYieldingWorkersDelayNoBegunWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		w := Workers{RunningMax: 1, Now: func() int64 { return int64(time.Since(start)) }, Yields: func() bool { return true }}
		var all sync.WaitGroup
		for range 50 {
			all.Add(1)
			w.Submit(&Task{Continues: true, Run: func() {
				time.Sleep(time.Millisecond)
				all.Done()
			}}, true)
		}
		if all.Wait(); time.Since(start) > 50*time.Millisecond {
			t.Errorf("50 ms of work took %v", time.Since(start))
		}
		time.Sleep(time.Minute)
	})
}
