package budget

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// workerPause lets Go's scheduler poll the network, which it does only when nothing can run.
	workerPause = 20 * time.Microsecond
	// yieldFactor is how many times as long as a task its worker rests, while it yields.
	yieldFactor = 19
	// followUpTime is what a client needs after its task, such as the request after a handshake.
	followUpTime = time.Second
)

// Task is work that keeps a CPU busy, such as a step of a TLS handshake.
type Task struct {
	Run func()
	// Continues means that the task goes on with the work of an earlier one. Its worker has rested
	// for that, and does not rest again.
	Continues bool

	waiter Waiter[*Task]
}

// Workers runs tasks on a limited number of goroutines, in the order of a Queue. Any goroutine may
// use it.
type Workers struct {
	RunningMax int
	Now        func() int64
	// Yields reports whether the CPUs are needed for more useful work.
	Yields func() bool

	Queue Queue[*Task]

	mu      sync.Mutex // taken before that of Queue
	running int

	workedNanos atomic.Int64
}

// Worked returns the total time of the tasks so far.
func (w *Workers) Worked() time.Duration { return time.Duration(w.workedNanos.Load()) }

// Submit queues a task that is neither queued nor running. An urgent one comes before all others.
func (w *Workers) Submit(t *Task, isUrgent bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	t.waiter.Client = t
	now := w.Now()
	arrivedAt := now
	if isUrgent {
		arrivedAt -= int64(24 * time.Hour)
	}
	if w.Queue.Add(&t.waiter, arrivedAt, now); w.running < w.RunningMax {
		w.running++
		go w.work()
	}
}

// Cancel removes a task from the queue. It returns false if the task has begun.
func (w *Workers) Cancel(t *Task) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.Queue.Remove(&t.waiter)
}

func (w *Workers) work() {
	for t := w.take(); t != nil; t = w.take() {
		start, continues := w.Now(), t.Continues // once it has run, its owner may change it
		t.Run()
		took := w.Now() - start
		switch w.workedNanos.Add(took); {
		case continues:
		case w.Yields():
			time.Sleep(yieldFactor * min(time.Duration(took), time.Millisecond))
		default:
			time.Sleep(workerPause)
		}
	}
}

// take returns nil if the worker has to exit.
func (w *Workers) take() *Task {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := w.Now()
	t, isOverdue := w.Queue.Next(now, true)
	for ; isOverdue; t, isOverdue = w.Queue.Next(now, true) {
		w.Queue.SetAside(&t.waiter, nil, false)
	}
	if t == nil {
		w.running--
		return nil
	}
	if !t.Continues { // the queue predicts waits from the rate of clients, not of steps
		w.Queue.Served(followUpTime, now)
	}
	w.Queue.Remove(&t.waiter)
	return t
}
