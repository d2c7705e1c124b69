package clients

import (
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/clients/internal/waits"
)

const (
	// switchTime is how long clients get to learn of the new master and to leave. With the
	// transfer it stays below a second, which is a common timeout.
	switchTime = 600 * time.Millisecond
	// transferTimeMax is how long sessions wait for a transfer that does not succeed.
	transferTimeMax = time.Second
	// lastReplyTime lets clients read their last replies before they hear of the new master.
	lastReplyTime = 20 * time.Millisecond
)

// handOver holds a leader's sessions during a planned transfer. At +switch-master, many Sentinel
// clients drop their connections and send the unanswered commands again, so none of those may have
// been executed. The sessions are drained as in a stop, but stay open for the other clients.
//
//	answer the started commands | transfer | switchTime | continue the sessions that are left
type handOver struct {
	mu                   sync.Mutex // taken under the replica's lock
	isHolding, isDrained bool
	requestedAt          time.Time
}

// prepareTransfer starts to hold the sessions, and reports whether the leader may change now. It
// does not block.
func (svc *Service) prepareTransfer() bool {
	h := &svc.handOver
	if svc.ctx.Err() != nil || svc.machine.Slots() != nil {
		return true
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.requestedAt = time.Now(); !h.isHolding {
		h.isHolding = true
		go h.run(svc)
	}
	return h.isDrained
}

func (h *handOver) run(svc *Service) {
	svc.repeatOnLoops(time.Now().Add(answerTimeMax), holdSessions)
	time.Sleep(lastReplyTime)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.isDrained = true
	for switchedAt := time.Now(); time.Since(switchedAt) < switchTime; {
		h.mu.Unlock()
		time.Sleep(stopPollInterval)
		h.mu.Lock()
		if l := svc.replica.Leader(); (l.IsSelf || !l.Known) && time.Since(h.requestedAt) < transferTimeMax {
			switchedAt = time.Now()
		}
	}
	h.isHolding, h.isDrained = false, false
	for _, l := range svc.loops {
		if svc.ctx.Err() == nil {
			l.post(func() { releaseSessions(l) })
		}
	}
}

// holdSessions reports whether all writes that have started are answered.
func holdSessions(l *loop) (drained bool) {
	l.holdsNewSessions, drained = true, true
	for _, s := range l.sessionsByID {
		if s.isFromNode() {
			continue
		}
		holdSession(s, drainPipeline)
		// Neither BLPOP nor RAFT TRANSFER itself would end in time.
		cmd := s.deferredCmd.cmd
		onlyWaits := s.waits.Has(waits.Blocking) || cmd != nil && !mayWrite(cmd) && !awaitsReplicas(cmd) && s.transaction.running == nil
		drained = (s.isDrained() || onlyWaits && !s.finishesPipeline() && s.pending.count() == 0) && drained
	}
	return drained
}

func holdSession(s *Session, phase drainPhase) {
	if s.drain.phase == notDraining {
		s.drain = drainState{startNanos: s.svc.mono(), isTemporary: true}
		enterPhase(s, phase)
	}
}

func releaseSessions(l *loop) {
	l.holdsNewSessions = false
	for _, s := range l.sessionsByID {
		if s.drain.isTemporary && !s.input.closed {
			s.drain = drainState{}
			s.waits.Remove(waits.HandOver)
			l.markDirty(s)
		}
	}
}
