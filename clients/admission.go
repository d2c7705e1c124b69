package clients

import (
	"bytes"
	"sync/atomic"

	"github.com/redoubt-db/redoubt/clients/internal/waits"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/internal/budget"
	"github.com/redoubt-db/redoubt/sm"
)

// A node has a bounded amount of its clients' writes in flight. A session whose write does not fit
// parks before it, stops reading, and waits in the node's queue. So what the node cannot do yet
// stays in the sockets, and at last in the clients.
//
// The session that is next gets a quantum: its pipeline runs until it ends or has used the quantum,
// and no other session is admitted before that. Admitting one command of each session in turn would
// complete all pipelines equally late.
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

	// arrivingBytes is the size of the incomplete requests that were admitted since the last batch
	// ended.
	arrivingBytes   atomic.Int64
	waitingBytes    atomic.Int64 // the sum of longWaitState.waitingBytes
	appliedAtNanos  atomic.Int64 // monotonic nanoseconds; when a batch of this node was last applied
	longWaitAtNanos atomic.Int64 // when a session had last waited for longWait; 0 if none has
}

// admissionState is a session's part of it.
type admissionState struct {
	waiter    budget.Waiter[*Session]
	isWaiting bool // it is in the queue
	isBlocked bool // its last write has found no capacity
	isBulk    bool // its pipeline has used up a quantum
	// quantumLeft is positive from its admission until its pipeline has ended or used it up.
	quantumLeft int64
	longWaitState
}

// mustWait reports whether a command has to wait until the node has fewer writes in flight. If it
// need not, s.outOfMemory says whether it must be refused for lack of memory.
func (a *writeAdmission) mustWait(s *Session, e *commandEntry, args [][]byte) bool {
	st := &s.admission
	s.outOfMemory, s.neverFits = false, false
	isWrite, work := stagesWrite(s, e), budget.Work{RequestBytes: s.loop.currentRequestBytes, Ops: 1}
	if !isWrite && s.transaction.queued == nil || !s.login.isAuthenticated() || st.hasExpired(s) {
		return false
	}
	if isWrite && !a.hasCapacityFor(s) || waitsForMemory(s, e, args) {
		a.enqueue(s)
		return true
	}
	if isWrite && st.quantumLeft > 0 {
		if a.dropIfAbandoned(s) { // the end of a long request may have been followed by that of the connection
			return true
		}
		if s.transaction.queued != nil {
			work.RequestBytes += s.transaction.queued.queuedBytes
		}
		st.quantumLeft -= work.Bytes()
		st.isBulk, st.hasStayed = st.isBulk || st.quantumLeft <= 0, false
	}
	return false
}

func stagesWrite(s *Session, e *commandEntry) bool {
	if s.transaction.queued == nil {
		return e.Write != nil
	}
	return e.name == "exec" && s.transaction.hasQueued(func(q queuedCommand) bool { return q.cmd.Write != nil })
}

func (a *writeAdmission) hasCapacityFor(s *Session) bool {
	return (s.admission.quantumLeft > 0 || a.waiting.Len() == 0) && !a.isFull(s.loop, 0)
}

func (a *writeAdmission) isFull(l *loop, arrivingBytes int) bool {
	staged := budget.Work{RequestBytes: len(l.stagedWrites.encodedRequests) + arrivingBytes, Ops: len(l.stagedWrites.ops)}
	return a.inFlight.IsFull(staged, a.svc.writer.ApplyTime())
}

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
	case s.transaction.queued != nil && e.name == "exec":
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
	var name []byte
	for range 3 { // "*3", "$3", "SET"
		name, request, _ = bytes.Cut(request, []byte("\r\n"))
	}
	if e := s.loop.commandOf(name); e != nil && e.Write != nil {
		a.enqueue(s)
		s.waits.Begin(waits.Admission)
	}
}

func (a *writeAdmission) enqueue(s *Session) {
	st := &s.admission
	if st.isBlocked = true; st.isWaiting {
		return
	}
	priority := budget.Normal
	if st.quantumLeft > 0 {
		priority = budget.Urgent
	} else if st.isBulk {
		priority = budget.InOrder
	}
	st.waiter.Client, st.isWaiting = s, true
	a.waiting.Add(&st.waiter, priority, a.svc.mono())
	a.beginWait(s)
	s.loop.postAdmission() // the last write in flight may have ended meanwhile
}

func (a *writeAdmission) dequeue(s *Session) {
	if st := &s.admission; st.isWaiting {
		st.isWaiting = false
		a.waiting.Remove(&st.waiter)
		st.timer.Stop()
		a.waitingBytes.Add(-st.waitingBytes)
		st.waitingBytes = 0
		a.wake() // the others may have waited only for this one
	}
}

// release is called on any goroutine when the outcome of a batch is known.
func (a *writeAdmission) release(batch *sm.LocalBatch, wasApplied bool) {
	a.inFlight.Release(budget.Work{RequestBytes: batch.ClientBytes, Ops: batch.ClientOps})
	if a.arrivingBytes.Store(0); wasApplied {
		a.appliedAtNanos.Store(batch.Times.DecidedNanos)
	}
}

// wake is called on any goroutine when there may be capacity again.
func (a *writeAdmission) wake() {
	if a.waiting.Len() == 0 {
		return
	}
	if s := a.waiting.Next(a.svc.mono()); s != nil {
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

// admitWaiting serves waiting sessions while there is capacity. It hands over to another loop when
// the next session belongs to that, so the order is the same as with one loop.
func (a *writeAdmission) admitWaiting(l *loop) {
	for a.waiting.Len() > 0 && !a.isFull(l, int(a.arrivingBytes.Load())) {
		s := a.waiting.Next(a.svc.mono())
		if s == nil {
			return
		}
		if s.loop != l {
			s.loop.postAdmission()
			return
		}
		if !a.admit(s) {
			return // it waits for writes in flight, whose end calls wake
		}
		if !s.mustWait() && s.input.unparsedBytes() > 0 {
			a.arrivingBytes.Add(int64(s.input.reader.Want()))
		}
	}
}

// admit runs the pipeline of the next session. It returns false if that has to wait once more, and
// stays the next.
func (a *writeAdmission) admit(s *Session) bool {
	st := &s.admission
	now := a.svc.mono()
	if a.recordWait(s, now); a.waiting.IsOverloaded(now) {
		a.checkStay(s)
	}
	if a.mayBeAbandoned(s) && !hasClosed(s) {
		readAhead(s)
	}
	if s.closed || a.dropIfAbandoned(s) {
		return true
	}
	if st.isBlocked = false; st.quantumLeft <= 0 {
		st.quantumLeft = quantumBytes
	}
	before := st.quantumLeft
	s.waits.Remove(waits.Admission)
	s.resume()
	for reads := 0; reads < quantumReadsMax && st.quantumLeft > 0 && !s.mustWait() && s.conn.ReadNow(); {
		reads++
	}
	if a.waiting.Charge(before - st.quantumLeft); st.isBlocked && st.quantumLeft > 0 && !s.closed {
		return false
	}
	if len(a.svc.loops) > 1 && s.loop.stagedWrites.needsSubmit { // or the next session's loop might submit first
		s.loop.submitStage()
	}
	if a.dequeue(s); st.isBlocked && !s.closed {
		a.enqueue(s)
	}
	s.loop.markDirty(s)
	return true
}

// endPipeline is called when a session with neither input nor pending replies gets new input.
func (st *admissionState) endPipeline() {
	if !st.isWaiting {
		st.quantumLeft, st.isBulk, st.hasStayed = 0, false, false
	}
}
