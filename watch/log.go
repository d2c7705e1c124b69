package watch

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
)

// All clients that follow the log of changes on a node share one reader. While any client follows, the reader reads each batch once and keeps the newest
// changes in a ring. A client whose position is older than the ring reads the store itself, on its own goroutine. A goroutine and an iterator for each
// client would be simpler. But with a hundred clients, each batch would be read a hundred times, which slows down the writers.
//
//	client   XREAD BLOCK 0 STREAMS __changes__ 1042 -- First: nothing, Wait --------------------------- reply: 1043-0
//	reader                                                                  reads 1043, finds questions --^
//	apply                                                          SET, Moved --^
//
// The position of a waiting client, and whether the client was answered, change only under the log's lock. So when the client's timeout ends, GiveUp sees
// whether a reply is on its way, and the client misses no change.
const (
	ringBytes = 16 << 20
	replyMost = 1 << 20     // bytes after which a reply to XREAD ends, at the end of the current revision
	patience  = time.Minute // a client that neither waits nor asks for this long is no longer a follower
	// pauseLeast is the shortest pause of the reader after a read. Each client that was answered adds the same time again. So a hundred clients that follow
	// every change are answered together, fifty times a second. While other clients write a lot, the pause is longer: see pace.go.
	pauseLeast = 200 * time.Microsecond
)

// errEnded is the error for clients whose read of the log is interrupted by End.
var errEnded = errors.New("watch: the node is ending")

// Options are the functions of the node that a Log needs. They must be safe to call from any goroutine.
type Options struct {
	// Beside runs a function that reads the state, concurrently with apply. It returns an error if there is no state, for example while a snapshot is loaded.
	Beside   func(func(*keyspace.Space) error) error
	ReplyMax func() int64 // largest size of a reply in bytes; 0 means no limit
	Mono     func() int64 // monotonic nanoseconds
	Changes  func() int64 // number of changes applied since the node started
	Run      func(func()) // runs a function soon, on another goroutine
	// Answer sends replies to waiting clients. It is called with the log's lock held, and must not block.
	Answer func([]Answer)
}

// Answer is the reply to a question.
type Answer struct {
	To    *Question
	Reply []byte
}

// Log lets the clients of this node follow the log of changes. Any goroutine may use it.
type Log struct {
	Options
	following atomic.Int32  // number of clients in places; if it is 0, Moved costs apply only this load
	came      chan struct{} // wakes the reader: the log has new changes, or the followers changed
	stop      chan struct{}
	done      sync.WaitGroup
	ring      Ring
	olds      atomic.Bool // a follower wants previous values
	pace      pace

	mu      sync.Mutex // of this package's locks, only the ring's may be taken while mu is held
	started bool
	places  map[uint64]*bookmark   // by client id
	waiting map[string][]*Question // by Question.same, because equal questions get the same reply
}

// NewLog returns a log. Its reader starts when the first client follows, and End stops it.
func NewLog(o Options) *Log {
	return &Log{
		Options: o, ring: Ring{Room: ringBytes}, came: make(chan struct{}, 1), stop: make(chan struct{}), pace: pace{asked: make(chan struct{}, 1)},
		places: map[uint64]*bookmark{}, waiting: map[string][]*Question{},
	}
}

// End stops the reader, and returns when it has ended.
func (l *Log) End() {
	l.mu.Lock()
	l.started = true // so that enter does not start a reader any more
	l.mu.Unlock()
	close(l.stop)
	l.done.Wait()
}

func (l *Log) ended() bool {
	select {
	case <-l.stop:
		return true
	default:
		return false
	}
}

// Moved tells the reader that the log may have new changes. Apply calls it after each batch.
func (l *Log) Moved() {
	if l.following.Load() > 0 {
		l.wake()
	}
}

func (l *Log) wake() {
	select {
	case l.came <- struct{}{}:
	default:
	}
}

// run is the reader's goroutine.
func (l *Log) run() {
	var r keyspace.ChangeReader
	reads := false
	for {
		select {
		case <-l.came:
		case <-l.stop:
			return
		}
		if l.following.Load() == 0 {
			l.ring.Begin(0)
			reads = false
			continue
		}
		if !reads {
			l.begin()
			reads = true
		}
		for more := true; more; {
			var answered int
			began := l.Mono()
			if answered, more = l.advance(&r); more && !l.rests(began, answered) {
				return
			}
		}
	}
}

// begin empties the ring and continues it after the newest revision. The ring may then lack changes that clients wait for, so all waiting clients read the
// log themselves.
func (l *Log) begin() {
	now, _ := l.Revisions()
	l.ring.Begin(now)
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, list := range l.waiting {
		for _, q := range list {
			l.lookFor(q)
		}
	}
	clear(l.waiting)
}

// advance reads the next changes and answers the clients that wait for them. It returns the number of clients answered, and whether there may be more changes.
func (l *Log) advance(r *keyspace.ChangeReader) (answered int, more bool) {
	r.Old = l.olds.Load()
	end := l.ring.End()
	b, err := l.read(r, BehindAll(end))
	switch {
	case errors.Is(err, mvcc.ErrCompacted), errors.Is(err, mvcc.ErrFuture), errors.Is(err, command.ReplyTooLong):
		l.begin() // a snapshot was loaded, or a revision is too large for a reply: waiting clients must find out by reading themselves
		return 0, false
	case err != nil || b.To == end: // no new changes, no state at the moment, or a disk error, which is reported elsewhere
		return 0, false
	}
	l.ring.Add(b)
	return l.serve(b), true
}

// serve answers the clients that wait for changes in a block, and returns the number of clients answered. Clients with the same question share one reply,
// which is made without holding the lock.
func (l *Log) serve(b *Block) (answered int) {
	l.mu.Lock()
	samples := make([]*Question, 0, len(l.waiting))
	for _, list := range l.waiting {
		samples = append(samples, list[0].from(b.After))
	}
	l.mu.Unlock()
	found := make(map[string]*Question, len(samples))
	replies := make(map[string][]byte, len(samples))
	for _, q := range samples {
		found[q.same], replies[q.same] = q, l.take(q, b)
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	var answers []Answer
	for same, list := range l.waiting {
		stay := list[:0]
		for _, q := range list {
			reply := replies[same]
			switch {
			case q.lacks(b):
				l.lookFor(q)
				continue
			case q.knows(b.After) && found[same] != nil:
				q.be(found[same])
			default: // the client began to wait after the block was read, or knows a part of the block
				reply = l.take(q, b)
			}
			if !q.refused {
				l.keep(q)
			}
			if reply == nil {
				stay = append(stay, q)
				continue
			}
			q.answered = true
			answers = append(answers, Answer{q, reply})
		}
		clear(list[len(stay):])
		if l.waiting[same] = stay; len(stay) == 0 {
			delete(l.waiting, same)
		}
	}
	l.pace.answered(len(answers))
	l.Answer(answers)
	return len(answers)
}

// Wait lets a client wait for changes after it found none. If the ring has been given newer changes meanwhile, the client reads the log again instead.
func (l *Log) Wait(q *Question) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pace.asks()
	if q.same == "" {
		q.same = string(q.words)
	}
	end := BehindAll(l.ring.End())
	for i := range q.names {
		if q.names[i].known.Compare(end) < 0 {
			l.lookFor(q)
			return
		}
	}
	q.looks = false
	l.keep(q)
	l.waiting[q.same] = append(l.waiting[q.same], q)
	l.wake() // the reader may be idle, and then has to call begin
}

// Rest records that Client.Look has ended for a question.
func (l *Log) Rest(q *Question) {
	l.mu.Lock()
	defer l.mu.Unlock()
	q.looks = false
}

// GiveUp ends the wait of a client. It returns false and does nothing if Client.Look is running or scheduled, or if a reply is on its way.
func (l *Log) GiveUp(q *Question) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if q.answered || q.looks {
		return false
	}
	list := slices.DeleteFunc(l.waiting[q.same], func(o *Question) bool { return o == q })
	if l.waiting[q.same] = list; len(list) == 0 {
		delete(l.waiting, q.same)
	}
	return true
}

// Waiting returns the questions of all waiting clients.
func (l *Log) Waiting() (all []*Question) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, list := range l.waiting {
		all = append(all, list...)
	}
	return all
}
