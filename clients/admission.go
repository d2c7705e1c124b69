package clients

import (
	"bytes"
	"hash/maphash"
	"slices"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/clients/internal/waits"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/internal/budget"
	"github.com/redoubt-db/redoubt/sm"
)

// A node has a bounded amount of its clients' writes in flight. A session whose write does not fit
// parks before it, stops reading, and waits in the node's queue. So what the node cannot do yet
// stays in the sockets, and at last in the clients.
//
// The session that is next gets a quantum: its pipeline runs until it ends or has used the quantum,
// and it keeps its position in the queue if it has to wait meanwhile. Admitting one command of each
// session in turn would complete all pipelines equally late.
//
// admission_wait.go has what happens to a session that waits for long.

const (
	// quantumBytes is more than a pipeline that a user waits for, and little for a bulk load.
	quantumBytes = 512 << 10
	// quantumReadsMax is enough to read a quantum. Other input, such as one huge request, then has
	// to share the loop.
	quantumReadsMax = 16
	// waitingInputMax is how much input a session has read when it begins to wait, unless that came
	// with one read. A shorter request needs no system call to stop reading.
	waitingInputMax = 4 << 10
)

// writeAdmission decides which sessions may stage writes. All loops share it.
type writeAdmission struct {
	svc      *Service
	inFlight budget.Writes
	waiting  budget.Queue[*Session]
	buffers  budget.Buffers // for readAhead
	keySeed  maphash.Seed

	// arrivingBytes is the size of the incomplete requests that were admitted since the last batch
	// ended.
	arrivingBytes   atomic.Int64
	waitingBytes    atomic.Int64 // the sum of longWaitState.waitingBytes
	setAsideBytes   atomic.Int64 // the sum of longWaitState.setAsideBytes
	failureCount    atomic.Int64 // of this node's batches
	appliedAtNanos  atomic.Int64 // monotonic nanoseconds; when a batch of this node was last applied
	longWaitAtNanos atomic.Int64 // when a session had last waited for longWait; 0 if none has
	// loginWaits runs while the first session of the queue waits for the confirmation of its login.
	// That time is no overload.
	loginWaits budget.Stopwatch
}

// admissionState is a session's part of it.
type admissionState struct {
	waiter    budget.Waiter[*Session]
	isWaiting bool // it is in the queue
	// mustQueue means that the current command waits, unless it turns out to need no log entry.
	mustQueue  bool
	hasBegun   bool // its pipeline has staged a write
	holdsQueue bool // it was admitted, but its login is unconfirmed
	// quantumLeft is positive from its admission until its pipeline has ended or used it up.
	quantumLeft int64
	overwritten overwrittenKeys
	longWaitState
	databases databaseLimitState
}

// mustWait reports whether a command has to wait until the node has fewer writes in flight. If it
// need not, s.outOfMemory says whether it must be refused for lack of memory.
func (a *writeAdmission) mustWait(s *Session, e *commandEntry, args [][]byte) bool {
	st := &s.admission
	s.outOfMemory, s.neverFits, st.mustQueue = false, false, false
	isWrite := stagesWrite(s, e)
	if !isWrite && s.transaction.queued == nil || !s.login.isAuthenticated() || st.hasExpired(s) {
		return false
	}
	switch {
	case s.transaction.queued == nil && e.Flags&command.Blocking != 0 && e.Blocks(args):
		// It usually finds nothing, and a session has only one. Its retries pass the queue too.
		waitsForMemory(s, e, args)
		return false
	case isWrite && queuesForLogin(s, e, args):
		if st.isWaiting && st.quantumLeft > 0 && !st.holdsQueue && !a.isFull(s.loop, 0) {
			st.holdsQueue = true
			a.loginWaits.Start(a.svc.mono())
		}
		a.enqueue(s)
		return true
	case isWrite && !a.hasCapacityFor(s), waitsForMemory(s, e, args):
		if st.mustQueue = isWrite && (e.ScriptSource != 0 || e.FullName == "exec"); !st.mustQueue {
			a.enqueue(s)
			return true
		}
	}
	return false
}

// admitCommand is called for a command that is about to take its usual path. It returns false if
// that has to wait after all.
func (a *writeAdmission) admitCommand(s *Session, e *commandEntry, args [][]byte) bool {
	st := &s.admission
	if !stagesWrite(s, e) {
		return true
	}
	if st.mustQueue || st.quantumLeft > 0 && a.followsSetAside(s, e, args) {
		a.enqueue(s)
		return false
	}
	if st.hasBegun = true; st.quantumLeft > 0 {
		work := budget.Work{RequestBytes: s.loop.currentRequestBytes, Ops: 1}
		if s.transaction.queued != nil {
			work.RequestBytes += s.transaction.queued.queuedBytes
		}
		st.quantumLeft -= work.Bytes()
	}
	return true
}

func stagesWrite(s *Session, e *commandEntry) bool {
	if s.transaction.queued == nil {
		return e.Write != nil
	}
	return e.FullName == "exec" && s.transaction.hasQueued(func(q queuedCommand) bool { return q.cmd.Write != nil })
}

func (a *writeAdmission) hasCapacityFor(s *Session) bool {
	return (s.admission.quantumLeft > 0 || a.waiting.Len() == 0) && !a.isFull(s.loop, 0)
}

func (a *writeAdmission) isFull(l *loop, arrivingBytes int) bool {
	staged := budget.Work{RequestBytes: len(l.stagedWrites.encodedRequests) + arrivingBytes, Ops: len(l.stagedWrites.ops)}
	return a.inFlight.IsFull(staged, a.svc.writer.ApplyTime())
}

// hasBacklog reports whether the writes that have waited for some time would not fit in flight
// together. They would then wait also if every login were confirmed.
func (a *writeAdmission) hasBacklog() bool { return a.waitingBytes.Load() >= a.inFlight.Limit() }

// waitsForMemory reports whether a command's data may not fit under maxmemory until the writes in
// flight are applied.
func waitsForMemory(s *Session, e *commandEntry, args [][]byte) bool {
	w := s.svc.writer
	if !w.Evicts() {
		return false
	}
	if w.NeverFits(e.Spec, args) {
		s.outOfMemory, s.neverFits = true, true
		return false
	}
	grows := commit.Growth(e.Spec, args)
	switch {
	case s.transaction.queued != nil && e.FullName == "exec":
		grows = s.transaction.queued.dataGrowthBytes
	case s.transaction.queued != nil:
		grows = min(grows, 1) // the command is only queued: EXEC counts its bytes
	}
	if grows == 0 {
		return false
	}
	decision := w.CheckAdmission(grows)
	s.outOfMemory = decision == commit.Refused
	return decision == commit.MustWait
}

// waitBeforeReading is called for an incomplete request. If that is a long write that would have to
// wait, the rest of it waits in the socket.
func (a *writeAdmission) waitBeforeReading(s *Session, request []byte) {
	if s.admission.quantumLeft > 0 || a.hasCapacityFor(s) || !s.login.isAuthenticated() || s.admission.hasExpired(s) {
		return
	}
	if t := s.svc.machine.Slots(); t != nil && s.shouldForward() && !(t.IsWhole(s.db) && runsWholeHere(s, t)) { // it waits at its shard
		return
	}
	var name []byte
	size := len(request)
	for range 3 { // "*3", "$3", "SET"
		name, request, _ = bytes.Cut(request, []byte("\r\n"))
	}
	if e := s.loop.commandOf(name); e != nil && e.Write != nil && (!e.RunsScript() || size > readAheadMax) { // a script may only read
		a.enqueue(s)
	}
}

// enqueue makes the session wait, at the end of the queue unless it has some of its quantum left.
func (a *writeAdmission) enqueue(s *Session) {
	st := &s.admission
	if s.waits.Begin(waits.Admission); st.isWaiting {
		return
	}
	now := a.svc.mono()
	if st.quantumLeft <= 0 {
		st.sinceNanos, st.earlierLoginWaits = now, a.loginWaits.Elapsed(now)
	}
	st.waiter.Client, st.isWaiting, st.hasWaited = s, true, true
	a.waiting.Add(&st.waiter, st.sinceNanos, now)
	a.beginWait(s)
	s.loop.postAdmission() // the last write in flight may have ended meanwhile
}

func (a *writeAdmission) dequeue(s *Session) {
	if st := &s.admission; st.isWaiting {
		if st.holdsQueue {
			a.loginWaits.Stop(a.svc.mono())
		}
		st.isWaiting, st.holdsQueue = false, false
		a.waiting.Remove(&st.waiter)
		st.timer.Stop()
		a.waitingBytes.Add(-st.waitingBytes)
		st.waitingBytes, st.pipeline = 0, nil
		a.endSetAside(s)
		a.wake() // the others may have waited only for this one
	}
}

// release is called on any goroutine when the outcome of a batch is known.
func (a *writeAdmission) release(batch *sm.LocalBatch, wasApplied bool) {
	work, now := budget.Work{RequestBytes: batch.ClientBytes, Ops: batch.ClientOps}, batch.Times.DecidedNanos
	a.inFlight.Release(work)
	if a.arrivingBytes.Store(0); !wasApplied {
		a.failureCount.Add(1)
		return
	}
	a.appliedAtNanos.Store(now)
	if i := slices.IndexFunc(batch.Ops, func(op sm.LocalOp) bool { return op.StagedAtNanos != 0 }); i >= 0 {
		a.inFlight.Committed(work, time.Duration(now-batch.Ops[i].StagedAtNanos), a.waiting.Timeout(now), now)
	}
}

// wake is called on any goroutine when there may be capacity again.
func (a *writeAdmission) wake() {
	if a.waiting.Len() == 0 {
		return
	}
	if s, _ := a.waiting.Next(a.svc.mono(), !a.inFlight.IsFull(budget.Work{}, 0)); s != nil {
		s.loop.postAdmission()
	}
}

// postAdmission makes the loop call admitWaiting, once for any number of calls.
func (l *loop) postAdmission() {
	if !l.admissionPosted.Swap(true) {
		l.post(func() {
			l.admissionPosted.Store(false)
			l.svc.admission.admitWaiting(l)
		})
	}
}

// admitWaiting serves waiting sessions while there is capacity. It skips sessions also while there
// is none, so that the next one can begin at once. It hands over to another loop when the next
// session belongs to that, so the order is the same as with one loop.
func (a *writeAdmission) admitWaiting(l *loop) {
	var blocked *Session
	for a.waiting.Len() > 0 {
		hasCapacity := !a.isFull(l, int(a.arrivingBytes.Load()))
		s, isOverdue := a.waiting.Next(a.svc.mono(), hasCapacity)
		switch {
		case s == nil, s == blocked: // it waits for writes in flight, whose end calls wake
			return
		case s.loop != l:
			s.loop.postAdmission()
			return
		case a.skips(s, isOverdue):
			blocked = nil
		case !hasCapacity:
			return
		case !a.admit(s):
			blocked = s
		default:
			if blocked = nil; !s.mustWait() && s.input.unparsedBytes() > 0 {
				a.arrivingBytes.Add(int64(s.input.reader.Want()))
			}
		}
	}
}

// admit runs the pipeline of the next session. It returns false if that has to wait once more, and
// keeps its position.
func (a *writeAdmission) admit(s *Session) bool {
	st := &s.admission
	if st.quantumLeft <= 0 {
		st.quantumLeft = quantumBytes
		a.waiting.Served(a.inFlight.CommitTime(), a.svc.mono())
	}
	s.waits.Remove(waits.Admission)
	s.resume()
	for reads := 0; reads < quantumReadsMax && st.quantumLeft > 0 && !s.mustWait() && s.conn.ReadNow(); {
		reads++
	}
	isBlocked := s.waits.Has(waits.Admission)
	if s.loop.markDirty(s); isBlocked && st.quantumLeft > 0 {
		return false
	}
	a.leaveQueue(s)
	if isBlocked {
		a.enqueue(s)
	}
	return true
}

// leaveQueue is dequeue for a session that has staged writes in its turn.
func (a *writeAdmission) leaveQueue(s *Session) {
	if len(a.svc.loops) > 1 && s.loop.stagedWrites.needsSubmit { // or the next session's loop might submit first
		s.loop.submitStage()
	}
	a.dequeue(s)
}

// onNewInput is called when a session that has parsed all its input gets more, which did not have
// the position of the earlier input. isIdle means that it begins a new pipeline.
func (st *admissionState) onNewInput(isIdle bool) {
	if st.isWaiting {
		return
	}
	if st.quantumLeft = 0; isIdle {
		st.hasBegun, st.hasWaited, st.hasStayed, st.mustRun, st.overwritten.hashes = false, false, false, false, nil
	}
}
