package clients

import (
	"cmp"
	"time"

	"github.com/redoubt-db/redoubt/clients/internal/waits"
	"github.com/redoubt-db/redoubt/internal/budget"
	"github.com/redoubt-db/redoubt/internal/diagnostics"
)

// Clients that time out close their connection, and send the request again. If the node still ran
// what they have left, it would work for nobody, and stay behind long after the overload. But some
// clients send a write and close without waiting, and their writes must run. The time tells them
// apart:
//
//	closed within drop-abandoned-after   it never wanted a reply, and is served in order
//	open then, and closed later          it has abandoned its commands
//
// The node closes such a session without running its waiting commands, and serves the newest
// sessions first: see budget.Queue. Without the directive, that begins only where the batcher would
// begin to fail the writes of all clients: after write-timeout, or beyond waitingBytesMax.

const (
	defaultStay       = 250 * time.Millisecond // replaces drop-abandoned-after if that is 0
	waitingBytesMax   = 256 << 20
	waitCheckInterval = time.Second
	// longWait is the wait that shows an overload. Bursts and bulk loads cause shorter ones.
	longWait = gaveUpWaitMin
	// overloadShownFor is for how long INFO reports the overload after the last long wait.
	overloadShownFor = 2 * waitCheckInterval
	// closeSearchBytes is how much is read to see whether the end of the connection follows. A
	// socket sends at most this much after its close, with Linux's default limits.
	closeSearchBytes = 4 << 20
)

// longWaitState is what is known about a session's current or last wait.
type longWaitState struct {
	timer        *time.Timer // calls checkWait
	sinceNanos   int64       // monotonic nanoseconds
	hasStayed    bool        // the connection was open after stayTime, and no write has run since
	waitingBytes int64       // its input, also in the socket; 0 unless it was measured
	// expiredOffset is the end of the input whose writes have waited in vain for write-timeout. See
	// readConfirmation for offsets.
	expiredOffset int64
}

// hasExpired reports whether the command that is being parsed must fail if it is a write.
func (st *longWaitState) hasExpired(s *Session) bool {
	return s.readConfirmation.parsedOffset < st.expiredOffset
}

func (a *writeAdmission) stayTime() time.Duration {
	return cmp.Or(a.svc.limits.Load().DropAbandonedAfter, defaultStay)
}

func (a *writeAdmission) drops() bool { return a.svc.limits.Load().DropAbandonedAfter > 0 }

func (a *writeAdmission) beginWait(s *Session) {
	st := &s.admission
	if !st.hasStayed {
		st.sinceNanos = a.svc.mono()
	}
	if st.timer == nil {
		st.timer = time.AfterFunc(a.stayTime(), func() { s.loop.post(func() { a.checkWait(s) }) })
	} else {
		st.timer.Reset(a.stayTime())
	}
}

func (a *writeAdmission) checkWait(s *Session) {
	st, now := &s.admission, a.svc.mono()
	waited := time.Duration(now - st.sinceNanos)
	if !st.isWaiting {
		return
	}
	if a.checkStay(s); a.dropIfAbandoned(s) {
		return
	}
	st.timer.Reset(min(waitCheckInterval, a.svc.writer.Timeout()))
	if a.inFlight.Bytes() == 0 { // slow senders must not stop the queue
		a.arrivingBytes.Store(0)
		a.wake()
	}
	if a.recordWait(s, now); !a.drops() && st.waitingBytes == 0 {
		st.waitingBytes = int64(s.input.unparsedBytes() + s.conn.UnreadBytes())
		a.waitingBytes.Add(st.waitingBytes)
	}
	// Without a quorum, the writes in flight fail after write-timeout. So must those that wait.
	if min(waited, time.Duration(now-a.appliedAtNanos.Load())) >= a.svc.writer.Timeout() {
		readAhead(s)
		st.expiredOffset = s.readConfirmation.receivedOffset
		a.dequeue(s)
		s.waits.Remove(waits.Admission)
		s.loop.markDirty(s)
	}
}

func (a *writeAdmission) recordWait(s *Session, now int64) {
	if time.Duration(now-s.admission.sinceNanos) >= longWait {
		a.longWaitAtNanos.Store(now)
	}
}

// checkStay finds out whether a client that has not been admitted yet waits for its reply.
func (a *writeAdmission) checkStay(s *Session) {
	st := &s.admission
	if st.hasStayed || st.isBulk || st.quantumLeft > 0 {
		return
	}
	switch closed, silence := s.conn.PeerHasClosed(); {
	case closed && silence >= a.stayTime() && s.replies.sentBytes == 0: // it has given up before the node accepted it
		st.hasStayed, st.sinceNanos = true, min(st.sinceNanos, a.svc.mono()-int64(silence))
	case closed || s.input.closed:
		a.waiting.Demote(&st.waiter)
	default:
		st.hasStayed = time.Duration(a.svc.mono()-st.sinceNanos) >= a.stayTime()
	}
}

// mayBeAbandoned reports whether the session would be dropped if its client had closed it.
func (a *writeAdmission) mayBeAbandoned(s *Session) bool {
	if !s.admission.hasStayed || s.replyMode == replyOff {
		return false
	}
	now := a.svc.mono()
	waited := time.Duration(now - s.admission.sinceNanos)
	if a.waiting.IsOverloaded(now) { // its retry may have overtaken it
		return true
	}
	if a.drops() {
		return waited >= longWait
	}
	// Writes that wait for evictions have no such limits.
	return (waited >= a.svc.writer.Timeout() || a.waitingBytes.Load() >= waitingBytesMax) && !a.svc.writer.Evicts()
}

// dropIfAbandoned closes the session if its client has given up, and reports whether it did. None
// of the commands that wait are run, so no write passes an earlier one.
func (a *writeAdmission) dropIfAbandoned(s *Session) bool {
	if !a.mayBeAbandoned(s) || !hasClosed(s) {
		return false
	}
	now := a.svc.mono()
	a.longWaitAtNanos.Store(now)
	a.waiting.GaveUp(now)
	a.svc.stats.AbandonedPipelines.Add(1)
	a.svc.stats.Failures.Count(diagnostics.ClientGaveUp)
	s.close()
	return true
}

func hasClosed(s *Session) bool {
	closed, _ := s.conn.PeerHasClosed()
	return closed || s.input.closed
}

// readAhead reads what the socket of a waiting session has, without running it. The end of a
// connection arrives only after all of its data.
func readAhead(s *Session) {
	for s.input.unparsedBytes() < closeSearchBytes && !s.closed && s.conn.ReadNow() {
	}
}

func (a *writeAdmission) stats() budget.Stats {
	st := budget.Stats{
		WriteBytes: a.inFlight.Bytes(), WriteBytesMax: a.inFlight.BytesMax,
		WaitingWriters: a.waiting.Len(), WaitingHandshakes: a.svc.handshakes.Queue.Len(),
	}
	if at := a.longWaitAtNanos.Load(); at != 0 {
		st.SinceOverload = max(1, time.Duration(a.svc.mono()-at))
		st.IsOverloaded = st.SinceOverload < overloadShownFor
	}
	return st
}
