package watch

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/keyspace"
)

// All consumers of the change feed on a node share one reader. While there is any consumer, the
// reader reads each batch once and keeps the newest changes in a ring. A client whose position is
// older than the ring reads the store itself, on its own goroutine. A goroutine and an iterator for
// each client would be simpler. But with a hundred clients, each batch would be read a hundred
// times, which slows down the writers.
//
//	client   XREAD BLOCK 0 STREAMS __changes__ 1042: First finds nothing, Wait
//	apply    SET, NotifyApplied
//	reader   reads 1043, and finds the waiting requests
//	client   gets the reply 1043-0
//
// The position of a waiting client, and whether the client was answered, change only under the
// feed's lock. So when the client's timeout expires, CancelWait sees whether a reply is on its way,
// and the client misses no change.
const (
	ringBytes       = 16 << 20
	replyBytesMax   = 1 << 20     // bytes after which a reply to XREAD ends, at the end of the current revision
	consumerIdleMax = time.Minute // a client that neither waits nor sends a request for this long is no longer a consumer
	// pauseMin is the shortest pause of the reader after a read. Each client that was answered adds
	// the same time again. So a hundred clients that consume every change are answered together,
	// fifty times a second. While other clients write a lot, the pause is longer: see pace.go.
	pauseMin = 200 * time.Microsecond
)

// errClosed is the error for clients whose read of the feed is interrupted by Close.
var errClosed = errors.New("watch: the node is ending")

// Options are the functions of the node that a Feed needs. They must be safe to call from any
// goroutine.
type Options struct {
	// WithSpace runs a function that reads the state, concurrently with apply. It returns an error
	// if there is no state, for example while a snapshot is loaded.
	WithSpace          func(func(*keyspace.Space) error) error
	Guard              func(func() error) error // returns an error if the function panics, as WithSpace does
	AppendScore        func(dst []byte, score float64) []byte
	ReplyBytesMax      func() int64 // largest size of a reply in bytes; 0 means no limit
	MonotonicNanos     func() int64 // monotonic nanoseconds
	AppliedChangeCount func() int64 // number of changes applied since the node started
	RunInBackground    func(func()) // runs a function soon, on another goroutine
	// SendReplies sends replies to waiting clients. It is called with the log's lock held, and must
	// not block.
	SendReplies func([]Response)
}

// Response is the reply to a Request.
type Response struct {
	Request *Request
	Reply   []byte
}

// Feed serves the change feed to the clients of this node. Any goroutine may use it.
type Feed struct {
	Options
	consumerCount atomic.Int32  // number of entries in positionsByClientID; if it is 0, NotifyApplied costs apply only this load
	wakeup        chan struct{} // wakes the reader: the feed has new changes, or the consumers changed
	stop          chan struct{}
	done          sync.WaitGroup
	recentChanges ChangeRing
	wantOldValues atomic.Bool // a consumer wants previous values
	replyPacer    replyPacer

	mu                   sync.Mutex // of this package's locks, only the ring's may be taken while mu is held
	readerStarted        bool
	positionsByClientID  map[uint64]*consumerPosition // by client id
	waitingRequestsByKey map[string][]*Request        // by Request.dedupKey, because equal requests get the same reply
}

// NewFeed returns a feed. Its reader starts with the first consumer, and Close stops it.
func NewFeed(o Options) *Feed {
	return &Feed{
		Options: o, recentChanges: ChangeRing{CapacityBytes: ringBytes}, wakeup: make(chan struct{}, 1), stop: make(chan struct{}),
		replyPacer: replyPacer{
			halfOfClientsReturned: make(chan struct{}, 1),
		},
		positionsByClientID: map[uint64]*consumerPosition{}, waitingRequestsByKey: map[string][]*Request{},
	}
}

// Close stops the reader, and returns when it has exited.
func (f *Feed) Close() {
	f.mu.Lock()
	f.readerStarted = true // so that register does not start a reader any more
	f.mu.Unlock()
	close(f.stop)
	f.done.Wait()
}

func (f *Feed) isClosed() bool {
	select {
	case <-f.stop:
		return true
	default:
		return false
	}
}

// NotifyApplied tells the reader that the feed may have new changes. Apply calls it after each
// batch.
func (f *Feed) NotifyApplied() {
	if f.consumerCount.Load() > 0 {
		f.wake()
	}
}

func (f *Feed) wake() {
	select {
	case f.wakeup <- struct{}{}:
	default:
	}
}

// run is the reader's goroutine.
func (f *Feed) run() {
	var r keyspace.ChangeReader
	active := false
	for {
		select {
		case <-f.wakeup:
		case <-f.stop:
			return
		}
		if f.consumerCount.Load() == 0 {
			f.recentChanges.Reset(0)
			active = false
			continue
		}
		if !active {
			f.resetRing()
			active = true
		}
		for more := true; more; {
			var answered int
			began := f.MonotonicNanos()
			if answered, more = f.advance(&r); more && !f.throttle(began, answered) {
				return
			}
		}
	}
}

// resetRing empties the ring and restarts it after the newest revision. The ring may then lack
// changes that clients wait for, so all waiting clients read the feed themselves.
func (f *Feed) resetRing() {
	now, _ := f.Revisions()
	f.recentChanges.Reset(now)
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, list := range f.waitingRequestsByKey {
		for _, q := range list {
			f.scheduleLook(q)
		}
	}
	clear(f.waitingRequestsByKey)
}

// advance reads the next changes and answers the clients that wait for them. It returns the number
// of clients answered, and whether there may be more changes.
func (f *Feed) advance(r *keyspace.ChangeReader) (answered int, more bool) {
	r.WithOldValues = f.wantOldValues.Load()
	end := f.recentChanges.End()
	b, err := f.read(r, EndOf(end))
	if err != nil {
		// A snapshot was loaded, a revision is too large for a reply, or it cannot be read. Waiting
		// clients find out by reading themselves, and the error may not concern all of them.
		if hasState := f.WithSpace(func(*keyspace.Space) error { return nil }) == nil; hasState {
			f.resetRing()
		}
		return 0, false
	}
	if b.LastMainRev == end {
		return 0, false
	}
	f.recentChanges.Add(b)
	return f.serve(b), true
}

// serve answers the clients that wait for changes in a block, and returns the number of clients
// answered. Clients with equal requests share one reply, which is built without holding the lock.
func (f *Feed) serve(b *ChangeBlock) (answered int) {
	f.mu.Lock()
	samples := make([]*Request, 0, len(f.waitingRequestsByKey))
	for _, list := range f.waitingRequestsByKey {
		samples = append(samples, list[0].copyAt(b.StartsAfterRev))
	}
	f.mu.Unlock()
	found := make(map[string]*Request, len(samples))
	replies := make(map[string][]byte, len(samples))
	for _, q := range samples {
		found[q.dedupKey], replies[q.dedupKey] = q, f.collect(q, b)
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	var answers []Response
	for key, list := range f.waitingRequestsByKey {
		stay := list[:0]
		for _, q := range list {
			reply := replies[key]
			switch {
			case q.lacksOldValues(b):
				f.scheduleLook(q)
				continue
			case q.isAt(b.StartsAfterRev) && found[key] != nil:
				q.copyPosition(found[key])
			default: // the client began to wait after the block was read, or knows a part of the block
				reply = f.collect(q, b)
			}
			if !q.replyIsError {
				f.savePositionLocked(q)
			}
			if reply == nil {
				stay = append(stay, q)
				continue
			}
			q.answered = true
			answers = append(answers, Response{q, reply})
		}
		clear(list[len(stay):])
		f.waitingRequestsByKey[key] = stay
		if len(stay) == 0 {
			delete(f.waitingRequestsByKey, key)
		}
	}
	f.replyPacer.answered(len(answers))
	f.SendReplies(answers)
	return len(answers)
}

// Wait lets a client wait for changes after it found none. If the ring has received newer changes
// meanwhile, the client reads the feed again instead.
func (f *Feed) Wait(q *Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.replyPacer.clientReturned()
	if q.dedupKey == "" {
		q.dedupKey = string(q.dedupKeyBytes)
	}
	end := EndOf(f.recentChanges.End())
	for i := range q.feedKeyReads {
		if q.feedKeyReads[i].readUpToRev.Compare(end) < 0 {
			f.scheduleLook(q)
			return
		}
	}
	q.readInProgress = false
	f.savePositionLocked(q)
	f.waitingRequestsByKey[q.dedupKey] = append(f.waitingRequestsByKey[q.dedupKey], q)
	f.wake() // the reader may be idle, and then has to call resetRing
}

// LookDone records that Client.Look has finished for a request.
func (f *Feed) LookDone(q *Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	q.readInProgress = false
}

// CancelWait ends the wait of a client. It returns false and does nothing if Client.Look is running
// or scheduled, or if a reply is on its way.
func (f *Feed) CancelWait(q *Request) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if q.answered || q.readInProgress {
		return false
	}
	list := slices.DeleteFunc(f.waitingRequestsByKey[q.dedupKey], func(o *Request) bool { return o == q })
	f.waitingRequestsByKey[q.dedupKey] = list
	if len(list) == 0 {
		delete(f.waitingRequestsByKey, q.dedupKey)
	}
	return true
}

// Waiting returns the requests of all waiting clients.
func (f *Feed) Waiting() (all []*Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, list := range f.waitingRequestsByKey {
		all = append(all, list...)
	}
	return all
}
