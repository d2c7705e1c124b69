package clients

import (
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/clients/argv"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/large"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
)

// This file leads a session's large writes to package large. A write that may be undone and
// repeated is the session's last command in flight, or begins a chain (chain.go).

const (
	// pausePoll is how often a job that is ready looks whether CLIENT PAUSE has ended.
	pausePoll = 10 * time.Millisecond
	// argsShownMax is how many arguments of a large command are kept for the slow log.
	argsShownMax = 32
)

// largeState is a session's part in large writes.
type largeState struct {
	way    large.Way // of the command that is being dispatched
	alone  bool      // the session stays parked until no write is pending
	held   bool      // it stays parked until another session's job ends
	passes bool      // it has waited for one job, and does not wait for the next
	job    *largeJob
	chain  chain
}

// waits reports whether a parked session has to stay so.
func (st *largeState) waits(pendingWrites int) bool {
	st.alone = st.alone && pendingWrites > 0
	return st.alone || st.held
}

// droppedArgs returns how many arguments of a command its job has not kept, or 0 if the command is no job.
func (st *largeState) droppedArgs(e *entry) int {
	if st.job == nil || st.job.op.Spec != e.Spec {
		return 0
	}
	return st.job.dropped
}

// waitsForLarge chooses the way of a command, and reports whether it has to wait first.
func (s *Session) waitsForLarge(e *entry, args [][]byte) bool {
	st, few := &s.large, s.svc.limits.Load().Few
	passes := st.passes
	st.way, st.passes = 0, false
	if st.chain.open && (e.Flags&command.Blocking != 0 && s.multi == nil || s.chainIsFull()) {
		return true
	}
	var ops []queued
	switch {
	case s.multi == nil && e.Write != nil && (e.large != 0 || max(len(args), s.loop.parsed/large.BytesOfString) > few || s.svc.holds.Any()):
		ops = []queued{{e, args}}
	case s.multi != nil && e.name == "exec":
		ops = s.multi.ops
	default:
		return false
	}
	if !s.authenticated {
		return false
	}
	if st.held = !passes && s.svc.holds.Any() && slices.ContainsFunc(ops, s.delayed); st.held {
		return true
	}
	way := s.wayOf(ops, few)
	if way == 0 || e.Flags&command.Blocking != 0 && e.Waits(args) || !s.svc.hasSemantics(keyspace.SemanticsOfDrafts) { // see waiter.trial
		return false
	}
	if way == large.Trial && st.chain.mayGoOn && !s.svc.hasSemantics(keyspace.SemanticsOfRelease4) { // not all members know chains
		return false
	}
	if st.alone = way == large.Beside && s.pendingWrites > 0; st.alone {
		return true
	}
	st.way = way
	return false
}

// HoldsDatabase reports whether writers of a database have to wait for a background request.
func (svc *Service) HoldsDatabase(db uint32) bool { return svc.holds.HasDatabase(db) }

func (svc *Service) hasSemantics(version keyspace.Semantics) bool {
	return svc.machine.Semantics() >= uint64(version)
}

// delayed reports whether a command writes to a key or a database that a job holds. Then the
// session is resumed when that job ends.
func (s *Session) delayed(q queued) bool {
	e, holds := q.entry, &s.svc.holds
	if e.Write == nil || e.name == "lease|keepalive" { // the lease would expire meanwhile
		return false
	}
	wake := func() {
		s.loop.post(func() {
			s.large.held, s.large.passes = false, true
			s.loop.touch(s)
		})
	}
	return (e.Writes() || e.RunsScript()) && holds.DelaysDatabase(s.db, wake) ||
		slices.ContainsFunc(e.Keys.Positions(nil, q.args), func(at int) bool { return holds.Delays(s.db, q.args[at], wake) })
}

// wayOf returns the way of a command or a transaction, as far as the arguments tell it.
func (s *Session) wayOf(ops []queued, few int) (way large.Way) {
	if few == large.Never {
		return 0
	}
	size := s.loop.parsed
	if s.multi != nil {
		way, size = s.wayOfBlock(ops, few), s.multi.bytes
	}
	for _, q := range ops {
		way = max(way, q.entry.large.Way(q.entry.Spec, q.args, few))
		if large.BringsLongString(q.entry.Spec, q.args, few) && !s.svc.writer.Evicts() { // only the usual way makes room for it
			way = large.Beside
		}
	}
	if size/large.BytesOfRequest > few && !s.svc.writer.Evicts() {
		way = large.Beside
	}
	return way
}

// wayOfBlock returns the way that a transaction takes at least.
func (s *Session) wayOfBlock(ops []queued, few int) large.Way {
	slow, slowMax := 0, large.SlowReadsMax
	if s.svc.limits.Load().StepsAreSet { // they count for the whole block
		slowMax = 1
	}
	for _, q := range ops {
		if q.isSlowRead() {
			if slow++; slow > slowMax || large.MayExceedLimits(q.entry.Spec, q.args, few) {
				return large.Beside
			}
		}
	}
	if len(ops) > few || slow > 0 && s.mayExceedReplyLimit(ops, slow > large.PartialReadsMax) {
		return large.Beside
	}
	return large.Trial
}

// isSlowRead reports whether the command is a read that does not take constant time.
func (q queued) isSlowRead() bool {
	return q.entry.Read != nil && q.entry.Write == nil && q.entry.Flags&command.Fast == 0
}

// mayExceedReplyLimit reports whether a transaction writes, and its reads list keys that take half
// the limit of a reply. With many set, each slow read counts as listing its keys.
func (s *Session) mayExceedReplyLimit(ops []queued, many bool) bool {
	lists := func(q queued) bool { return q.isSlowRead() && (many || large.ListsAll(q.entry.Spec, q.args)) }
	writes := func(q queued) bool { return q.entry.Write != nil }
	room := s.svc.replyMax() / 2
	if room == 0 || !slices.ContainsFunc(ops, lists) || !slices.ContainsFunc(ops, writes) {
		return false
	}
	open := s.svc.machine.RLock()
	defer s.svc.machine.RUnlock()
	for _, q := range ops {
		if open && lists(q) {
			for _, at := range q.entry.Keys.Positions(nil, q.args) {
				room -= s.svc.machine.Space().KeyMemory(s.db, q.args[at])
			}
		}
	}
	return room < 0
}

func (l *loop) beginTrial() {
	few := l.svc.limits.Load().Few
	l.stage.body = sm.AppendTrial(l.stage.body, few, large.Steps(few))
}

// largeJob is a session's pending write while package large works on it.
type largeJob struct {
	s       *Session
	op      sm.LocalOp
	dropped int // arguments that op does not have
	start   int64
	ended   chan bool // of each proposal: whether the client has its reply
}

// stageBeside begins a write that is large for certain. Its op is as for a staged one.
func (s *Session) stageBeside(job sm.Job) {
	job.Op.Kind, job.Op.Owner, job.Op.Proto = sm.OpRequest, s.owner(), s.proto
	s.pendingWrites++
	s.startJob(job)
}

func (s *Session) startJob(job sm.Job) {
	op := job.Op
	dropped := max(len(op.Args)-argsShownMax, 0)
	op.Args = argv.Clone(op.Args[:len(op.Args)-dropped])
	j := &largeJob{s: s, op: op, dropped: dropped, start: s.svc.mono(), ended: make(chan bool, 1)}
	s.parked, s.large.alone, s.large.job = true, true, j
	job.Op, job.Few = op, s.svc.limits.Load().Few
	s.loop.post(func() { s.svc.large.Start(job, j) }) // when the loop is done with the arguments
}

// Propose implements large.Client.
func (j *largeJob) Propose(request []byte, with *sm.Large, trial bool) bool {
	s, l := j.s, j.s.loop
	for s.svc.pause.active() && s.svc.life.Err() == nil {
		time.Sleep(pausePoll)
	}
	l.post(func() {
		if l.ending {
			return
		}
		l.credit(s)
		l.stage.body = append(l.stage.body, request...)
		op := l.stageOp(sm.OpRequest, nil, 0)
		*op = j.op
		op.Large, op.Trial, op.Chained = with, trial, false
	})
	select {
	case answered := <-j.ended:
		return answered
	case <-s.svc.life.Done():
		return true
	}
}

// Refuse implements large.Client.
func (j *largeJob) Refuse(reply []byte) {
	j.s.loop.post(func() {
		op := j.op
		if b, ok := op.Owner.(*waiter); ok {
			b.job = nil
			b.tried(&op, reply, resp.None)
			return
		}
		j.answer(&op, reply, &delivery{err: resp.None}, op.Owner != any(j.s))
	})
}

// deliverLarge takes the outcome of a trial that was undone, of an op that was skipped, or of a job's proposal.
func (s *Session) deliverLarge(op *sm.LocalOp, reply []byte, d *delivery, mute bool) {
	j, with := s.large.job, op.Large
	op.Large = nil
	switch undone := d.err.IsNone() && with.Undone; {
	case undone && with.Skipped:
		s.keepSkipped(op, with.Request)
	case j == nil && undone:
		s.startJob(sm.Job{Request: with.Request, Op: *op})
	case j == nil:
		s.loop.deliverTo(s, op, reply, d, mute)
	case undone:
		j.ended <- false
	default:
		j.ended <- true
		j.answer(op, reply, d, mute)
	}
}

func (j *largeJob) answer(op *sm.LocalOp, reply []byte, d *delivery, mute bool) {
	s := j.s
	defer s.stageSkipped()
	if op.Spec == nil {
		s.large.job = nil
		s.loop.deliverTo(s, op, reply, d, mute)
		return
	}
	s.svc.account(s, s.svc.bySpec[op.Spec], j.op.Args, s.svc.mono()-j.start, op.Long == nil && (len(reply) == 0 || reply[0] == '-'))
	s.large.job, op.Spec = nil, nil // so that it is not counted again
	s.loop.passLongReply(s, op, reply, d, mute)
}

// triedLarge is deliverLarge for a try of a command that may wait. It reports whether the try goes on.
func (b *waiter) triedLarge(op *sm.LocalOp, fault resp.Value) bool {
	j, with := b.job, op.Large
	op.Large = nil
	undone := fault.IsNone() && with.Undone
	switch {
	case j != nil:
		if j.ended <- !undone; !undone {
			b.job = nil
		}
	case undone && !b.done:
		b.job = &largeJob{s: b.s, op: *op, ended: make(chan bool, 1)}
		b.s.svc.large.Start(sm.Job{Request: with.Request, Op: *op, Few: b.s.svc.limits.Load().Few}, b.job)
	}
	return undone
}
