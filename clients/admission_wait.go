package clients

import (
	"cmp"
	"math"
	"time"

	"github.com/redoubt-db/redoubt/clients/internal/waits"
	"github.com/redoubt-db/redoubt/internal/budget"
)

// Clients that time out close their connection, and send the request again. If the node still ran
// what they have left, it would work for nobody, and stay behind long after the overload. But some
// clients send a write and close without waiting, and their writes must run. The time tells them
// apart:
//
//	closed within drop-abandoned-after   it never wanted a reply, and is served in order
//	open then, and closed later          it has abandoned its commands
//
// The node drops the abandoned commands that it may: see admission_drop.go. Under overload, it also
// sets those aside whose client is about to give up: see budget.Queue. Without the directive, that
// begins only where the batcher would begin to fail the writes of all clients: after write-timeout,
// or beyond waitingBytesMax.

const (
	defaultStay       = 250 * time.Millisecond // replaces drop-abandoned-after if that is 0
	waitingBytesMax   = 256 << 20
	setAsideBytesMax  = 64 << 20 // of the input of all sessions that are set aside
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
	timer          *time.Timer // calls checkWait
	sinceNanos     int64       // monotonic nanoseconds
	hasWaited      bool        // with its current pipeline
	hasStayed      bool        // the connection was open stayTime after that began to wait
	mustRun        bool        // that pipeline may not be dropped
	waitsLong      bool        // the client has outlasted being set aside, and is spared that from then on
	isReadingAhead bool
	waitingBytes   int64            // its input, also in the socket; 0 unless it was measured
	pipeline       *waitingPipeline // nil unless it was inspected during this wait
	setAsideBytes  int64            // its input while it is set aside, and otherwise 0
	// earlierLoginWaits is the reading of writeAdmission.loginWaits at sinceNanos.
	earlierLoginWaits time.Duration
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

// keepsCacheFresh reports whether the node is a cache that expects its clients to give up.
func (a *writeAdmission) keepsCacheFresh() bool { return a.drops() && a.svc.writer.Evicts() }

func (a *writeAdmission) beginWait(s *Session) {
	st := &s.admission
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
	if a.checkStay(s); a.dropsAtOnce(s) {
		return
	}
	st.timer.Reset(min(waitCheckInterval, a.svc.writer.Timeout()))
	if a.inFlight.Bytes() == 0 { // slow senders must not stop the queue
		a.arrivingBytes.Store(0)
		a.wake()
	}
	if a.recordWait(s, now); st.waitingBytes == 0 {
		st.waitingBytes = int64(s.input.unparsedBytes() + s.conn.UnreadBytes())
		a.waitingBytes.Add(st.waitingBytes)
	}
	// Without a quorum, the writes in flight fail after write-timeout. So must those that wait.
	if min(waited, time.Duration(now-a.appliedAtNanos.Load())) >= a.svc.writer.Timeout() {
		wasFirst := st.holdsQueue
		if a.expire(s); wasFirst { // or the others would wait for another write-timeout in the batcher
			a.expireLoginWaits(s.loop)
			for _, l := range a.svc.servingLoops() {
				l.post(func() { a.expireLoginWaits(l) })
			}
		}
	}
}

// expireLoginWaits fails the writes of a loop that have waited for a login, their own or another.
func (a *writeAdmission) expireLoginWaits(l *loop) (expired []*Session) {
	for _, s := range l.sessionsByID {
		if s.admission.isWaiting && (isUnconfirmed(s) && !s.precondition.IsSet || s.admission.holdsQueue ||
			a.waitedForLogins(s, a.svc.mono()) > 0) {
			a.expire(s)
			expired = append(expired, s)
		}
	}
	return expired
}

func (a *writeAdmission) waitedForLogins(s *Session, now int64) time.Duration {
	return a.loginWaits.Elapsed(now) - s.admission.earlierLoginWaits
}

// waitedForCapacity returns how long a session has waited, apart from the time for logins.
func (a *writeAdmission) waitedForCapacity(s *Session, now int64) time.Duration {
	waited := time.Duration(now - s.admission.sinceNanos)
	if a.hasBacklog() {
		return waited
	}
	return waited - a.waitedForLogins(s, now)
}

// expire ends the wait of a session, and makes the writes fail that it has received.
func (a *writeAdmission) expire(s *Session) {
	readAhead(s, closeSearchBytes)
	s.admission.expiredOffset = s.readConfirmation.receivedOffset
	a.dequeue(s)
	s.waits.Remove(waits.Admission)
	s.loop.markDirty(s)
}

func (a *writeAdmission) recordWait(s *Session, now int64) {
	if a.waitedForCapacity(s, now) >= longWait {
		a.longWaitAtNanos.Store(now)
	}
}

// checkStay finds out whether a client that waits in the queue waits for its reply too.
func (a *writeAdmission) checkStay(s *Session) {
	st := &s.admission
	if st.hasStayed {
		return
	}
	closed, silence := s.conn.PeerHasClosed()
	if closed || s.input.closed {
		// It may have given up before the node accepted it. After a reply, silence means nothing.
		st.hasStayed = silence >= a.stayTime() && s.replies.SentBytes() == 0
	} else {
		st.hasStayed = time.Duration(a.svc.mono()-st.sinceNanos) >= a.stayTime()
	}
}

// shedsLoad reports whether the node drops abandoned commands that have waited for some time.
func (a *writeAdmission) shedsLoad(waited time.Duration) bool {
	switch {
	case a.waiting.Timeout(a.svc.mono()) > 0:
		return true
	case a.drops():
		return waited >= longWait
	}
	// Writes that wait for evictions have no such limits.
	return (waited >= a.svc.writer.Timeout() || a.waitingBytes.Load() >= waitingBytesMax) && !a.svc.writer.Evicts()
}

// mayDrop reports whether the session's commands would be dropped if it had abandoned them, as far
// as that does not depend on the commands. A revoked login must not evict keys.
func (a *writeAdmission) mayDrop(s *Session) bool {
	st := &s.admission
	mayEvict := a.drops() && (s.precondition.ChecksLogin || !isUnconfirmed(s))
	return !st.hasBegun && !st.mustRun && s.replyMode != replyOff && (mayEvict || !a.svc.writer.Evicts()) &&
		a.shedsLoad(a.waitedForCapacity(s, a.svc.mono()))
}

// dropsAtOnce drops the commands of a waiting session before it is the next, and reports whether it
// did. A cache cannot, since its evictions must follow the earlier writes.
func (a *writeAdmission) dropsAtOnce(s *Session) bool {
	if !s.admission.hasStayed || a.svc.writer.Evicts() || !a.mayDrop(s) || !hasClosed(s) {
		return false
	}
	a.drop(s, &waitingPipeline{})
	return true
}

// skips is called for the next session. It drops its commands, sets it aside, or returns false.
func (a *writeAdmission) skips(s *Session, isOverdue bool) bool {
	st, now := &s.admission, a.svc.mono()
	wasSetAside := st.setAsideBytes > 0
	if a.endSetAside(s); st.pipeline == nil {
		renewPrecondition(s)
	}
	if hashes := a.waiting.Overwritten(&st.waiter); hashes != nil {
		st.overwritten.hashes = hashes
	}
	if a.recordWait(s, now); !a.mayDrop(s) {
		return false
	}
	isOverdue = isOverdue && !st.waitsLong && st.quantumLeft <= 0 && a.setAsideBytes.Load() < setAsideBytesMax
	if a.checkStay(s); !isOverdue && !st.hasStayed {
		return false
	}
	if readAhead(s, closeSearchBytes); s.closed {
		return true
	}
	switch closed := hasClosed(s); {
	case closed && st.hasStayed:
		// The socket may have more by now, which could be a DEL. Nothing can follow that input.
		if readAhead(s, math.MaxInt); s.closed {
			return true
		}
		if p := a.inspected(s); p.isDroppable {
			a.drop(s, p)
			return true
		}
		st.mustRun = true
	case closed:
	case isOverdue:
		return a.setAside(s)
	case wasSetAside:
		st.waitsLong = time.Duration(now-st.sinceNanos) > a.waiting.Timeout(now)
	}
	return false
}

// setAside reports whether the session now waits for its client to give up. One with reads does
// not, since they would wait for the later writes of others.
func (a *writeAdmission) setAside(s *Session) bool {
	p, st := a.inspected(s), &s.admission
	if st.mustRun = !p.isDroppable; st.mustRun || p.hasReads || s.input.unparsedBytes() >= closeSearchBytes ||
		!a.waiting.SetAside(&st.waiter, a.keyHashes(p.stores.Keys()), p.stores.IsDivisible() && !p.hasMulti) {
		return false
	}
	st.overwritten = overwrittenKeys{endOffset: s.readConfirmation.receivedOffset, failureCount: a.failedWrites()}
	st.setAsideBytes = int64(max(1, cap(s.input.buf)))
	a.setAsideBytes.Add(st.setAsideBytes)
	s.waits.Remove(waits.Admission)
	s.waits.Begin(waits.SetAside)
	s.applyBackpressure()
	return true
}

func (a *writeAdmission) endSetAside(s *Session) {
	a.setAsideBytes.Add(-s.admission.setAsideBytes)
	if s.admission.setAsideBytes = 0; s.waits.Remove(waits.SetAside) {
		s.waits.Begin(waits.Admission)
	}
}

// reconsider gives a session that is set aside its position back, because its input has changed.
func (a *writeAdmission) reconsider(s *Session) {
	if s.waits.Has(waits.SetAside) {
		a.endSetAside(s)
		a.waiting.Recall(&s.admission.waiter)
		a.wake()
	}
}

// onInputClosed learns the client's timeout if it has just given up.
func (a *writeAdmission) onInputClosed(s *Session) {
	st, now := &s.admission, a.svc.mono()
	if !st.hasWaited || st.isReadingAhead || s.input.closed || !st.isWaiting && s.pending.writes == 0 {
		return
	}
	waited := a.waitedForCapacity(s, now)
	if waited >= a.stayTime() && (a.drops() || a.shedsLoad(waited)) {
		a.waiting.GaveUp(time.Duration(now-st.sinceNanos), now)
	}
	a.reconsider(s)
}

func hasClosed(s *Session) bool {
	if s.input.closed {
		return true
	}
	closed, _ := s.conn.PeerHasClosed()
	return closed
}

// readAhead reads what the socket of a waiting session has, without running it. The end of a
// connection arrives only after all of its data.
func readAhead(s *Session, bytesMax int) {
	if s.input.closed {
		return
	}
	in, unread := &s.input, min(s.conn.UnreadBytes(), bytesMax)
	if need := len(in.buf) + unread; need > cap(in.buf) { // it would be copied at each read
		in.buf = append(s.svc.admission.buffers.Get(need), in.buf...)
	}
	s.admission.isReadingAhead = true
	for s.input.unparsedBytes() < bytesMax && !s.closed && s.conn.ReadNow() {
	}
	s.admission.isReadingAhead = false
}

func (a *writeAdmission) stats() budget.Stats {
	st := budget.Stats{
		WriteBytes: a.inFlight.Bytes(), WriteBytesMax: a.inFlight.Limit(),
		WaitingWriters: a.waiting.Len(), WaitingHandshakes: a.svc.sockets.WaitingHandshakes(),
	}
	if at := a.longWaitAtNanos.Load(); at != 0 {
		st.SinceOverload = max(1, time.Duration(a.svc.mono()-at))
		st.IsOverloaded = st.SinceOverload < overloadShownFor
	}
	return st
}
