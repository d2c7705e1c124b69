package budget

import (
	"sync"
	"time"
)

// Task is work that keeps a CPU busy, such as a step of a TLS handshake.
type Task struct {
	Run func()

	waiter Waiter[*Task]
}

// Workers runs tasks on a limited number of goroutines, in the order of a Queue. Any goroutine may
// use it.
type Workers struct {
	RunningMax int
	Now        func() int64
	// Pause returns how long a worker rests after a task of that duration.
	Pause func(took time.Duration) time.Duration

	Queue Queue[*Task]

	mu      sync.Mutex // taken before that of Queue
	running int
}

// Submit queues a task that is neither queued nor running.
func (w *Workers) Submit(t *Task, p Priority) {
	w.mu.Lock()
	defer w.mu.Unlock()
	t.waiter.Client = t
	if w.Queue.Add(&t.waiter, p, w.Now()); w.running < w.RunningMax {
		w.running++
		go w.work()
	}
}

// Cancel removes a task from the queue. It returns false if the task has begun.
func (w *Workers) Cancel(t *Task) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	before := w.Queue.Len()
	w.Queue.Remove(&t.waiter)
	return w.Queue.Len() < before
}

func (w *Workers) work() {
	for t := w.take(); t != nil; t = w.take() {
		start := w.Now()
		t.Run()
		time.Sleep(w.Pause(time.Duration(w.Now() - start)))
	}
}

// take returns nil if the worker has to exit.
func (w *Workers) take() *Task {
	w.mu.Lock()
	defer w.mu.Unlock()
	t := w.Queue.Next(w.Now())
	if t == nil {
		w.running--
	} else {
		w.Queue.Charge(1)
		w.Queue.Remove(&t.waiter)
	}
	return t
}
