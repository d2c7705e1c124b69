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

// This file leads a session's large writes to package large. A write that may be undone and repeated must be the session's only command in
// flight, or later ones would overtake it. That costs nothing if the client waits for the reply anyway. A pipeline is interrupted only for a write
// that is likely to be large.

const (
	// doubtTime is for how long a session's pipelines are not interrupted again after that was done for a write that proved small.
	doubtTime = time.Second
	// sizeWaitGap is the least time between two waits of a loop to learn the size of a key. Busy pipelines would be slower otherwise.
	sizeWaitGap = 5 * time.Millisecond
	// keysWarned is the number of keys above which a write takes some 20 ms in apply.
	keysWarned = 20_000
	// pausePoll is how often a job that is ready looks whether CLIENT PAUSE has ended.
	pausePoll = 10 * time.Millisecond
	// argsShownMax is how many arguments of a large command are kept for the slow log.
	argsShownMax = 32
)

// largeState is a session's part in large writes.
type largeState struct {
	way    large.Way // of the command that is being dispatched
	last   bool      // the client has sent nothing behind that command
	alone  bool      // the session stays parked until no write is pending
	held   bool      // it stays parked until another session's job ends
	passes bool      // it has waited for one job, and does not wait for the next
	doubts int64     // monotonic nanoseconds: see doubtTime
	job    *largeJob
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
	if way == 0 || e.Flags&command.Blocking != 0 && e.Waits(args) { // see waiter.trial
		return false
	}
	pipelined := way == large.Trial && (s.pendingWrites > 0 || !st.last)
	if pipelined && !s.likelyLarge(ops, few) || !s.mayDraft() {
		return false
	}
	if st.alone = s.pendingWrites > 0; st.alone {
		return true
	}
	if pipelined {
		st.doubts = s.svc.mono() + int64(doubtTime)
		for _, q := range ops {
			if q.entry.large == large.Script {
				s.svc.large.Scripts.Trust(q.args[1])
			}
		}
	}
	st.way = way
	return false
}

// mayDraft reports whether the group would take the drafts of the session's writes.
func (s *Session) mayDraft() bool {
	return s.refusal().IsNone() && s.svc.machine.Semantics() >= uint64(keyspace.SemanticsOfDrafts)
}

// delayed reports whether a command writes and names a key that a job holds. Then the session is resumed when that job ends.
func (s *Session) delayed(q queued) bool {
	wake := func() {
		s.loop.post(func() {
			s.large.held, s.large.passes = false, true
			s.loop.touch(s)
		})
	}
	return q.entry.Write != nil && slices.ContainsFunc(q.entry.Keys.Positions(nil, q.args), func(at int) bool { return s.svc.holds.Delays(s.db, q.args[at], wake) })
}

// wayOf returns the way of a command or a transaction, as far as the arguments tell it.
func (s *Session) wayOf(ops []queued, few int) (way large.Way) {
	for _, q := range ops {
		way = max(way, q.entry.large.Way(q.entry.Spec, q.args, few))
		if large.BringsLongString(q.entry.Spec, q.args, few) && !s.svc.writer.Evicts() { // only the usual way makes room for it
			way = large.Beside
		}
	}
	if len(ops) > few {
		way = large.Beside
	}
	return way
}

// likelyLarge reports whether a script is new or was large before, or whether the keys of another command are.
func (s *Session) likelyLarge(ops []queued, few int) bool {
	for _, q := range ops {
		switch kind := q.entry.large; {
		case kind == large.Script && s.svc.large.Scripts.Trusted(q.args[1]), kind.Way(q.entry.Spec, q.args, few) == 0:
		case s.svc.mono() < s.large.doubts:
			return false
		case kind == large.Script || kind.Elements(s.svc.machine, s.db, q.entry.Spec, q.args, s.loop.mayWaitForSize) > few:
			return true
		}
	}
	return false
}

// mayWaitForSize lets the loop wait for the store's lock once in sizeWaitGap.
func (l *loop) mayWaitForSize() bool {
	now := l.svc.mono()
	if now < l.sizeWaitAt {
		return false
	}
	l.sizeWaitAt = now + int64(sizeWaitGap)
	return true
}

// warnOfKeys tells the operator about a write that names so many keys that all clients will notice it.
func (s *Session) warnOfKeys(e *entry, args [][]byte) {
	l, now := s.loop, s.svc.mono()
	if len(args) <= keysWarned || now < l.keysWarnAt {
		return
	}
	if keys := len(e.Keys.Positions(nil, args)); keys > keysWarned {
		l.keysWarnAt = now + int64(time.Minute)
		s.svc.log.Warn("A write names very many keys, and all clients wait for it. Send fewer in each command", "command", e.name, "keys", keys, "client", s.info.id)
	}
}

// beginRequest stages what goes in front of a command or a transaction.
func (s *Session) beginRequest() {
	if s.loop.credit(s); s.large.way == large.Trial {
		s.loop.beginTrial()
		s.parked, s.large.alone = true, true
	}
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
	s.parked, s.large.alone, s.large.job, s.large.doubts = true, true, j, 0
	job.Op, job.Few = op, s.svc.limits.Load().Few
	s.loop.post(func() { s.svc.large.Start(job, j) }) // when the loop is done with the arguments
}

// Propose implements large.Client.
func (j *largeJob) Propose(request []byte, with *sm.Large) bool {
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
		op.Large = with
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

// deliverLarge takes the outcome of a trial that was undone, or of a job's proposal.
func (s *Session) deliverLarge(op *sm.LocalOp, reply []byte, d *delivery, mute bool) {
	j, with := s.large.job, op.Large
	op.Large = nil
	switch undone := d.err.IsNone() && with.Undone; {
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
