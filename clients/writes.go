package clients

import (
	"math/rand/v2"
	"slices"

	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/large"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
)

// This file has the first step of a write, on the session's loop. Package commit describes the
// whole path.

// stageBytesMax is how many bytes of an iteration's writes go to the batcher at once.
const stageBytesMax = 512 << 10

// stage collects the writes of one loop iteration for the open batch. So the batcher's lock is
// taken once per iteration, and a pipeline stays in one batch.
type stage struct {
	body        []byte
	ops         []sm.LocalOp
	ends        []int               // end offset of each op's request in body; equal to the previous one if it has no request
	client      string              // client of the last request: see attribute
	names       []clientRun         // in order
	local       sm.Local            // arena for arguments
	startedAt   int64               // monotonic nanoseconds; when the first op was added
	pending     bool                // there is something to submit when the iteration ends
	reservation *commit.Reservation // how much the iteration's writes may add to the data; nil without a limit
}

// stageOp adds an op for the last request in the stage's body, and returns it for the caller to
// complete. The pointer is valid until the next call. An op is large, so it is written in place.
func (l *loop) stageOp(kind sm.OpKind, owner any, proto resp.Protocol) *sm.LocalOp {
	st := &l.stage
	if !st.pending {
		st.startedAt = l.svc.mono()
	}
	st.ops = slices.Grow(st.ops, 1)[:len(st.ops)+1] // zero, as submitStage has left it
	last := &st.ops[len(st.ops)-1]
	last.Kind, last.Owner, last.Proto = kind, owner, proto
	st.ends, st.pending = append(st.ends, len(st.body)), true
	return last
}

// stageCommand adds a session's write.
func (s *Session) stageCommand(e *entry, args [][]byte) {
	if s.large.mode == large.Background {
		op := sm.LocalOp{Spec: e.Spec, Args: args}
		if e.RunsScript() {
			s.trackOp(&op)
		}
		s.stageBackground(sm.Job{DB: s.db, Args: s.retainArgs(s.asUser(e, args)), Op: op})
		return
	}
	l := s.loop
	s.beginRequest()
	l.stage.body = sm.AppendCommand(l.stage.body, s.db, s.asUser(e, args))
	op := s.endRequest()
	op.Spec, op.DeferLongReads = e.Spec, true
	if s.svc.stats.Slow.NeedsWriteArgs() || s.svc.stats.Slots.Load() != nil || s.svc.hot.running.Load() != nil {
		if op.OwnsArgs = l.requestBytes >= retainInputMin; op.OwnsArgs {
			op.Args = s.retainArgs(args)
		} else {
			op.Args = l.stage.local.CopyArgs(args)
		}
	}
	if w := s.svc.writer; w.Evicts() {
		l.stage.reservation = w.Reserve(l.stage.reservation, commit.Growth(e.Spec, args))
	}
	if e.RunsScript() {
		s.trackOp(op)
	}
	s.pendingWrites++
	l.stageRetriesAfter(e, args, s.db)
}

// stageRead adds a read, which runs after the earlier writes.
func (s *Session) stageRead(e *entry, args [][]byte) {
	l := s.loop
	op := s.stageOp(sm.OpRead, s.owner())
	op.Spec, op.Args, op.DB, op.Seed, op.Discreet = e.Spec, l.stage.local.CopyArgs(args), s.db, rand.Uint64(), s.skipsTouch(e)
	op.DeferLongReads = true
	s.trackOp(op)
	s.pendingWrites++
}

// stageReply adds a ready reply, which keeps its position after the pending writes.
func (svc *Service) stageReply(s *Session, v resp.Value) {
	s.stageOp(sm.OpReply, s).ReadyReplies = [][]byte{v.Append(nil, s.proto)}
	s.pendingWrites++
}

// submitStage passes the iteration's writes to the open batch.
func (l *loop) submitStage() {
	st := &l.stage
	st.pending = false
	l.writesInFlight += len(st.ops)
	reservation, from := st.reservation, 0
	evictions := l.svc.writer.PlanEvictions(reservation, len(st.ops))
	for from < len(st.ops) {
		to, start := from, l.stageStart(from)
		for to < len(st.ops) && (to == from || st.staysWithPrevious(to) || st.ends[to]-start <= stageBytesMax) {
			to++
		}
		var last *commit.Reservation
		if to == len(st.ops) {
			last = reservation
		}
		l.submitOps(from, to, evictions, last)
		evictions, from = commit.Evictions{}, to
	}
	st.reservation, st.client = nil, ""
	clear(st.ops)
	st.ops, st.ends, st.names = st.ops[:0], st.ends[:0], st.names[:0]
	if st.body = st.body[:0]; cap(st.body) > arenaKeepMax {
		st.body = nil
	}
	st.local.Reset()
}

// staysWithPrevious reports whether an op must be in the same entry as the one before it: it is in
// a chain, or it is the retry of a client that a write serves.
func (st *stage) staysWithPrevious(i int) bool { return st.ops[i].Chained || st.ops[i].IsRetry }

func (l *loop) stageStart(i int) int {
	if i == 0 {
		return 0
	}
	return l.stage.ends[i-1]
}

// submitOps submits some of the ops. It puts evictions, which free memory for them, before them. It
// attaches the reservation c after them, so that c learns their outcome; c may be nil.
func (l *loop) submitOps(from, to int, evictions commit.Evictions, c *commit.Reservation) {
	st := &l.stage
	body := st.body[l.stageStart(from):st.ends[to-1]]
	batch := l.svc.writer.Open(len(body), evictions)
	batch.Body = append(st.attributeFirst(batch, from, to), body...)
	writes := 0
	for i := from; i < to; i++ {
		op := &st.ops[i]
		op.StagedAt = st.startedAt
		if op.Args != nil && !op.OwnsArgs { // of a read, or for the slow log
			op.Args = batch.Local.CopyArgs(op.Args)
		}
		if op.Kind == sm.OpRequest {
			writes++
		}
	}
	batch.Local.Ops = append(batch.Local.Ops, st.ops[from:to]...)
	batch.Requests += writes
	batch.InlineOps += to - from - writes
	l.svc.writer.Done(batch, c)
}
