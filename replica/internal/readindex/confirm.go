package readindex

import (
	"slices"
	"sync/atomic"
	"time"
)

const (
	// FallbackAfter is the time after which a read also tries Raft's ReadIndex.
	FallbackAfter = 30 * time.Millisecond
	// probeInterval is the time between two attempts while confirmation does not work, as under a
	// leader of an older version.
	probeInterval = 100 * time.Millisecond
	attemptMax    = time.Second // after this time only the fallback answers a read
)

// ownReads is the state of this member's own reads.
type ownReads struct {
	lastReadSeq          uint64
	pendingReads         []pendingRead
	answersByMember      map[uint64]termAnswer // the newest of each member, including this one
	leaderAnswer         message               // the newest answer of a leader
	lastAttemptConfirmed bool                  // the last attempt was confirmed in time
	nextProbeAt          time.Duration         // the earliest time of the next attempt, unless lastAttemptConfirmed is set
}

// termAnswer is a member's term at some moment after the read readSeq, and all earlier ones, had
// begun.
type termAnswer struct{ readSeq, term uint64 }

// pendingRead is a call of Read that has not finished.
type pendingRead struct {
	seq              uint64 // 0 once readIndex is known
	readIndex        uint64
	startedAt        time.Duration
	done             func(error)
	usedRaftFallback bool
}

// Read finishes when this member has applied every write that any client saw before the call. It
// passes done to Options.Finish or Options.FallbackReadIndex, or a function that calls it once to
// both.
func (t *Tracker) Read(done func(error)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r, now := &t.ownReads, t.o.Now()
	index, leased := t.leaseIndex(now)
	switch {
	case leased:
		r.pendingReads = append(r.pendingReads, pendingRead{readIndex: index, startedAt: now, done: done})
	case t.leaderID == 0 || !r.lastAttemptConfirmed && now < r.nextProbeAt:
		t.o.FallbackReadIndex(done)
		return
	default:
		r.lastReadSeq++
		r.pendingReads = append(r.pendingReads, pendingRead{seq: r.lastReadSeq, startedAt: now, done: done})
		if !r.lastAttemptConfirmed {
			r.nextProbeAt = now + probeInterval
			t.fallBack(&r.pendingReads[len(r.pendingReads)-1])
		}
		t.request()
	}
	if t.finishReads(); len(r.pendingReads) > 0 {
		t.startPolling()
	}
}

// request asks for the confirmation of the newest read.
func (t *Tracker) request() {
	r := &t.ownReads
	m := message{kind: kindRequest, processID: t.o.ProcessID, readSeq: r.lastReadSeq}
	toLeader := m
	toLeader.flags = flagLeader
	if t.leaderID == t.o.SelfID {
		own := t.answerTo(&toLeader)
		if t.onAnswer(t.o.SelfID, &own); own.voters == nil {
			return
		}
	} else {
		r.answersByMember[t.o.SelfID] = termAnswer{r.lastReadSeq, t.term}
		t.post(t.leaderID, toLeader)
	}
	voters, asked := r.leaderAnswer.voters, 0
	for _, voter := range voters {
		if voter == t.o.SelfID || voter == t.leaderID {
			asked++
		}
	}
	if asked >= quorum(voters) {
		return
	}
	for _, voter := range voters {
		if voter != t.o.SelfID && voter != t.leaderID {
			t.post(voter, m)
		}
	}
}

// answerTo returns this member's answer to a request. The leader's index covers the writes that
// it has committed, and those of earlier terms.
func (t *Tracker) answerTo(request *message) message {
	m := message{kind: kindAnswer, flags: request.flags, processID: request.processID, readSeq: request.readSeq, term: t.term}
	if l := &t.lastLeadership; request.flags&flagLeader != 0 && t.isLeader() {
		m.indexToApply, m.voters = max(l.commitIndex, l.membershipIndex), l.voters
	}
	return m
}

func (t *Tracker) onAnswer(from uint64, m *message) {
	r := &t.ownReads
	if m.processID != t.o.ProcessID || m.readSeq <= r.answersByMember[from].readSeq {
		return
	}
	if len(r.answersByMember) > 2*votersMax { // former members
		clear(r.answersByMember)
	}
	r.answersByMember[from] = termAnswer{m.readSeq, m.term}
	if len(m.voters) > 0 && m.readSeq > r.leaderAnswer.readSeq {
		r.leaderAnswer = *m
	}
	refused := m.flags&flagLeader != 0 && len(m.voters) == 0
	for i := range r.pendingReads {
		switch p := &r.pendingReads[i]; {
		case p.seq == 0:
		case r.isConfirmed(p.seq):
			p.seq = 0
			p.readIndex = r.leaderAnswer.indexToApply
			r.lastAttemptConfirmed = true
		case refused && p.seq <= m.readSeq:
			t.fallBack(p)
		}
	}
	t.finishReads()
}

// isConfirmed reports whether the leader and a quorum have answered since a read began, and none of
// that quorum had a higher term than the leader.
func (r *ownReads) isConfirmed(seq uint64) bool {
	if r.leaderAnswer.readSeq < seq {
		return false
	}
	count := 0
	for _, voter := range r.leaderAnswer.voters {
		if a := r.answersByMember[voter]; a.readSeq >= seq && a.term <= r.leaderAnswer.term {
			count++
		}
	}
	return count >= quorum(r.leaderAnswer.voters)
}

// finishReads completes the reads whose index is applied.
func (t *Tracker) finishReads() {
	r := &t.ownReads
	r.pendingReads = slices.DeleteFunc(r.pendingReads, func(p pendingRead) bool {
		if p.seq != 0 || p.readIndex > t.appliedIndex {
			return false
		}
		t.o.Finish(p.done)
		return true
	})
}

// retryOverdue starts the fallback for reads that have waited too long. They stay in the list,
// since a distant member's answer may still come first.
func (t *Tracker) retryOverdue(now time.Duration) {
	r := &t.ownReads
	for i := range r.pendingReads {
		if p := &r.pendingReads[i]; !p.usedRaftFallback && now-p.startedAt > FallbackAfter {
			r.lastAttemptConfirmed = r.lastAttemptConfirmed && p.seq == 0
			t.fallBack(p)
		}
	}
	r.pendingReads = slices.DeleteFunc(r.pendingReads, func(p pendingRead) bool { return now-p.startedAt > attemptMax })
}

// fallBack starts Raft's ReadIndex for a read. The path that finishes first completes it.
func (t *Tracker) fallBack(p *pendingRead) {
	if p.usedRaftFallback {
		return
	}
	var finished atomic.Bool
	done := p.done
	p.usedRaftFallback, p.done = true, func(err error) {
		if finished.CompareAndSwap(false, true) {
			done(err)
		}
	}
	t.o.FallbackReadIndex(p.done)
}
