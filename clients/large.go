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

// This file passes a session's large writes to package large. A write that may be rolled back and
// repeated is either the session's last command in flight, or starts a chain (chain.go).

const (
	// pausePollInterval is how often a job that is ready checks whether CLIENT PAUSE has ended.
	pausePollInterval = 10 * time.Millisecond
	// argsShownMax is how many arguments of a large command are kept for the slow log.
	argsShownMax = 32
)

// largeState is a session's state for large writes.
type largeState struct {
	mode          large.Route // how the command that is being dispatched will run
	awaitsWrites  bool        // the session stays parked until no write is pending
	awaitsKeyLock bool        // the session stays parked until another session's job finishes
	skipsKeyLocks bool        // the session has waited for one job, and does not wait for the next
	job           *largeJob
	chain         chain
}

// staysParked reports whether a parked session has to remain parked.
func (st *largeState) staysParked(pendingWrites int) bool {
	st.awaitsWrites = st.awaitsWrites && pendingWrites > 0
	return st.awaitsWrites || st.awaitsKeyLock
}

// droppedArgs returns how many arguments of a command its job has dropped, or 0 if the command is
// not a job.
func (st *largeState) droppedArgs(e *entry) int {
	if st.job == nil || st.job.op.Spec != e.Spec {
		return 0
	}
	return st.job.droppedArgs
}

// waitsForLarge chooses how a command runs, and reports whether it has to wait first.
func (s *Session) waitsForLarge(e *entry, args [][]byte) bool {
	st, changesMax := &s.large, s.svc.limits.Load().LargeChanges
	skipsKeyLocks := st.skipsKeyLocks
	st.mode, st.skipsKeyLocks = 0, false
	if st.chain.open && (e.Flags&command.Blocking != 0 && s.multi == nil || s.chainIsFull()) {
		return true
	}
	var ops []queuedCommand
	switch {
	case s.multi == nil && e.Write != nil &&
		(e.work().MayBeLargeWithFewArgs() || max(len(args), s.loop.requestBytes/large.StringBytesPerChange) > changesMax ||
			s.svc.keyLocks.Any()):
		ops = []queuedCommand{{e, args}}
	case s.multi != nil && e.name == "exec":
		ops = s.multi.ops
	default:
		return false
	}
	if !s.authenticated {
		return false
	}
	if st.awaitsKeyLock = !skipsKeyLocks && s.svc.keyLocks.Any() && slices.ContainsFunc(ops, s.waitsForKeyLock); st.awaitsKeyLock {
		return true
	}
	mode := s.modeOf(ops, changesMax)
	// see waiter.mayBeLarge
	if mode == 0 || e.Flags&command.Blocking != 0 && e.Blocks(args) || !s.svc.hasSemantics(keyspace.SemanticsOfStagedKeys) {
		return false
	}
	// not all members support chains
	if mode == large.BoundedAttempt && st.chain.hasMoreInput && !s.svc.hasSemantics(keyspace.SemanticsOfRelease4) {
		return false
	}
	if st.awaitsWrites = mode == large.Background && s.pendingWrites > 0; st.awaitsWrites {
		return true
	}
	st.mode = mode
	return false
}

// IsDatabaseLocked reports whether writers of a database have to wait for a background request.
func (svc *Service) IsDatabaseLocked(db uint32) bool { return svc.keyLocks.IsDatabaseLocked(db) }

func (svc *Service) hasSemantics(version keyspace.Semantics) bool {
	return svc.machine.Semantics() >= uint64(version)
}

// waitsForKeyLock reports whether a command writes to a key or a database that a job has locked. If
// so, the session is resumed when that job finishes.
func (s *Session) waitsForKeyLock(q queuedCommand) bool {
	e, locks := q.entry, &s.svc.keyLocks
	if e.Write == nil || e.name == "lease|keepalive" { // the lease would expire meanwhile
		return false
	}
	wake := func() {
		s.loop.post(func() {
			s.large.awaitsKeyLock, s.large.skipsKeyLocks = false, true
			s.loop.markDirty(s)
		})
	}
	return (e.Writes() || e.RunsScript()) && locks.DelayIfDatabaseLocked(s.db, wake) ||
		slices.ContainsFunc(e.Keys.Positions(nil, q.args), func(at int) bool { return locks.DelayIfLocked(s.db, q.args[at], wake) })
}

// modeOf returns how a command or a transaction should run, as far as its arguments show.
func (s *Session) modeOf(ops []queuedCommand, changesMax int) (mode large.Route) {
	if changesMax == large.NoLimit {
		return 0
	}
	size := s.loop.requestBytes
	if s.multi != nil {
		mode, size = s.transactionMode(ops, changesMax), s.multi.bytes
	}
	for _, q := range ops {
		mode = max(mode, large.RouteOf(q.entry.work(), q.args, changesMax))
		if large.SetsLongString(q.entry.Spec, q.args, changesMax) && !s.svc.writer.Evicts() { // only the normal path evicts keys for it
			mode = large.Background
		}
	}
	if size/large.RequestBytesPerChange > changesMax && !s.svc.writer.Evicts() {
		mode = large.Background
	}
	return mode
}

// transactionMode returns the minimum mode for a transaction.
func (s *Session) transactionMode(ops []queuedCommand, changesMax int) large.Route {
	slow, slowMax := 0, large.SlowReadsMax
	if s.svc.limits.Load().HasStepLimit { // steps are counted for the whole transaction
		slowMax = 1
	}
	for _, q := range ops {
		if q.isSlowRead() {
			if slow++; slow > slowMax || large.MayExceedLimits(q.entry.Spec, q.args, changesMax) {
				return large.Background
			}
		}
	}
	if len(ops) > changesMax || slow > 0 && s.mayExceedReplyLimit(ops, slow > large.PartialReadsMax) {
		return large.Background
	}
	return large.BoundedAttempt
}

// isSlowRead reports whether the command is a read that does not take constant time.
func (q queuedCommand) isSlowRead() bool {
	return q.entry.Read != nil && q.entry.Write == nil && q.entry.Flags&command.Fast == 0
}

// mayExceedReplyLimit reports whether a transaction writes, and its reads list keys that take half
// the limit of a reply. With many set, each slow read counts as listing its keys.
func (s *Session) mayExceedReplyLimit(ops []queuedCommand, many bool) bool {
	lists := func(q queuedCommand) bool {
		return q.isSlowRead() && (many || large.ReturnsAllElements(q.entry.Spec, q.args))
	}
	writes := func(q queuedCommand) bool { return q.entry.Write != nil }
	remaining := s.svc.replyMax() / 2
	if remaining == 0 || !slices.ContainsFunc(ops, lists) || !slices.ContainsFunc(ops, writes) {
		return false
	}
	open := s.svc.machine.RLock()
	defer s.svc.machine.RUnlock()
	for _, q := range ops {
		if open && lists(q) {
			for _, at := range q.entry.Keys.Positions(nil, q.args) {
				remaining -= s.svc.machine.Space().KeySize(s.db, q.args[at])
			}
		}
	}
	return remaining < 0
}

func (l *loop) beginAttempt() {
	changesMax := l.svc.limits.Load().LargeChanges
	l.stage.body = sm.AppendAttempt(l.stage.body, changesMax, large.AttemptSteps(changesMax))
}

// largeJob is a session's pending write while package large works on it.
type largeJob struct {
	s           *Session
	op          sm.LocalOp
	droppedArgs int // arguments that op does not have
	start       int64
	answered    chan bool // receives, for each proposal, whether the client has its reply
}

// stageBackground starts a write that is certainly large. Its op is filled in as for a staged
// write.
func (s *Session) stageBackground(job sm.Job) {
	job.Op.Kind, job.Op.Owner, job.Op.Proto = sm.OpRequest, s.owner(), s.proto
	s.pendingWrites++
	s.startJob(job)
}

func (s *Session) startJob(job sm.Job) {
	op := job.Op
	dropped := max(len(op.Args)-argsShownMax, 0)
	op.Args = argv.Clone(op.Args[:len(op.Args)-dropped])
	j := &largeJob{s: s, op: op, droppedArgs: dropped, start: s.svc.mono(), answered: make(chan bool, 1)}
	s.parked, s.large.awaitsWrites, s.large.job = true, true, j
	job.Op, job.SmallChangesMax = op, s.svc.limits.Load().LargeChanges
	s.loop.post(func() { s.svc.large.Start(job, j) }) // when the loop is done with the arguments
}

// Propose implements large.Client.
func (j *largeJob) Propose(request []byte, with *sm.Large, isAttempt bool) bool {
	s, l := j.s, j.s.loop
	for s.svc.pause.active() && s.svc.ctx.Err() == nil {
		time.Sleep(pausePollInterval)
	}
	l.post(func() {
		if l.shuttingDown {
			return
		}
		l.attribute(s)
		l.stage.body = append(l.stage.body, request...)
		op := l.stageOp(sm.OpRequest, nil, 0)
		*op = j.op
		op.Large, op.IsAttempt, op.Chained = with, isAttempt, false
	})
	select {
	case answered := <-j.answered:
		return answered
	case <-s.svc.ctx.Done():
		return true
	}
}

// Refuse implements large.Client.
func (j *largeJob) Refuse(reply []byte) {
	j.s.loop.post(func() {
		op := j.op
		if b, ok := op.Owner.(*waiter); ok {
			b.job = nil
			b.handleResult(&op, reply, resp.None)
			return
		}
		j.answer(&op, reply, &delivery{err: resp.None}, op.Owner != any(j.s))
	})
}

// deliverLarge handles the outcome of an attempt that was rolled back, of an op that was skipped,
// or of a job's proposal.
func (s *Session) deliverLarge(op *sm.LocalOp, reply []byte, d *delivery, mute bool) {
	j, with := s.large.job, op.Large
	op.Large = nil
	switch undone := d.err.IsNone() && with.RolledBack; {
	case undone && with.Skipped:
		s.saveSkipped(op, with.Request)
	case j == nil && undone:
		s.startJob(sm.Job{Request: with.Request, Op: *op})
	case j == nil:
		s.loop.deliverTo(s, op, reply, d, mute)
	case undone:
		j.answered <- false
	default:
		j.answered <- true
		j.answer(op, reply, d, mute)
	}
}

func (j *largeJob) answer(op *sm.LocalOp, reply []byte, d *delivery, mute bool) {
	s := j.s
	defer s.stageSkipped()
	if op.Spec == nil {
		s.large.job, op.Nanos = nil, s.svc.mono()-j.start
		s.loop.deliverTo(s, op, reply, d, mute)
		return
	}
	s.svc.recordCommand(s, s.svc.bySpec[op.Spec], j.op.Args, s.svc.mono()-j.start, op.LongReply == nil &&
		(len(reply) == 0 || reply[0] == '-'))
	s.large.job, op.Spec = nil, nil // so that it is not counted again
	s.loop.passLongReply(s, op, reply, d, mute)
}

// handleLargeResult is deliverLarge for a blocking command. It reports whether the command is still
// running.
func (b *waiter) handleLargeResult(op *sm.LocalOp, errReply resp.Value) bool {
	j, with := b.job, op.Large
	op.Large = nil
	undone := errReply.IsNone() && with.RolledBack
	switch {
	case j != nil:
		if j.answered <- !undone; !undone {
			b.job = nil
		}
	case undone && !b.done:
		b.job = &largeJob{s: b.s, op: *op, answered: make(chan bool, 1)}
		b.s.svc.large.Start(sm.Job{Request: with.Request, Op: *op, SmallChangesMax: b.s.svc.limits.Load().LargeChanges}, b.job)
	}
	return undone
}
