package replica

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/internal/buffers"
	"github.com/redoubt-db/redoubt/replica/internal/core"
	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// Defaults and limits of batches.
const (
	defaultWindow       = 1
	defaultBatchBytes   = 1 << 20
	defaultRequests     = 4096
	defaultOverlap      = 256
	defaultWriteTimeout = 10 * time.Second
	defaultWaitingMax   = 256  // full batches: a quarter of a gigabyte
	defaultApplyLagMax  = 5000 // entries: several seconds of apply

	attemptTimeout  = 2 * time.Second       // time after which a proposal counts as lost
	attemptBytes    = 1 << 20               // a second is added to attemptTimeout per this many bytes
	retryDelay      = 10 * time.Millisecond // between two proposals of the same bytes
	batcherTick     = 10 * time.Millisecond
	batcherIdleTick = 10 * batcherTick // used if the last tick found nothing in progress
	bufferKeepMax   = 64 << 10         // more memory for requests is kept only in the pool
	freeMax         = 8                // batches kept for reuse
)

// Errors that decide a batch.
var (
	// ErrNotApplied: the batch was never proposed, or all its proposals definitely
	// failed. It will never be applied.
	ErrNotApplied = errors.New("replica: batch not applied")
	// ErrReplyLost: the batch was applied, but this node received its effect inside a snapshot, so
	// the replies are unknown.
	ErrReplyLost = errors.New("replica: batch applied, replies lost in a snapshot")
)

// BatcherOptions connect a Batcher to its environment. EncodeHeader, EncodeIncarnation,
// LogTimeMillis, RandomSeed and OnDecided have no defaults.
type BatcherOptions[L any] struct {
	BatchesInFlightMax int // batches in flight; more than one makes batches smaller, and throughput lower
	// OverlapRequestsMin is the number of requests that are worth a commit of their own. An open
	// batch of that size does not wait for more requests (see BatchDelay). It may be in flight in
	// addition to BatchesInFlightMax others, so that the disk writes it while the machine applies
	// the previous one. A negative value disables this.
	OverlapRequestsMin int
	BatchBytesMax      int // of a body, except for a single larger request (see OpenFor)
	BatchRequestsMax   int

	// EncodeHeader appends the beginning of an entry to dst, in the machine's encoding. The
	// requests follow it.
	EncodeHeader func(dst []byte, h BatchHeader) []byte
	// EncodeIncarnation returns the bytes of an entry that asks the machine for a new
	// incarnation of node. The machine's owner passes the answer to Incarnated.
	EncodeIncarnation func(node, nonce uint64) []byte
	LogTimeMillis     func() int64  // this node's estimate of log time, in milliseconds
	RandomSeed        func() uint64 // random numbers for headers
	NewLocal          func() L      // creates the LocalState of a new batch; the zero value by default
	// OnDecided is called once per batch when its outcome is known: nil (applied; its replies are
	// in LocalState), ErrNotApplied, ErrUnknown or ErrReplyLost. It is called from the apply
	// goroutine or one of the batcher's, must not block, and must not keep the batch.
	OnDecided   func(b *Batch[L], err error)
	Withdrawals Withdrawals[L] // none by default

	WriteTimeout time.Duration // from a batch's first request until it is abandoned
	BatchDelay   BatchDelay

	WaitingBatchesMax   int    // Busy reports true when this many batches are waiting
	UnappliedEntriesMax uint64 // Busy reports true when this many entries in this node's log are not applied
}

// Batcher collects the requests of all connections into batches while earlier batches are in
// flight. One batch is one log entry.
//
// A batch is proposed repeatedly, with the same bytes, until its outcome is known. The machine
// keeps a receipt for each node: the incarnation, and the number of the last batch. It applies only
// the next number of the newest incarnation, so proposing twice is harmless. Raft may report an
// entry as applied that the machine rejected. So only the machine reports the outcome of a batch,
// through InFlight and Applied.
//
//	batches 7 and 8 are proposed; the leader dies; 7 is lost, 8 gets through:
//	8 is rejected (7 is missing), then 7 and 8 are proposed again and applied.
//
// A batch that is abandoned (WriteTimeout) leaves a gap in the numbers, so the batcher requests a
// new incarnation. Once the log has issued that, no batch of the old one can be applied. Batches in
// flight that have not timed out are sealed and proposed again.
type Batcher[L any] struct {
	o        BatcherOptions[L]
	proposer proposer
	clock    func() time.Duration // monotonic

	// mu is held between Open and Done. It is the innermost lock of the program: while it is held,
	// only LogTimeMillis, RandomSeed, NewLocal and Withdrawals are called.
	mu              sync.Mutex
	openBatch       *Batch[L]
	waitingBatches  []*Batch[L] // full batches, and those whose proposals were invalidated; in order
	inFlightBatches []*Batch[L] // in order of their numbers
	freeBatches     []*Batch[L]
	lastBatchBytes  int  // of the last proposal
	pumpRunning     bool // a goroutine is in pump, and will check again
	closed          bool

	incarnation        uint64 // 0: not known
	lastBatchNumber    uint64 // of the batch sealed last
	incarnationRequest incarnationRequest
	leader             Leader
	token              core.Token // of the last absence that Withdrawals knows of

	batchDelayer batchDelayer
	awaitingSync struct { // applied batches whose replies wait for a sync of the log
		requests       int
		sentAt         time.Duration // when the last of them was proposed
		backgroundSync bool          // the log was being synced in the background when they were applied
	}
	stats            BatcherStats
	busy             atomic.Bool
	appendPace       atomic.Int32
	firstIncarnation chan struct{} // closed with the first incarnation
	ready            chan struct{} // see Ready
	drainWaiters     []chan struct{}
	stop             chan struct{}
	tickerDone       sync.WaitGroup
}

// incarnationRequest is the request for a new incarnation, until it is granted.
type incarnationRequest struct {
	proposalAttempts
	pending      bool
	nonce        uint64
	encodedEntry []byte
}

// proposer is the part of a replica that a batcher uses. Tests lose and duplicate entries here.
type proposer interface {
	ID() uint64
	Leader() Leader
	onLeader(func(Leader))
	applyLag() uint64
	syncInProgress() bool         // a background sync is in progress, so a proposal would have to wait
	hasUnsyncedApplied() bool     // the sync in progress covers, or may cover, applied entries, so replies are withheld
	commitsWithoutSync() bool     // a commit waits for other members, but for no disk
	setProposalSize(requests int) // reports how many requests are in the next proposal
	propose(data []byte, durable bool, timeout time.Duration, done func(error))
	proposeCommand(e raftmsg.Entry, token core.Token, durable bool, timeout time.Duration, done func(error))
	Buffers() *buffers.Pool
}

// NewBatcher starts a batcher over r. It asks for an incarnation at once, and
// proposes the first batch when it has one.
func NewBatcher[L any](r *Replica, o BatcherOptions[L]) *Batcher[L] {
	start := time.Now()
	b := newBatcher(r, o, func() time.Duration { return time.Since(start) + 1 })
	b.tickerDone.Go(b.run)
	b.tickerDone.Go(func() { b.becomeReady(r) })
	return b
}

// becomeReady waits for the end of the task that has applied the first incarnation. Membership
// changes before that entry may be in the same task, and take effect only then.
func (b *Batcher[L]) becomeReady(r *Replica) {
	select {
	case <-b.firstIncarnation:
	case <-b.stop:
		return
	}
	select {
	case r.applyCalls <- func() { close(b.ready) }:
	case <-b.stop:
	}
}

func newBatcher[L any](to proposer, o BatcherOptions[L], clock func() time.Duration) *Batcher[L] {
	orElse(&o.BatchesInFlightMax, defaultWindow)
	orElse(&o.OverlapRequestsMin, defaultOverlap)
	orElse(&o.BatchBytesMax, defaultBatchBytes)
	orElse(&o.BatchRequestsMax, defaultRequests)
	orElse(&o.WriteTimeout, defaultWriteTimeout)
	orElse(&o.WaitingBatchesMax, defaultWaitingMax)
	orElse(&o.UnappliedEntriesMax, defaultApplyLagMax)
	if o.NewLocal == nil {
		o.NewLocal = func() (none L) { return none }
	}
	if o.Withdrawals == nil {
		o.Withdrawals = noWithdrawals[L]{}
	}
	b := &Batcher[L]{o: o, proposer: to, clock: clock, token: core.FirstToken, stop: make(chan struct{}),
		firstIncarnation: make(chan struct{}), ready: make(chan struct{})}
	b.batchDelayer.init(o.BatchDelay, b.wakeUp)
	b.mu.Lock()
	b.openBatch = b.newBatch()
	b.requestIncarnation()
	b.mu.Unlock()
	to.onLeader(b.leaderChanged)
	b.setInitialLeader(to.Leader())
	return b
}

// Open locks the batcher and returns the batch that requests are appended to
// now. The caller appends whole requests, counts them, and calls Done soon.
func (b *Batcher[L]) Open() *Batch[L] { return b.OpenFor(0) }

// SetWriteTimeout changes the option, also for batches that are already in flight.
func (b *Batcher[L]) SetWriteTimeout(d time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.o.WriteTimeout = d
}

// OpenFor is Open for a caller that is about to append size bytes. If they do not fit in the open
// batch, it opens a new one.
func (b *Batcher[L]) OpenFor(size int) *Batch[L] {
	b.mu.Lock()
	o := b.openBatch
	full := o.RequestCount >= b.o.BatchRequestsMax || len(o.EncodedRequests) >= b.o.BatchBytesMax ||
		len(o.EncodedRequests)+size > b.o.BatchBytesMax
	if full && !o.empty() {
		b.waitingBatches = append(b.waitingBatches, o)
		b.openBatch = b.newBatch()
	}
	b.openBatch.reserve(b.proposer.Buffers(), size, min(b.lastBatchBytes, b.o.BatchBytesMax))
	return b.openBatch
}

// Done unlocks the batcher, and proposes batches if that is possible now.
func (b *Batcher[L]) Done() {
	if !b.openBatch.empty() && b.openBatch.openedAt == 0 {
		b.openBatch.openedAt = b.clock()
	}
	if b.closed {
		b.abandonAll()
		return
	}
	b.pump()
	b.mu.Unlock()
}

// InFlight returns the LocalState of a batch of this node that is being applied, so that the
// machine can put the replies there. From then on only Applied decides the batch. It returns false
// for a batch without waiting clients, such as one that was proposed before a restart. Only the
// apply goroutine may call it, and it must call Applied before it finishes that batch.
func (b *Batcher[L]) InFlight(incarnation, number uint64) (L, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, f := range b.inFlightBatches {
		if f.header.Incarnation == incarnation && f.header.Number == number {
			f.applying = true
			return f.LocalState, true
		}
	}
	var none L
	return none, false
}

// Applied proposes the next batch, and then decides the one that InFlight found.
func (b *Batcher[L]) Applied(number uint64) {
	b.mu.Lock()
	i := slices.IndexFunc(b.inFlightBatches, func(f *Batch[L]) bool { return f.applying && f.header.Number == number })
	if i < 0 {
		b.mu.Unlock()
		return
	}
	f := b.inFlightBatches[i]
	b.inFlightBatches = slices.Delete(b.inFlightBatches, i, i+1)
	b.stats.AppliedBatches++
	b.stats.AppliedRequests += uint64(f.RequestCount)
	b.awaitingSync.requests += f.RequestCount
	b.awaitingSync.sentAt, b.awaitingSync.backgroundSync = f.sentAt, b.proposer.hasUnsyncedApplied()
	if !b.awaitingSync.backgroundSync {
		b.repliesReleased()
	}
	b.pump()
	b.mu.Unlock()
	b.decide(f, nil)
}

// Synced must be called when a background sync of the Raft log has completed. During a sync,
// replies are withheld and no new batch is proposed: it could not be written yet, and collects more
// requests by waiting.
func (b *Batcher[L]) Synced() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.awaitingSync.requests > 0 && !b.proposer.hasUnsyncedApplied() {
		b.repliesReleased()
	}
	b.pump()
}

// repliesReleased makes the gatherer expect the next requests of the clients that now have their
// replies. The caller holds mu.
func (b *Batcher[L]) repliesReleased() {
	n, now := b.awaitingSync.requests, b.clock()
	b.awaitingSync.requests = 0
	b.batchDelayer.measure(now - b.awaitingSync.sentAt)
	b.batchDelayer.expectedRequests = 0
	if len(b.waitingBatches) == 0 && !b.worthCommit(n+b.openBatch.RequestCount) {
		b.batchDelayer.syncsInBackground = b.awaitingSync.backgroundSync
		b.batchDelayer.begin(n, b.openBatch.RequestCount, now)
	}
}

// Incarnated passes on the machine's answer to an entry made by EncodeIncarnation. Only the apply
// goroutine may call it, at that entry's position in the log.
func (b *Batcher[L]) Incarnated(nonce, incarnation uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case nonce != b.incarnationRequest.nonce && !b.incarnationRequest.pending:
		// An old request for an incarnation, perhaps from before a restart, was applied now. It
		// invalidates the current incarnation.
		b.requestIncarnation()
		b.pump()
		return
	case nonce != b.incarnationRequest.nonce || incarnation == b.incarnation:
		return
	}
	first := b.incarnation == 0 && !stopped(b.firstIncarnation)
	b.incarnation, b.lastBatchNumber = incarnation, 0
	b.incarnationRequest.pending = false
	b.requeueInFlight()
	if first {
		close(b.firstIncarnation)
	}
	b.pump()
}

// Recovered must be called when the machine's state was replaced by a snapshot. The snapshot's
// receipt for this node is (incarnation, number).
//
//	(1, 7) is in flight, the snapshot has (1, 7): it was applied, and the replies are lost
//	(1, 7) is in flight, the snapshot has (1, 6): it may still be applied
//	(1, 7) is in flight, the snapshot has (2, 0): its outcome is unknown, so it must not be proposed in another incarnation
func (b *Batcher[L]) Recovered(incarnation, number uint64) {
	b.mu.Lock()
	var decided []*Batch[L]
	var outcomes []error
	b.inFlightBatches = slices.DeleteFunc(b.inFlightBatches, func(f *Batch[L]) bool {
		var outcome error
		switch {
		case f.header.Incarnation != incarnation && f.abandonError() == ErrUnknown:
			outcome = ErrUnknown
		case f.header.Incarnation == incarnation && f.header.Number <= number:
			outcome = ErrReplyLost
		default:
			return false
		}
		decided, outcomes = append(decided, f), append(outcomes, outcome)
		return true
	})
	if b.incarnation != incarnation && !b.incarnationRequest.pending {
		b.requestIncarnation()
	}
	b.pump()
	b.mu.Unlock()
	for i, f := range decided {
		b.decide(f, outcomes[i])
	}
}

// Ready is closed once the first incarnation is known: the group has a leader
// and this node has applied what was committed before that, also the membership.
func (b *Batcher[L]) Ready() <-chan struct{} { return b.ready }

// Backlog returns the number of requests that wait or are in flight, and their bytes. A server that
// may not block refuses writes above some limit.
func (b *Batcher[L]) Backlog() (requests, bytes int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, list := range [][]*Batch[L]{b.inFlightBatches, b.waitingBatches, {b.openBatch}} {
		for _, x := range list {
			requests += x.RequestCount
			bytes += len(x.EncodedRequests)
		}
	}
	return requests, bytes
}

// Busy reports whether writes should be refused: so many are waiting here, or are in the log and
// not applied yet, that another one would hardly be answered in time. It is updated at each tick.
func (b *Batcher[L]) Busy() bool { return b.busy.Load() }

// Pace says what happens to a request that is appended now.
type Pace int32

const (
	// Ready: it is proposed at once, or soon.
	Ready Pace = iota
	// Gathering: it waits for other requests that are expected.
	Gathering
	// InFlight: it waits, with only a few others, until the batch in flight is applied.
	InFlight
)

// Pace returns the current pace.
func (b *Batcher[L]) Pace() Pace { return Pace(b.appendPace.Load()) }

// BatcherStats are a batcher's counters since it was made.
type BatcherStats struct {
	AppliedBatches, AppliedRequests uint64        // applied
	RetriedProposals                uint64        // proposals of bytes proposed before
	AbandonedBatches                uint64        // batches decided with ErrUnknown or ErrNotApplied
	Incarnation                     uint64        // the current one
	CommitLatency                   time.Duration // moving average from proposal to applied
}

// Counts returns the counts.
func (b *Batcher[L]) Counts() BatcherStats {
	b.mu.Lock()
	defer b.mu.Unlock()
	c := b.stats
	c.Incarnation, c.CommitLatency = b.incarnation, b.batchDelayer.averageCommitTime
	return c
}

// SinceProposed returns how long ago a batch was proposed, or 0 if it never was. Only OnDecided may
// call it.
func (b *Batcher[L]) SinceProposed(batch *Batch[L]) time.Duration {
	if batch.sentAt == 0 {
		return 0
	}
	return b.clock() - batch.sentAt
}

// Drain returns when nothing waits or is in flight any more, or with ctx's error.
func (b *Batcher[L]) Drain(ctx context.Context) error {
	b.mu.Lock()
	if b.empty() {
		b.mu.Unlock()
		return nil
	}
	done := make(chan struct{})
	b.drainWaiters = append(b.drainWaiters, done)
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
	b.batchDelayer.stop()
	close(b.stop)
	b.abandonAll()
	b.tickerDone.Wait()
}

// abandonAll decides all batches except the one being applied. The caller holds mu, and abandonAll
// releases it.
func (b *Batcher[L]) abandonAll() {
	abandoned := b.abandon(func(*Batch[L]) bool { return true })
	b.mu.Unlock()
	b.decideAll(abandoned)
}
