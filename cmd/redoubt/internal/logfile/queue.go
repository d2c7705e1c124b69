package logfile

import (
	"io"
	"sync"
	"time"
)

// queueMax is the number of bytes that may be pending while other lines are being written.
const queueMax = 256 << 10

// Queue writes lines on its own goroutine, so that a reader that stops or a disk that hangs never
// delays the code that logs. When the queue is full, lines are dropped and counted. Any goroutine
// may use it.
//
//	lines 1, 2: being written (the pipe is full)   3 to 900: pending   901 to 950: dropped
//	when the pipe is read again: lines 1 to 900, "50 lines were dropped", line 951
type Queue struct {
	out                 io.Writer
	formatDroppedNotice func(lines int) []byte

	mu           sync.Mutex
	pendingLines []byte
	droppedLines int  // since pendingLines was last taken
	writing      bool // the goroutine has lines to write
	closed       bool // no further lines are accepted: see CloseWith
	drainWaiters []chan struct{}
	wake         chan struct{}
}

// NewQueue starts a queue that runs until the process exits. dropped formats the line that reports
// how many lines were dropped.
func NewQueue(to io.Writer, dropped func(lines int) []byte) *Queue {
	q := &Queue{out: to, formatDroppedNotice: dropped, wake: make(chan struct{}, 1)}
	go q.run()
	return q
}

// Write queues b, which is one line. It never waits for the output.
func (q *Queue) Write(b []byte) (int, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return len(b), nil
	}
	if q.droppedLines > 0 || len(q.pendingLines) > 0 && len(q.pendingLines)+len(b) > queueMax {
		q.droppedLines++ // later lines are dropped too, so that the notice appears at the right position
		return len(b), nil
	}
	q.add(b)
	return len(b), nil
}

func (q *Queue) add(b []byte) {
	q.pendingLines = append(q.pendingLines, b...)
	if !q.writing {
		q.writing = true
		q.wake <- struct{}{}
	}
}

// CloseWith queues a last line, drops all later ones, and then calls Drain. A process that cannot
// continue uses it, so that the reason is the last line of the log.
func (q *Queue) CloseWith(line []byte, limit time.Duration) {
	q.mu.Lock()
	if !q.closed {
		q.closed = true
		q.add(line)
	}
	q.mu.Unlock()
	q.Drain(limit)
}

// Drain returns when all lines are written, or after limit. Call it before the process exits.
func (q *Queue) Drain(limit time.Duration) {
	q.mu.Lock()
	if !q.writing {
		q.mu.Unlock()
		return
	}
	done := make(chan struct{})
	q.drainWaiters = append(q.drainWaiters, done)
	q.mu.Unlock()
	select {
	case <-done:
	case <-time.After(limit):
	}
}

func (q *Queue) run() {
	var lines []byte
	for range q.wake {
		for {
			var lost int
			if lines, lost = q.take(lines); len(lines) == 0 {
				break
			}
			_, _ = q.out.Write(lines) // an error of the log cannot be reported anywhere
			if lost > 0 {
				_, _ = q.out.Write(q.formatDroppedNotice(lost))
			}
		}
	}
}

// take swaps the pending lines for an empty slice. If there are none, it marks the goroutine as
// idle.
func (q *Queue) take(empty []byte) (lines []byte, lost int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	lines, lost = q.pendingLines, q.droppedLines
	q.pendingLines, q.droppedLines = empty[:0], 0
	if len(lines) == 0 {
		q.writing = false
		for _, done := range q.drainWaiters {
			close(done)
		}
		q.drainWaiters = nil
	}
	return lines, lost
}
