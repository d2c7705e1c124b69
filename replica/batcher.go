package replica

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Defaults and limits of batches.
const (
	defaultWindow       = 1
	defaultBatchBytes   = 1 << 20
	defaultRequests     = 4096
	defaultOverlap      = 256
	defaultWriteTimeout = 10 * time.Second
	defaultWaiting      = 256  // of full batches: a quarter of a gigabyte
	defaultBehind       = 5000 // entries: seconds of applying

	attemptTimeout = 2 * time.Second       // after which a proposal counts as lost,
	attemptBytes   = 16 << 20              // and a second later for each of these
	retryDelay     = 10 * time.Millisecond // between two proposals of the same bytes
	batcherTick    = 10 * time.Millisecond
	batcherRest    = 10 * batcherTick // used if the last tick found nothing under way
	bufferKeepMax  = 4 << 20          // larger buffers are not kept for the next batch
	freeMax        = 8                // batches kept for reuse
)

// Errors that decide a batch.
var (
	// ErrNotApplied: the batch was never proposed, or all its proposals definitely
	// failed. It will never be applied.
	ErrNotApplied = errors.New("replica: batch not applied")
	// ErrReplyLost: the batch was applied, but this node received its effect inside a snapshot, so the replies are unknown.
	ErrReplyLost = errors.New("replica: batch applied, replies lost in a snapshot")
)

// BatcherOptions connect a Batcher with its surroundings. Seal, Incarnate, Now, Seed and Decided have no defaults.
type BatcherOptions[L any] struct {
	Window int // batches in flight; more than one makes batches smaller, and throughput lower
	// Overlap is the number of requests that are worth a commit of their own. An open batch of that size is not held for more requests (see Gather).
	// It may be in flight beside Window others, so that the disk writes it while the machine applies the one before. Negative: never.
	Overlap     int
	MaxBytes    int // of a body, except for a single larger request (see OpenFor)
	MaxRequests int

	// Seal appends the bytes of an entry to dst: the header in the machine's
	// encoding, then the body.
	Seal func(dst []byte, h Header, body []byte) []byte
	// Incarnate returns the bytes of an entry that asks the machine for a new
	// incarnation of node. The machine's owner passes the answer to Incarnated.
	Incarnate func(node, nonce uint64) []byte
	Now       func() int64  // this node's estimate of log time, in milliseconds
	Seed      func() uint64 // random numbers for headers
	NewLocal  func() L      // makes Local of a fresh batch; zero by default
	// Decided is called once per batch when its fate is known: nil (applied; its
	// replies are in Local), ErrNotApplied, ErrUnknown or ErrReplyLost. It is
	// called from the goroutine that applies or one of the batcher's, must not
	// block, and must not keep the batch.
	Decided func(b *Batch[L], err error)

	WriteTimeout time.Duration // from a batch's first request until it is given up
	Gather       Gather

	WaitingMax int    // Busy reports true from this number of waiting batches on,
	BehindMax  uint64 // and from this number of entries that are in this node's log and not applied
}

// Batcher gathers the requests of all connections into batches while earlier batches are in flight. One batch is one entry of the log.
//
// A batch is proposed until its fate is known, each time with the same bytes. The machine keeps a receipt for each node: the incarnation, and the
// number of the last batch. It applies only the next number of the newest incarnation, so proposing twice is harmless. Raft may call an entry applied
// that the machine refused. So only the machine tells the fate of a batch, by InFlight and Applied.
//
//	batches 7 and 8 are proposed; the leader dies; 7 is lost, 8 gets through:
//	8 is refused (7 is missing), then 7 and 8 are proposed again and applied.
//
// A batch that is given up (WriteTimeout) leaves a gap in the numbers, so the batcher asks for a new incarnation. Once the log has issued that, no
// batch of the old one can be applied any more. Those in flight that still have time are sealed and proposed anew.
type Batcher[L any] struct {
	o     BatcherOptions[L]
	to    proposer
	clock func() time.Duration // monotonic

	// mu is held between Open and Done. It is the innermost lock of the program: while it is held, only Now, Seed and NewLocal are called.
	mu      sync.Mutex
	open    *Batch[L]
	waiting []*Batch[L] // full batches, and those that were in flight in vain; in order
	flight  []*Batch[L] // in order of their numbers
	free    []*Batch[L]
	pumping bool // a goroutine is in pump, and will look again
	closed  bool

	incarnation uint64 // 0: not known
	number      uint64 // of the batch sealed last
	claim       claim
	leader      Leader

	gather gatherer
	held   struct { // applied batches of which Synced has not been called yet
		requests int
		sent     time.Duration // when the last of them was proposed
		beside   bool          // the log was being synced when they were applied
	}
	counts Counts
	busy   atomic.Bool
	pace   atomic.Int32
	ready  chan struct{} // closed with the first incarnation
	idle   []chan struct{}
	stop   chan struct{}
	ticker sync.WaitGroup
}

// claim is the request for an incarnation, until it is granted.
type claim struct {
	attempts
	wanted bool
	nonce  uint64
	entry  []byte
}

// proposer is the part of a replica that a batcher uses. Tests lose and duplicate entries here.
type proposer interface {
	ID() uint64
	Leader() Leader
	onLeader(func(Leader))
	behind() uint64
	writing() bool         // a sync is under way beside apply, so that a proposal would wait
	unsynced() bool        // the sync under way covers, or may cover, applied entries, so that replies are withheld
	gathered(requests int) // tells how many requests are in the next proposal
	propose(data []byte, timeout time.Duration, done func(error))
}

// NewBatcher starts a batcher over r. It asks for an incarnation at once, and
// proposes the first batch when it has one.
func NewBatcher[L any](r *Replica, o BatcherOptions[L]) *Batcher[L] {
	start := time.Now()
	b := newBatcher(r, o, func() time.Duration { return time.Since(start) + 1 })
	b.ticker.Go(b.run)
	return b
}

func newBatcher[L any](to proposer, o BatcherOptions[L], clock func() time.Duration) *Batcher[L] {
	orElse(&o.Window, defaultWindow)
	orElse(&o.Overlap, defaultOverlap)
	orElse(&o.MaxBytes, defaultBatchBytes)
	orElse(&o.MaxRequests, defaultRequests)
	orElse(&o.WriteTimeout, defaultWriteTimeout)
	orElse(&o.WaitingMax, defaultWaiting)
	orElse(&o.BehindMax, defaultBehind)
	if o.NewLocal == nil {
		o.NewLocal = func() (none L) { return none }
	}
	b := &Batcher[L]{o: o, to: to, clock: clock, ready: make(chan struct{}), stop: make(chan struct{})}
	b.gather.init(o.Gather, b.wakeUp)
	b.mu.Lock()
	b.open = b.fresh()
	b.wantIncarnation()
	b.mu.Unlock()
	to.onLeader(b.leaderChanged)
	b.leaderAtStart(to.Leader())
	return b
}

// Open locks the batcher and returns the batch that requests are appended to
// now. The caller appends whole requests, counts them, and calls Done soon.
func (b *Batcher[L]) Open() *Batch[L] { return b.OpenFor(0) }

// SetWriteTimeout changes the option, also for batches that are under way.
func (b *Batcher[L]) SetWriteTimeout(d time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.o.WriteTimeout = d
}

// OpenFor is Open for a caller that is about to append size bytes. If the open batch has no room for them, it opens a fresh one.
func (b *Batcher[L]) OpenFor(size int) *Batch[L] {
	b.mu.Lock()
	o := b.open
	full := o.Requests >= b.o.MaxRequests || len(o.Body) >= b.o.MaxBytes || len(o.Body)+size > b.o.MaxBytes
	if full && !o.empty() {
		b.waiting = append(b.waiting, o)
		b.open = b.fresh()
	}
	return b.open
}

// Done unlocks the batcher, and proposes batches if that is possible now.
func (b *Batcher[L]) Done() {
	if !b.open.empty() && b.open.opened == 0 {
		b.open.opened = b.clock()
	}
	if b.closed {
		b.close()
		return
	}
	b.pump()
	b.mu.Unlock()
}

// InFlight returns Local of a batch of this node that is being applied, so that the machine can put the replies there. From then on only Applied
// decides the batch. It reports false for a batch without waiting clients, such as one that was proposed before a restart. Only the goroutine that
// applies may call it, and it must call Applied before the end of that batch.
func (b *Batcher[L]) InFlight(incarnation, number uint64) (L, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, f := range b.flight {
		if f.header.Incarnation == incarnation && f.header.Number == number {
			f.pinned = true
			return f.Local, true
		}
	}
	var none L
	return none, false
}

// Applied proposes the next batch, and then decides the one that InFlight found.
func (b *Batcher[L]) Applied(number uint64) {
	b.mu.Lock()
	i := slices.IndexFunc(b.flight, func(f *Batch[L]) bool { return f.pinned && f.header.Number == number })
	if i < 0 {
		b.mu.Unlock()
		return
	}
	f := b.flight[i]
	b.flight = slices.Delete(b.flight, i, i+1)
	b.counts.Batches++
	b.counts.Requests += uint64(f.Requests)
	b.held.requests += f.Requests
	b.held.sent, b.held.beside = f.sent, b.to.unsynced()
	if !b.held.beside {
		b.answered()
	}
	b.pump()
	b.mu.Unlock()
	b.decide(f, nil)
}

// Synced must be called when a sync of Raft's log beside apply has ended. During a sync replies are withheld and no new batch is proposed: it could
// not be written yet, and gains more requests by waiting.
func (b *Batcher[L]) Synced() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.held.requests > 0 && !b.to.unsynced() {
		b.answered()
	}
	b.pump()
}

// answered makes the gatherer expect the next requests of the clients that have their replies now. The caller
// holds mu.
func (b *Batcher[L]) answered() {
	n, now := b.held.requests, b.clock()
	b.held.requests = 0
	b.gather.measure(now - b.held.sent)
	b.gather.expected = 0
	if len(b.waiting) == 0 && !b.large(n+b.open.Requests) {
		b.gather.beside = b.held.beside
		b.gather.begin(n, b.open.Requests, now)
	}
}

// Incarnated passes on the machine's answer to an entry of Options.Incarnate. Only the goroutine that applies may call it, at that entry's place.
func (b *Batcher[L]) Incarnated(nonce, incarnation uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case nonce != b.claim.nonce && !b.claim.wanted:
		// An old request for an incarnation, perhaps from before a restart, was applied now. It voids the present one.
		b.wantIncarnation()
		b.pump()
		return
	case nonce != b.claim.nonce || incarnation == b.incarnation:
		return
	}
	first := b.incarnation == 0 && !stopped(b.ready)
	b.incarnation, b.number = incarnation, 0
	b.claim.wanted = false
	b.voidFlight()
	if first {
		close(b.ready)
	}
	b.pump()
}

// Recovered must be called when the machine's state was replaced by a snapshot. The receipt of this node in it is (incarnation, number).
//
//	(1, 7) is in flight, the snapshot has (1, 7): it was applied, and the replies are lost
//	(1, 7) is in flight, the snapshot has (1, 6): it may be yet
//	(1, 7) is in flight, the snapshot has (2, 0): its fate is unknown, so it must not be proposed in another incarnation
func (b *Batcher[L]) Recovered(incarnation, number uint64) {
	b.mu.Lock()
	var ended []*Batch[L]
	var fates []error
	b.flight = slices.DeleteFunc(b.flight, func(f *Batch[L]) bool {
		var fate error
		switch {
		case f.header.Incarnation != incarnation && f.verdict() == ErrUnknown:
			fate = ErrUnknown
		case f.header.Incarnation == incarnation && f.header.Number <= number:
			fate = ErrReplyLost
		default:
			return false
		}
		ended, fates = append(ended, f), append(fates, fate)
		return true
	})
	if b.incarnation != incarnation && !b.claim.wanted {
		b.wantIncarnation()
	}
	b.pump()
	b.mu.Unlock()
	for i, f := range ended {
		b.decide(f, fates[i])
	}
}

// Ready is closed once the first incarnation is known: the group has a leader
// and this node has applied what was committed before that.
func (b *Batcher[L]) Ready() <-chan struct{} { return b.ready }

// Backlog returns the number of requests that wait or are in flight, and their bytes. A server that may not block refuses writes above some limit.
func (b *Batcher[L]) Backlog() (requests, bytes int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, list := range [][]*Batch[L]{b.flight, b.waiting, {b.open}} {
		for _, x := range list {
			requests += x.Requests
			bytes += len(x.Body)
		}
	}
	return requests, bytes
}

// Busy reports that writes should be refused: so many wait here, or are in the log and not applied yet, that another one would hardly be answered in
// time. It changes at each tick.
func (b *Batcher[L]) Busy() bool { return b.busy.Load() }

// Pace tells what happens to a request that is appended now.
type Pace int32

const (
	// Ready: it is proposed at once, or soon.
	Ready Pace = iota
	// Gathering: it waits for other requests that are expected.
	Gathering
	// Flying: it waits until the batch in flight is applied, with only a few others.
	Flying
)

// Pace returns the present pace.
func (b *Batcher[L]) Pace() Pace { return Pace(b.pace.Load()) }

// Counts are a batcher's counters since it was made.
type Counts struct {
	Batches, Requests uint64        // applied
	Again             uint64        // proposals of bytes proposed before
	GivenUp           uint64        // batches decided with ErrUnknown or ErrNotApplied
	Incarnation       uint64        // the present one
	Commit            time.Duration // moving average from proposal to applied
}

// Counts returns the counts.
func (b *Batcher[L]) Counts() Counts {
	b.mu.Lock()
	defer b.mu.Unlock()
	c := b.counts
	c.Incarnation, c.Commit = b.incarnation, b.gather.commit
	return c
}

// Drain returns when nothing waits or is in flight any more, or with ctx's error.
func (b *Batcher[L]) Drain(ctx context.Context) error {
	b.mu.Lock()
	if b.empty() {
		b.mu.Unlock()
		return nil
	}
	done := make(chan struct{})
	b.idle = append(b.idle, done)
	b.mu.Unlock()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Close stops proposing and decides all batches. Close the batcher before the replica.
func (b *Batcher[L]) Close() {
	b.mu.Lock()
	if b.closed {
		b.mu.Unlock()
		return
	}
	b.closed = true
	b.gather.stop()
	close(b.stop)
	b.close()
	b.ticker.Wait()
}

// close decides all batches except the one being applied. The caller holds mu, and close releases it.
func (b *Batcher[L]) close() {
	given := b.give(func(*Batch[L]) bool { return true })
	b.mu.Unlock()
	b.decideAll(given)
}
