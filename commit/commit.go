// Package commit takes the writes of this node to the log, and tells their senders the outcome. It knows nothing of connections.
//
// # The way of a write
//
// A write may be answered only when a quorum has it on disk. One entry of the log for each write would cost one sync for each. So a node
// gathers writes in a batch while its previous batch is under way, and a batch becomes one entry. There are five steps.
//
//  1. Stage, on an event loop. The session checks the command (clients/dispatch.go) and appends it to the writes of the loop's turn
//     (clients/writes.go). At the end of the turn they go to the open batch, between Writer.Open and Writer.Done in this file. Evictions that
//     make room go in front of them (room.go), and requests that free old versions go behind them (garbage.go).
//  2. Propose. When no batch of this node is under way, the open one gets its time and its seed (replica/batcher.go), and goes to Raft
//     (replica/propose.go). A follower's entry travels to the leader.
//  3. Sync, on Raft's goroutine of each member. The entry is written to the log and synced (replica/internal/raftlog/save.go). It is
//     committed when a quorum has done so.
//  4. Apply, on one goroutine of each member. The commands run in order (sm/execute.go), and change the store in one batch that also holds
//     the applied index (mvcc/batch.go). Only the node that proposed the entry encodes replies. It finds their place by Writer.Local.
//  5. Reply. The batch is now decided, and Writer.decided passes it to the loops. Each appends the replies to its sessions' output, and sends
//     them (clients/replies.go).
//
// A node that is alone runs steps 3 and 4 side by side (beside.go). Its loops then withhold replies until the sync has ended (clients/beside.go).
//
// A batch that finds no quorum within write-timeout is decided too. Each of its writes gets an error that says whether it may still be applied.
//
// Writes that come from no loop, such as expiry, begin at Writer.Submit (submit.go) and take the same way. The package starts no goroutine.
package commit

import (
	"errors"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/replica/aio"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
)

// Options are what a Writer needs of its node.
type Options struct {
	Conf  *conf.Set
	Log   *slog.Logger
	Clock *members.Clock
	Spend func(bytes int) // is told how many bytes clients are about to add to the log

	Memory int64 // bytes that the node may use; 0 if that is not known
}

// Batch is a batch of writes, with the receivers of their replies.
type Batch = replica.Batch[*sm.Local]

// Writer takes the writes of one node to the log. Any goroutine may use it after Start.
type Writer struct {
	Guard   Guard
	Uses    keyspace.Uses // how keys are used, by which they are chosen for eviction
	Batcher *replica.Batcher[*sm.Local]

	// Deliver gets each decided batch, to answer the ops that were added between Open and Done. fault is None if the batch was applied. Deliver
	// must not block, and must pass local to Recycle in the end. It is set before Start.
	Deliver func(local *sm.Local, fault resp.Value)

	conf    *conf.Set
	log     *slog.Logger
	clock   *members.Clock
	spend   func(bytes int)
	memory  int64
	machine *sm.Machine
	replica *replica.Replica
	ready   atomic.Pointer[replica.Batcher[*sm.Local]] // Batcher, for callbacks that may run before Start; nil until then
	locals  sync.Pool                                  // of *sm.Local
	room    room

	applyTime  atomic.Int64 // see ApplyTime
	applyStart int64        // monotonic time when apply began this node's last batch; used only by the goroutine that applies
	applyOps   int          // number of ops in that batch; used only by the goroutine that applies
	changing   int64        // sum of all calls of Changed; used only by the goroutine that applies

	changed atomic.Int64 // see Changes
	counted atomic.Int64 // value of changed when freeGarbage last ran
	owed    atomic.Int64 // number of changes for which no batch has freed garbage yet
	pace    atomic.Int64 // see freeAtOnce
	garbage atomic.Int64 // versions that compaction has yet to free, as LookForGarbage last counted them

	syncer  *aio.Syncer                     // syncs the Raft log while entries are applied; nil if the system cannot
	besides atomic.Pointer[replica.Replica] // the replica whose log syncer syncs; nil without syncer
}

// New returns a Writer that follows the configuration. The state machine may call it before Start, while it replays the log.
func New(o Options) *Writer {
	w := &Writer{conf: o.Conf, log: o.Log, clock: o.Clock, spend: o.Spend, memory: o.Memory}
	w.SetPinned(NothingPinned)
	w.locals.New = func() any { return new(sm.Local) }
	w.configure(nil)
	o.Conf.Subscribe(w.configure)
	return w
}

func (w *Writer) configure([]string) {
	w.configureRoom(w.conf.View())
	if b := w.ready.Load(); b != nil {
		b.SetWriteTimeout(w.Timeout())
	}
}

// Timeout returns how long a write may wait for a quorum.
func (w *Writer) Timeout() time.Duration {
	return time.Duration(w.conf.Int("write-timeout")) * time.Millisecond
}

// Start makes the Batcher, which the caller has to close.
func (w *Writer) Start(machine *sm.Machine, rep *replica.Replica) {
	w.machine, w.replica = machine, rep
	w.Batcher = replica.NewBatcher(rep, replica.BatcherOptions[*sm.Local]{
		Seal: func(dst []byte, h replica.Header, body []byte) []byte {
			return sm.SealBatchFor(machine.Semantics(), dst, sm.Header(h), body)
		},
		Incarnate:    func(node, nonce uint64) []byte { return sm.AppendIncarnate(nil, node, nonce) },
		Now:          w.clock.Estimate,
		Seed:         rand.Uint64,
		NewLocal:     func() *sm.Local { return w.locals.Get().(*sm.Local) },
		Decided:      w.decided,
		WriteTimeout: w.Timeout(),
		Gather:       replica.Gather{Fraction: 5, Max: time.Millisecond},
	})
	w.ready.Store(w.Batcher)
}

// Open locks the open batch for requests of size bytes, and puts room in front of them. The caller appends requests and ops, and calls Done.
func (w *Writer) Open(size int, room Front) *Batch {
	w.spend(len(room.body) + size)
	batch := w.Batcher.OpenFor(len(room.body) + size)
	room.put(batch)
	return batch
}

// Done unlocks the batch. If c is not nil, it is released when the batch is decided.
func (w *Writer) Done(batch *Batch, c *Claim) {
	if c != nil {
		c.put(batch)
	}
	w.freeGarbage(batch)
	w.Batcher.Done()
}

// Local returns where the replies go of a batch that is about to be applied. It returns nil if this process did not
// propose the batch. Only the goroutine that applies calls it.
func (w *Writer) Local(node, incarnation, number uint64) *sm.Local {
	b := w.ready.Load()
	if b == nil || node != w.replica.ID() {
		return nil
	}
	w.applyStart = w.clock.Mono()
	local, _ := b.InFlight(incarnation, number)
	if local != nil {
		w.applyOps = len(local.Ops)
	}
	return local
}

// Applied is called for each batch of any member after its commit to the engine. Only the goroutine that applies calls it.
func (w *Writer) Applied(node, _, number uint64) {
	w.changed.Store(w.changing)
	b := w.ready.Load()
	if b == nil {
		return
	}
	w.clock.Observe(w.machine.LogTime())
	if node != w.replica.ID() {
		return
	}
	w.applyTime.Store((w.clock.Mono() - w.applyStart) / int64(max(1, w.applyOps)))
	b.Applied(number)
}

// Incarnated is called when the first entry of a process was applied. Only the goroutine that applies calls it.
func (w *Writer) Incarnated(node, nonce, incarnation uint64) {
	if b := w.ready.Load(); b != nil && node == w.replica.ID() {
		b.Incarnated(nonce, incarnation)
	}
}

// Recovered is called when a snapshot has replaced the state. It tells the batcher which batches of this node the snapshot contains.
func (w *Writer) Recovered() {
	if b := w.ready.Load(); b != nil {
		receipt := w.machine.Receipt(w.replica.ID())
		b.Recovered(receipt.Incarnation, receipt.Number)
	}
}

// ApplyTime returns the nanoseconds per op that it took to apply the last batch of this node.
func (w *Writer) ApplyTime() int64 { return w.applyTime.Load() }

// decided is called when the outcome of a batch is known. It answers the requests of Submit and releases claims. Deliver does the rest.
func (w *Writer) decided(b *Batch, err error) {
	local, start := b.Local, 0
	b.Local = nil
	for i := range local.Ops {
		op := &local.Ops[i]
		switch o := op.Owner.(type) {
		case *Claim:
			w.room.release(o)
		case Decided:
			if err != nil {
				o(faultOf(err).Append(nil, resp.RESP2), true)
			} else {
				o(local.Out[start:op.End], false)
			}
		}
		start = op.End
	}
	w.Deliver(local, faultOf(err))
}

// Recycle takes back what Deliver got, when all replies are copied out of it.
func (w *Writer) Recycle(local *sm.Local) {
	local.Reset()
	w.locals.Put(local)
}

// Replies to writes whose result is not known, see docs/guarantees.md.
var (
	NoQuorum       = resp.Error("NOQUORUM no quorum of nodes answered in time; the command was not applied")
	OutcomeUnknown = resp.Error("TIMEOUT outcome unknown")
	ReplyLost      = resp.Error("APPLIED reply lost in snapshot transfer")
)

func faultOf(err error) resp.Value {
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
