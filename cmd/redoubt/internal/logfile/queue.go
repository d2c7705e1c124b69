package logfile

import (
	"io"
	"sync"
	"time"
)

// queueMax is how many bytes of lines wait while others are being written.
const queueMax = 256 << 10

// Queue writes lines on a goroutine of its own. So a program that stops reading the log, or a disk that hangs, never delays the code that logs. Lines
// for which the queue has no room are dropped and counted. Any goroutine may use it.
//
//	line 1, line 2 (being written; the pipe is full)   line 3 ... line 900 (wait)   901 to 950 (dropped)
//	when the pipe is read again: line 1 ... line 900, "50 lines were dropped", line 951
type Queue struct {
	to      io.Writer
	dropped func(lines int) []byte

	mu      sync.Mutex
	waiting []byte
	lost    int  // lines dropped since waiting was taken last
	at      bool // the goroutine is at work
	ended   bool // the last line was taken: see End
	idle    []chan struct{}
	wake    chan struct{}
}

// NewQueue starts a queue, which lasts as long as the process. dropped makes the line that says how many were dropped.
func NewQueue(to io.Writer, dropped func(lines int) []byte) *Queue {
	q := &Queue{to: to, dropped: dropped, wake: make(chan struct{}, 1)}
	go q.run()
	return q
}

// Write takes b, which is one line, and never waits for the log.
func (q *Queue) Write(b []byte) (int, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.ended {
		return len(b), nil
	}
	if q.lost > 0 || len(q.waiting) > 0 && len(q.waiting)+len(b) > queueMax {
		q.lost++ // and all that follow, so that the count stands at the right place
		return len(b), nil
	}
	q.add(b)
	return len(b), nil
}

func (q *Queue) add(b []byte) {
	q.waiting = append(q.waiting, b...)
	if !q.at {
		q.at = true
		q.wake <- struct{}{}
	}
}

// End is for a process that cannot go on. It takes the line that says why, drops all later ones, so that people find the reason at the end of the log, and
// then does what Drain does.
func (q *Queue) End(line []byte, limit time.Duration) {
	q.mu.Lock()
	if !q.ended {
		q.ended = true
		q.add(line)
	}
	q.mu.Unlock()
	q.Drain(limit)
}

// Drain returns when all lines are written, or after limit. It comes before the end of the process.
func (q *Queue) Drain(limit time.Duration) {
	q.mu.Lock()
	if !q.at {
		q.mu.Unlock()
		return
	}
	done := make(chan struct{})
	q.idle = append(q.idle, done)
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
			_, _ = q.to.Write(lines) // there is no place to report an error of the log
			if lost > 0 {
				_, _ = q.to.Write(q.dropped(lost))
			}
		}
	}
}

// take exchanges the waiting lines for an empty slice. If there are none, the goroutine rests.
func (q *Queue) take(empty []byte) (lines []byte, lost int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	lines, lost = q.waiting, q.lost
	q.waiting, q.lost = empty[:0], 0
	if len(lines) == 0 {
		q.at = false
		for _, done := range q.idle {
			close(done)
		}
		q.idle = nil
	}
	return lines, lost
}
