package readindex

import (
	"slices"
	"sync/atomic"
	"time"
)

const (
	// FallbackAfter is the time after which a read also tries dragonboat's ReadIndex.
	FallbackAfter = 30 * time.Millisecond
	// probeInterval is the time between two attempts while confirmation does not work, as under a
	// leader of an older version.
	probeInterval = 100 * time.Millisecond
	attemptMax    = time.Second // after this time only the fallback answers a read
)

// reader is the state of this member's own reads.
type reader struct {
	seq     uint64
	pending []read
	answers map[uint64]answer // the newest of each member, including this one
	leader  message           // the newest answer of a leader
	works   bool              // the last attempt was confirmed in time
	probeAt time.Duration     // the earliest time of the next attempt, unless works is set
}

// answer is a member's term at some moment after the read seq, and all earlier ones, had begun.
type answer struct{ seq, term uint64 }

// read is a call of Read that has not finished.
type read struct {
	seq      uint64 // 0 once index is known
	index    uint64
	start    time.Duration
	done     func(error)
	fellBack bool
}

// Read calls done(nil) when this member has applied every write that any client saw before the
// call. Errors come only from Options.Fallback. done is called once, perhaps before Read returns.
func (t *Tracker) Read(done func(error)) {
	t.mu.Lock()
	defer t.unlock()
	r, now := &t.reader, t.o.Now()
	index, leased := t.leaseIndex(now)
	switch {
	case leased:
		r.pending = append(r.pending, read{index: index, start: now, done: done})
	case t.closed || t.leader == 0 || !r.works && now < r.probeAt:
		t.fallbacks = append(t.fallbacks, done)
		return
	default:
		r.seq++
		r.pending = append(r.pending, read{seq: r.seq, start: now, done: done})
		if !r.works {
			r.probeAt = now + probeInterval
			t.fallBack(&r.pending[len(r.pending)-1])
		}
		t.request()
	}
	if t.finishReads(); len(r.pending) > 0 {
		t.startPolling()
	}
}

// request asks for the confirmation of the newest read.
func (t *Tracker) request() {
	r := &t.reader
	m := message{kind: kindRequest, process: t.process, seq: r.seq}
	toLeader := m
	toLeader.flags = flagLeader
	if t.leader == t.o.Self {
		own := t.answerTo(&toLeader)
		if t.onAnswer(t.o.Self, &own); own.voters == nil {
			return
		}
	} else {
		r.answers[t.o.Self] = answer{r.seq, t.term}
		t.post(t.leader, toLeader)
	}
	voters, asked := r.leader.voters, 0
	for _, voter := range voters {
		if voter == t.o.Self || voter == t.leader {
			asked++
		}
	}
	if asked >= quorum(voters) {
		return
	}
	for _, voter := range voters {
		if voter != t.o.Self && voter != t.leader {
			t.post(voter, m)
		}
	}
}

// answerTo returns this member's answer to a request. The leader's index covers the writes that
// followers may have shown, those that it has shown itself, and those of earlier terms.
func (t *Tracker) answerTo(request *message) message {
	m := message{kind: kindAnswer, flags: request.flags, process: request.process, seq: request.seq, term: t.term}
	if l := &t.led; request.flags&flagLeader != 0 && t.isLeader() {
		m.index, m.voters = max(l.announced, t.o.Applying(), l.changeIndex), l.voters
	}
	return m
}

func (t *Tracker) onAnswer(from uint64, m *message) {
	r := &t.reader
	if m.process != t.process || m.seq <= r.answers[from].seq {
		return
	}
	if len(r.answers) > 2*votersMax { // former members
		clear(r.answers)
	}
	r.answers[from] = answer{m.seq, m.term}
	if len(m.voters) > 0 && m.seq > r.leader.seq {
		r.leader = *m
	}
	refused := m.flags&flagLeader != 0 && len(m.voters) == 0
	for i := range r.pending {
		switch p := &r.pending[i]; {
		case p.seq == 0:
		case r.isConfirmed(p.seq):
			p.seq, p.index, r.works = 0, r.leader.index, true
		case refused && p.seq <= m.seq:
			t.fallBack(p)
		}
	}
	t.finishReads()
}

// isConfirmed reports whether the leader and a quorum have answered since a read began, and none of
// that quorum had a higher term than the leader.
func (r *reader) isConfirmed(seq uint64) bool {
	if r.leader.seq < seq {
		return false
	}
	count := 0
	for _, voter := range r.leader.voters {
		if a := r.answers[voter]; a.seq >= seq && a.term <= r.leader.term {
			count++
		}
	}
	return count >= quorum(r.leader.voters)
}

// Applied must be called when the state machine has applied entries.
func (t *Tracker) Applied() {
	if t.awaiting.Load() {
		t.mu.Lock()
		defer t.unlock()
		t.finishReads()
	}
}

// finishReads completes the reads whose index is applied.
func (t *Tracker) finishReads() {
	r := &t.reader
	t.awaiting.Store(true) // before the check, so that a concurrent call of Applied is not missed
	r.pending = slices.DeleteFunc(r.pending, func(p read) bool {
		if p.seq != 0 || !t.o.Applied(p.index) {
			return false
		}
		t.ready = append(t.ready, p.done)
		return true
	})
	t.awaiting.Store(len(r.pending) > 0)
}

// retryOverdue starts the fallback for reads that have waited too long. They stay in the list,
// since a distant member's answer may still come first.
func (t *Tracker) retryOverdue(now time.Duration) {
	r := &t.reader
	for i := range r.pending {
		if p := &r.pending[i]; !p.fellBack && now-p.start > FallbackAfter {
			r.works = r.works && p.seq == 0
			t.fallBack(p)
		}
	}
	r.pending = slices.DeleteFunc(r.pending, func(p read) bool { return now-p.start > attemptMax })
}

// fallBack starts dragonboat's ReadIndex for a read. The path that finishes first completes it.
func (t *Tracker) fallBack(p *read) {
	if p.fellBack {
		return
	}
	var finished atomic.Bool
	done := p.done
	p.fellBack, p.done = true, func(err error) {
		if finished.CompareAndSwap(false, true) {
			done(err)
		}
	}
	t.fallbacks = append(t.fallbacks, p.done)
}
