package clients

import (
	"math/rand/v2"
	"slices"

	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/large"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
)

// This file has the first step of a write, on the session's loop. Package commit describes the whole way.

// stageBytesMax is how many bytes of a turn's writes go to the batcher at once.
const stageBytesMax = 512 << 10

// stage gathers the writes of one turn of the loop for the open batch. So the batcher's lock is taken once a turn, and a pipeline stays in one batch.
type stage struct {
	body   []byte
	ops    []sm.LocalOp
	ends   []int         // of each op's request in body; the same as that of the op before if it has none
	client string        // of the last request: see credit
	names  []namedOps    // in order
	local  sm.Local      // arena for arguments
	armed  bool          // there is something to commit when the turn ends
	claim  *commit.Claim // how much the turn's writes may add to the data; nil without a limit
}

// stageOp adds an op for the last request in the stage's body, and returns it for the caller to complete. The pointer is valid until the next call. An op is
// large, so it is written in place.
func (l *loop) stageOp(kind sm.OpKind, owner any, proto resp.Protocol) *sm.LocalOp {
	st := &l.stage
	st.ops = slices.Grow(st.ops, 1)[:len(st.ops)+1] // zero, as commitStage has left it
	last := &st.ops[len(st.ops)-1]
	last.Kind, last.Owner, last.Proto = kind, owner, proto
	st.ends, st.armed = append(st.ends, len(st.body)), true
	return last
}

// stageCommand adds a session's write.
func (s *Session) stageCommand(e *entry, args [][]byte) {
	if s.large.way == large.Beside {
		op := sm.LocalOp{Spec: e.Spec, Args: args}
		if e.RunsScript() {
			s.keepsOp(&op)
		}
		s.stageBeside(sm.Job{DB: s.db, Args: s.keepArgs(s.asUser(e, args)), Op: op})
		return
	}
	l := s.loop
	s.beginRequest()
	l.stage.body = sm.AppendCommand(l.stage.body, s.db, s.asUser(e, args))
	op := s.endRequest()
	op.Spec, op.Patient = e.Spec, true
	if s.svc.stats.Slow.KeepsWrites() || s.svc.stats.Slots.Load() != nil || s.svc.hot.running.Load() != nil {
		if op.OwnArgs = l.parsed >= inputKeptLeast; op.OwnArgs {
			op.Args = s.keepArgs(args)
		} else {
			op.Args = l.stage.local.CopyArgs(args)
		}
	}
	if w := s.svc.writer; w.Evicts() {
		l.stage.claim = w.Claim(l.stage.claim, commit.Growth(e.Spec, args))
	}
	if e.RunsScript() {
		s.keepsOp(op)
	}
	s.pendingWrites++
	l.stageBehind(e, args, s.db)
}

// stageRead adds a read, which runs behind the writes before it.
func (s *Session) stageRead(e *entry, args [][]byte) {
	l := s.loop
	op := s.stageOp(sm.OpRead, s.owner())
	op.Spec, op.Args, op.DB, op.Seed, op.Discreet = e.Spec, l.stage.local.CopyArgs(args), s.db, rand.Uint64(), s.quietly(e)
	op.Patient = true
	s.keepsOp(op)
	s.pendingWrites++
}

// rideReply adds a ready reply, which keeps its place behind pending writes.
func (svc *Service) rideReply(s *Session, v resp.Value) {
	s.stageOp(sm.OpReply, s).Ready = [][]byte{v.Append(nil, s.proto)}
	s.pendingWrites++
}

// commitStage hands the turn's writes to the open batch.
func (l *loop) commitStage() {
	st := &l.stage
	st.armed = false
	l.unanswered += len(st.ops)
	grown, from := st.claim, 0
	room := l.svc.writer.MakeRoom(grown, len(st.ops))
	for from < len(st.ops) {
		to, start := from, l.stageStart(from)
		for to < len(st.ops) && (to == from || st.staysWithPrevious(to) || st.ends[to]-start <= stageBytesMax) {
			to++
		}
		var last *commit.Claim
		if to == len(st.ops) {
			last = grown
		}
		l.commitOps(from, to, room, last)
		room, from = commit.Front{}, to
	}
	st.claim, st.client = nil, ""
	clear(st.ops)
	st.ops, st.ends, st.names = st.ops[:0], st.ends[:0], st.names[:0]
	if st.body = st.body[:0]; cap(st.body) > arenaKeepMax {
		st.body = nil
	}
	st.local.Reset()
}

// staysWithPrevious reports whether an op must be in the same entry as the one before it: it is in
// a chain, or the try of a client that a write serves.
func (st *stage) staysWithPrevious(i int) bool { return st.ops[i].Chained || st.ops[i].Again }

func (l *loop) stageStart(i int) int {
	if i == 0 {
		return 0
	}
	return l.stage.ends[i-1]
}

// commitOps hands over some of the ops. In front of them it puts room, which frees memory for them. Behind them it puts c, which learns their fate; c may be
// nil.
func (l *loop) commitOps(from, to int, room commit.Front, c *commit.Claim) {
	st := &l.stage
	body := st.body[l.stageStart(from):st.ends[to-1]]
	batch := l.svc.writer.Open(len(body), room)
	batch.Body = append(st.creditFirst(batch, from, to), body...)
	writes := 0
	for i := from; i < to; i++ {
		op := &st.ops[i]
		if op.Args != nil && !op.OwnArgs { // of a read, or for the slow log
			op.Args = batch.Local.CopyArgs(op.Args)
		}
		if op.Kind == sm.OpRequest {
			writes++
		}
	}
	batch.Local.Ops = append(batch.Local.Ops, st.ops[from:to]...)
	batch.Requests += writes
	batch.Riders += to - from - writes
	l.svc.writer.Done(batch, c)
}
