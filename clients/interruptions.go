package clients

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/clients/internal/sockets"
	"github.com/redoubt-db/redoubt/clients/internal/waits"
	"github.com/redoubt-db/redoubt/internal/interruption"
)

// This file reviews the connections after an interruption: see package interruption. It finds those
// whose clients have gone on elsewhere, and abandon.go ends them as a kill of the member would.
//
//	after a standstill   every connection that has ended meanwhile
//	after an absence     those whose client has waited, and then left
//
// The rules differ since a member that runs sees when a connection ends. So it can tell a client
// that sends and closes from one that gives up.

const (
	// fullSocketBytes is the unread input from which more may wait at the client, before the end.
	fullSocketBytes = 32 << 10
	// kernelTick is the coarsest unit of the kernel's times.
	kernelTick = 10 * time.Millisecond
	// acceptDelayMax is how long after a standstill new connections may be left from it.
	acceptDelayMax = time.Minute

	// A member that is cut off misses the resets of its clients too. So it probes the connections
	// that have been silent for probeSilenceMin, which is less than a balancer waits.
	probeSilenceMin = 400 * time.Millisecond
	// The kernel sends a probe after keepAliveMin of silence. A client that does not answer it
	// within probeAnswerMax counts as present.
	keepAliveMin   = time.Second
	probeAnswerMax = 200 * time.Millisecond
	// retransmissionWaitMax applies instead while output is unacknowledged: there is no probe.
	retransmissionWaitMax = 2500 * time.Millisecond
	probePollInterval     = 5 * time.Millisecond
)

// reviewState is a loop's part in the reviews.
type reviewState struct {
	standstill uint64     // the number of the last one for which it has examined its sessions
	probed     []*Session // whose clients have not answered yet
}

func (svc *Service) watchInterruptions() {
	svc.writer.Interruptions().Start(svc.ctx, interruption.Options{
		HasOthers: func() bool { return !svc.replica.IsSingleNode() || svc.machine.Slots() != nil },
		Review:    svc.review,
		Resume:    svc.writer.Batcher.Resume,
	})
}

func (svc *Service) review(unreviewed interruption.Counts) {
	if unreviewed.Standstills > 0 {
		svc.log.Warn("This member has stood still. It runs nothing for the connections that have ended meanwhile",
			"for", svc.writer.Interruptions().LastStandstill().Length.Round(time.Millisecond))
		svc.onLoops(interruption.SettleTime, (*loop).checkStandstill)
		time.Sleep(interruption.SettleTime)
		svc.awaitLoops(func(*loop) {})
	}
	if unreviewed.Absences > 0 {
		svc.reviewAbsence()
	}
}

// awaitLoops runs fn on all loops. A loop that hangs holds up the review as long as a write waits.
func (svc *Service) awaitLoops(fn func(*loop)) { svc.onLoops(svc.writer.Timeout(), fn) }

// checkStandstill is called before the loop handles input or tasks, so it acts first after a thaw.
func (l *loop) checkStandstill() {
	last := l.svc.writer.Interruptions().LastStandstill()
	if last.Number == l.review.standstill {
		return
	}
	l.review.standstill = last.Number
	for _, s := range l.sessionsByID {
		examineAfterStandstill(s, sockets.PeerOf(s.conn))
	}
}

// checkNewSession examines a connection that may have waited to be accepted during a standstill.
func checkNewSession(s *Session) {
	watch := s.svc.writer.Interruptions()
	last := watch.LastStandstill()
	if last.Number == 0 || watch.Since(last) > acceptDelayMax {
		return
	}
	peer := sockets.PeerOf(s.conn)
	inputAge := interruption.SettleTime
	if peer.HasAges {
		inputAge = peer.InputAge + kernelTick
	}
	if inputAge >= watch.Since(last) {
		examineAfterStandstill(s, peer)
	}
}

func examineAfterStandstill(s *Session, peer sockets.Peer) {
	switch {
	case s.loop == s.svc.listeners.inProcessLoop:
	case s.sharding.link != nil:
		s.sharding.link.settle()
	case s.sharding.proxy != nil:
		examineProxy(s)
	case peer.HasEnded || s.input.closed:
		abandon(s)
	case !peer.IsKnown || s.conn.UnreadBytes() >= fullSocketBytes:
		settle(s, interruption.SettleTime)
	}
}

func examineProxy(s *Session) {
	if s.departure.hasGivenUp() {
		abandon(s)
	} else {
		settle(s, interruption.SettleTime)
	}
}

// settle lets a session read without parsing for a while. It is abandoned if its client turns out
// to have left.
func settle(s *Session, d time.Duration) {
	if s.waits.Has(waits.Interruption) {
		return
	}
	ticket := s.waits.Begin(waits.Interruption)
	s.applyBackpressure()
	time.AfterFunc(d, func() { s.loop.post(func() { endSettling(s, ticket) }) })
}

func endSettling(s *Session, ticket waits.Ticket) {
	if s.closed || s.departure.isAbandoned.Load() {
		return
	}
	readAhead(s, closeSearchBytes)
	if sockets.PeerOf(s.conn).HasEnded {
		abandon(s)
	}
	if !s.departure.isAbandoned.Load() && s.waits.End(ticket) {
		s.loop.markDirty(s)
	}
}

func (svc *Service) reviewAbsence() {
	began := time.Now()
	svc.awaitLoops((*loop).probeClients)
	for svc.ctx.Err() == nil {
		var isWaiting atomic.Bool
		svc.awaitLoops(func(l *loop) {
			if l.checkProbes(time.Since(began)) {
				isWaiting.Store(true)
			}
		})
		if !isWaiting.Load() {
			return
		}
		time.Sleep(probePollInterval)
	}
}

func (l *loop) probeClients() {
	for _, s := range l.sessionsByID {
		if hasUnfinishedWrites(s) && !decideAfterAbsence(s, 0) {
			sockets.SetProbing(outerConn(s), true)
			l.review.probed = append(l.review.probed, s)
		}
	}
}

// checkProbes reports whether clients have yet to answer.
func (l *loop) checkProbes(waited time.Duration) bool {
	l.review.probed = slices.DeleteFunc(l.review.probed, func(s *Session) bool {
		isDecided := decideAfterAbsence(s, waited)
		if isDecided {
			sockets.SetProbing(outerConn(s), false)
		}
		return isDecided
	})
	return len(l.review.probed) > 0
}

func hasUnfinishedWrites(s *Session) bool {
	isPopping := s.blockingCommand != nil && s.blockingCommand.cmd.Write != nil
	return isPopping || s.pending.writes+s.pending.forwarded > 0 || s.input.unparsedBytes() > 0
}

// decideAfterAbsence abandons a session whose client has given up. It returns false while it is
// worth waiting to find that out.
func decideAfterAbsence(s *Session, waited time.Duration) bool {
	if hasGivenUp(s) {
		abandon(s)
		return true
	}
	conn := outerConn(s)
	peer := sockets.PeerOf(conn)
	silence := min(peer.InputAge, peer.AckAge)
	switch {
	case s.closed || s.input.closed || s.replyMode == replyOff || waited >= retransmissionWaitMax:
		return true
	case peer.IsReset: // the loop is about to see it
		return false
	case peer.HasEnded || sockets.IsLocal(conn) || silence < probeSilenceMin:
		return true
	case !s.svc.writer.Interruptions().MayHaveMissedPackets(silence):
		return true
	}
	return !peer.HasUnacknowledged && waited >= probeAnswerMax && silence >= keepAliveMin+probeAnswerMax
}

// outerConn returns the socket through which a session's input arrives.
func outerConn(s *Session) sockets.Transport {
	if proxy := s.sharding.proxy; proxy != nil && proxy.link != nil {
		return proxy.link.session.conn
	}
	return s.conn
}
