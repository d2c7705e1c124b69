// Package commit proposes this node's writes to the Raft log, and reports their outcome. It knows
// nothing about connections.
//
// # The path of a write
//
// A write may be acknowledged only when a quorum has it on disk. One log entry per write would cost
// one sync per write. So a node collects writes in a batch while its previous batch is in flight,
// and each batch becomes one entry. There are five steps.
//
//  1. Stage, on an event loop. The session checks the command (clients/dispatch.go) and appends it
//     to the writes of the current loop iteration (clients/writes.go). At the end of the iteration
//     they are added to the open batch, between Writer.Open and Writer.Done in this file. Evictions
//     go before them (admission.go), and requests that free old versions go after them
//     (garbage.go).
//  2. Propose. When no batch of this node is in flight, the open batch gets its timestamp and seed
//     (replica/batcher.go) and is passed to Raft (replica/propose.go). A follower forwards its
//     entry to the leader.
//  3. Sync, on one goroutine of each member. The entry is written to the log and synced
//     (replica/internal/raftlog/save.go). It is committed when a quorum has done so.
//  4. Apply, on one goroutine of each member. The commands run in order (sm/execute.go), and change
//     the store in one batch that also holds the applied index (mvcc/batch.go). Only the node that
//     proposed the entry encodes replies, into the buffer that Writer.Local returns.
//  5. Reply. The batch is now decided, and Writer.onDecided passes it to the event loops. Each loop
//     appends the replies to its sessions' output, and sends them (clients/replies.go).
//
// Step 1 has these branches, in this order. The methods are in package clients.
//
//	if                                          the write                      see
//	earlier reads are pending, the pipeline     is parked, and parsed again    Session.reasonToWait
//	  window is full, or clients are paused       later
//	too many writes are in flight, or           is parked, and waits in the    writeAdmission.mustWait
//	  maxmemory needs evictions first             node's queue
//	a large request has locked its keys         is parked                      Session.waitForLarge
//	its slot moves, or is in another shard      is parked, redirected or       Session.routeBySlot
//	                                              forwarded
//	rights, space or limits forbid it           gets an error                  Session.checkAllowed
//	MULTI is open                               is queued                      Session.queue
//	it may block                                is retried until it succeeds   Session.block
//	it changes nothing, on a single node        is answered without the log    Session.answerNoop
//	it is large                                 runs in the background         Session.stageCommand
//
// A single node runs steps 3 and 4 concurrently (background_sync.go). Its loops then withhold
// replies until the sync has completed (clients/sync_wait.go).
//
// A batch that does not reach a quorum within write-timeout is decided too. Each of its writes gets
// an error that says whether it may still be applied. Before step 2, and before each repetition of
// it, the writes of clients that have left may be taken out again (withdraw.go).
//
// Writes that do not come from an event loop, such as expiry, start at Writer.Submit (submit.go)
// and take the same path. The package starts no goroutine.
package commit

import (
	"cmp"
	"errors"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/internal/interruption"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/replica/aio"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
)

// Options are what a Writer needs from its node.
type Options struct {
	Conf            *conf.Set
	Log             *slog.Logger
	Clock           *members.LogClock
	ReserveLogSpace func(bytes int) // called with the number of bytes that clients are about to add to the log

	MemoryLimitBytes int64 // bytes that the node may use; 0 if that is not known

	StandstillClock func() time.Duration // see interruption.New; may be nil
}

// Batch is a batch of writes, with the receivers of their replies.
type Batch = replica.Batch[*sm.LocalBatch]

// Writer proposes the writes of one node to the log. Any goroutine may use it after Start.
type Writer struct {
	// PinnedBytesMax replaces the usual limit of pinned history. It may be set before Start.
	PinnedBytesMax func() int64

	GrowthGuard    GrowthGuard
	AccessTracking keyspace.AccessTracking // key access statistics, by which keys are chosen for eviction
	Batcher        *replica.Batcher[*sm.LocalBatch]

	// DeliverReplies receives each decided batch, to answer the ops that were added between Open
	// and Done. errReply is None if the batch was applied. DeliverReplies must not block, and must
	// eventually pass local to Recycle. It is set before Start.
	DeliverReplies func(local *sm.LocalBatch, errReply resp.Value)
	// IsWithdrawn is asked about those ops: see withdraw.go. It may be set before Start.
	IsWithdrawn func(*sm.LocalOp) bool

	conf             *conf.Set
	log              *slog.Logger
	clock            *members.LogClock
	reserveLogSpace  func(bytes int)
	memoryLimitBytes int64
	machine          *sm.Machine
	replica          *replica.Replica
	startedBatcher   atomic.Pointer[replica.Batcher[*sm.LocalBatch]] // Batcher, for callbacks that may run before Start; nil until then
	localBatchPool   sync.Pool                                       // of *sm.LocalBatch
	admission        memoryAdmission
	databases        databaseLimits
	interruptions    *interruption.Watch

	applyNanosPerOp  atomic.Int64 // see ApplyTime
	applyStartNanos  int64        // monotonic time at which apply began this node's last batch; used only by the apply goroutine
	lastBatchOpCount int          // number of ops in that batch; used only by the apply goroutine
	changesApplied   int64        // sum of all calls of Changed; used only by the apply goroutine

	changesPublished atomic.Int64 // see Changes
	changesCounted   atomic.Int64 // value of changesPublished when freeGarbage last ran
	changesSinceGC   atomic.Int64 // number of changes for which no batch has freed garbage yet
	garbageRate      atomic.Int64 // see garbageBudget
	garbageVersions  atomic.Int64 // versions that compaction has yet to free, as CountGarbage last counted them

	syncer        *aio.Syncer                     // syncs the Raft log while entries are applied; nil if the system cannot
	syncedReplica atomic.Pointer[replica.Replica] // the replica whose log syncer syncs; nil without syncer
}

// New returns a Writer that tracks changes of the configuration. The state machine may call the
// Writer before Start, while it replays the log.
func New(o Options) *Writer {
	w := &Writer{conf: o.Conf, log: o.Log, clock: o.Clock, reserveLogSpace: o.ReserveLogSpace, memoryLimitBytes: o.MemoryLimitBytes}
	w.interruptions = interruption.New(o.StandstillClock)
	w.SetPinned(NothingPinned)
	w.localBatchPool.New = func() any { return new(sm.LocalBatch) }
	w.configure(nil)
	o.Conf.Subscribe(w.configure)
	return w
}

func (w *Writer) configure([]string) {
	w.configureAdmission(w.conf.View())
	if b := w.startedBatcher.Load(); b != nil {
		b.SetWriteTimeout(w.Timeout())
		w.limitLog()
	}
}

// limitLog keeps the Raft log of a cache in proportion to its data.
func (w *Writer) limitLog() {
	var size int64
	if limits := w.admission.limits.Load(); limits != nil {
		size = limits.DataBytesMax
	}
	w.replica.LimitLog(uint64(size))
}

// Timeout returns how long a write may wait for a quorum.
func (w *Writer) Timeout() time.Duration {
	return time.Duration(w.conf.Int("write-timeout")) * time.Millisecond
}

// Start creates the Batcher, which the caller has to close.
func (w *Writer) Start(machine *sm.Machine, rep *replica.Replica) {
	w.machine, w.replica = machine, rep
	w.Batcher = replica.NewBatcher(rep, replica.BatcherOptions[*sm.LocalBatch]{
		EncodeHeader: func(dst []byte, h replica.BatchHeader) []byte {
			return sm.SealBatchFor(machine.Semantics(), dst, sm.BatchHeader(h), nil)
		},
		EncodeIncarnation: func(node, nonce uint64) []byte { return sm.AppendIncarnate(nil, node, nonce) },
		LogTimeMillis:     w.clock.Estimate,
		RandomSeed:        rand.Uint64,
		NewLocal:          func() *sm.LocalBatch { return w.localBatchPool.Get().(*sm.LocalBatch) },
		OnDecided:         w.onDecided,
		Withdrawals:       withdrawals{w},
		WriteTimeout:      w.Timeout(),
		BatchDelay:        replica.BatchDelay{CommitTimeFraction: 5, DelayMax: time.Millisecond},
	})
	w.startedBatcher.Store(w.Batcher)
	w.limitLog()
	w.syncedReplica.Store(rep)
	rep.StartDeferringSyncs()
}

// Open locks the open batch for requests of size bytes, and adds the evictions first. The caller
// appends requests and ops, and then calls Done.
func (w *Writer) Open(size int, evictions EvictionRequests) *Batch {
	w.reserveLogSpace(len(evictions.encodedRequests) + size)
	batch := w.Batcher.OpenFor(len(evictions.encodedRequests) + size)
	evictions.addTo(batch)
	return batch
}

// Done unlocks the batch. If c is not nil, it is released when the batch is decided.
func (w *Writer) Done(batch *Batch, c *MemoryReservation) {
	if c != nil {
		c.addTo(batch)
	}
	w.freeGarbage(batch)
	w.Batcher.Done()
}

// Local returns the destination for the replies of a batch that is about to be applied. It returns
// nil if this process did not propose the batch. Only the apply goroutine calls it.
func (w *Writer) Local(node, incarnation, number uint64) *sm.LocalBatch {
	b := w.startedBatcher.Load()
	if b == nil || node != w.replica.ID() {
		return nil
	}
	w.applyStartNanos = w.clock.Mono()
	local, _ := b.InFlight(incarnation, number)
	if local != nil {
		w.lastBatchOpCount, local.Times.ApplyStartedNanos = len(local.Ops), w.applyStartNanos
	}
	return local
}

// Applied is called for each batch of any member, after it was committed to the storage engine.
// Only the apply goroutine calls it.
func (w *Writer) Applied(node, _, number uint64) {
	w.changesPublished.Store(w.changesApplied)
	w.databases.generation.Add(1)
	b := w.startedBatcher.Load()
	if b == nil {
		return
	}
	w.clock.Observe(w.machine.LogTime())
	if node != w.replica.ID() {
		return
	}
	w.applyNanosPerOp.Store((w.clock.Mono() - w.applyStartNanos) / int64(max(1, w.lastBatchOpCount)))
	b.Applied(number)
}

// Incarnated is called when the first entry of a process was applied. Only the apply goroutine
// calls it.
func (w *Writer) Incarnated(node, nonce, incarnation uint64) {
	if b := w.startedBatcher.Load(); b != nil && node == w.replica.ID() {
		b.Incarnated(nonce, incarnation)
	}
}

// Recovered is called when a snapshot has replaced the state. It tells the batcher which batches of
// this node the snapshot contains.
func (w *Writer) Recovered() {
	w.databases.generation.Add(1)
	if b := w.startedBatcher.Load(); b != nil {
		receipt := w.machine.Receipt(w.replica.ID())
		b.Recovered(receipt.Incarnation, receipt.BatchNumber)
	}
}

// ApplyTime returns the nanoseconds per op that it took to apply the last batch of this node.
func (w *Writer) ApplyTime() int64 { return w.applyNanosPerOp.Load() }

// onDecided is called when the outcome of a batch is known. It answers the requests of Submit and
// releases reservations. DeliverReplies does the rest.
func (w *Writer) onDecided(b *Batch, err error) {
	local, start := b.LocalState, 0
	b.LocalState = nil
	w.completeTimes(b, &local.Times)
	for i := range local.Ops {
		op := &local.Ops[i]
		switch o := op.ReplyReceiver.(type) {
		case *MemoryReservation:
			w.admission.release(o, err != nil && !errors.Is(err, replica.ErrReplyLost))
		case ReplyCallback:
			answer(o, local, op, start, err)
		case *withdrawableCall:
			answer(o.done, local, op, start, err)
		}
		start = op.ReplyEndOffset
	}
	w.DeliverReplies(local, errorReply(err))
}

// answer passes on the outcome of an op whose reply begins at start.
func answer(done ReplyCallback, local *sm.LocalBatch, op *sm.LocalOp, start int, err error) {
	switch {
	case op.Kind == sm.OpWithdrawn:
		done(NoQuorum.Append(nil, resp.RESP2), true)
	case err != nil:
		done(errorReply(err).Append(nil, resp.RESP2), true)
	default:
		done(local.EncodedReplies[start:op.ReplyEndOffset], false)
	}
}

func (w *Writer) completeTimes(b *Batch, t *sm.BatchTimes) {
	t.DecidedNanos = w.clock.Mono()
	t.ProposedNanos = t.DecidedNanos - int64(w.Batcher.SinceProposed(b))
	t.ApplyStartedNanos = cmp.Or(t.ApplyStartedNanos, t.DecidedNanos)
}

// Recycle takes back the value passed to DeliverReplies, once all replies have been copied out of
// it.
func (w *Writer) Recycle(local *sm.LocalBatch) {
	local.Reset()
	w.localBatchPool.Put(local)
}

// Replies to writes whose result is not known, see docs/guarantees.md.
var (
	NoQuorum       = resp.Error("NOQUORUM no quorum of nodes answered in time; the command was not applied")
	OutcomeUnknown = resp.Error("TIMEOUT outcome unknown")
	ReplyLost      = resp.Error("APPLIED reply lost in snapshot transfer")
)

func errorReply(err error) resp.Value {
	switch {
	case err == nil:
		return resp.None
	case errors.Is(err, replica.ErrNotApplied):
		return NoQuorum
	case errors.Is(err, replica.ErrReplyLost):
		return ReplyLost
	}
	return OutcomeUnknown
}
