package etcd

import (
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// A question to the other members costs as much as several calls. So if many reads were waiting at the last answer, the next question waits for as many.
// It waits twice as long as that answer took at most: little on an idle machine, and more when the processors are busy.
const (
	gatherLeast = 4  // reads; fewer are not worth a wait
	gatherMost  = 32 // reads; more would save little
	gatherMax   = 3 * time.Millisecond
)

// readers lets linearizable reads share questions to the other members. One question is under way at a time, and it serves only reads that came before it.
type readers struct {
	ask func(done func(error)) // replica.Replica.ReadIndex

	mu     sync.Mutex
	asking bool
	next   *question // not asked yet; nil if no read waits for it
	wanted int       // reads for which next waits, until the timer fires
	timer  *time.Timer
}

type question struct {
	reads    int
	answered chan struct{}
	err      error
}

// join returns the question for a read that begins now.
func (r *readers) join() *question {
	r.mu.Lock()
	defer r.unlockAndAsk()
	if r.next == nil {
		r.next = &question{answered: make(chan struct{})}
	}
	r.next.reads++
	return r.next
}

// unlockAndAsk releases mu, and asks the next question if it is due.
func (r *readers) unlockAndAsk() {
	q := r.next
	if r.asking || q == nil || q.reads < r.wanted {
		r.mu.Unlock()
		return
	}
	if r.timer != nil {
		r.timer.Stop()
	}
	r.asking, r.next, r.wanted, r.timer = true, nil, 0, nil
	r.mu.Unlock()
	asked := time.Now()
	r.ask(func(err error) { r.answer(q, err, time.Since(asked)) })
}

func (r *readers) answer(q *question, err error, took time.Duration) {
	r.mu.Lock()
	defer r.unlockAndAsk()
	if r.asking = false; err != nil {
		q.err = rpctypes.ErrGRPCTimeout
	}
	close(q.answered)
	waiting := q.reads
	if r.next != nil {
		waiting += r.next.reads
	}
	if waiting >= gatherLeast {
		r.wanted, r.timer = min(waiting, gatherMost), time.AfterFunc(min(2*took, gatherMax), r.stopWaiting)
	}
}

func (r *readers) stopWaiting() {
	r.mu.Lock()
	defer r.unlockAndAsk()
	r.wanted = 0
}
