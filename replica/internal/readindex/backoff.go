package readindex

import (
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// A holder that stands still stops all writes. The averages of its lag have forgotten that a moment
// later, so a machine that swaps or is throttled would stop the group again and again. So the
// leader adds up the time for which writes have waited for each holder. Two heartbeat intervals of
// that are a stall, whether at once or in parts, and each further stall doubles the time for which
// the member gets no lease:
//
//	stall               1     2     3      4      ...   7 and later
//	no lease for        0     5 s   10 s   20 s         160 s
//
// Meanwhile the member confirms its reads with the leader, which delays only its own clients.
//
// Waits below half an interval do not count, so a member that is busy or in another zone keeps its
// lease. Large entries raise that threshold by their time on a modest link. The sum also shrinks
// with time, so rare waits never add up to a stall.
const (
	stallHeartbeats = 2
	// forgivenShare is by how much more slowly the sum shrinks than time passes.
	forgivenShare = 20

	modestLinkBytesPerSecond = 8 << 20
	largeEntryBytesMin       = 8 << 10 // a millisecond on that link

	backoffMin = 5 * time.Second
	backoffMax = 32 * backoffMin
	// stallsForgottenAfter is for how long after a backoff another stall counts as a repetition.
	stallsForgottenAfter = 30 * time.Second
	// stallsReportedFor is for how long after a stall LeaseWaits has it.
	stallsReportedFor = 5 * time.Minute
	// shareWindow is the time constant of LeaseWaits.Share.
	shareWindow = 20 * time.Second
)

// LeaseWaits says how a member's lease has delayed writes in the leader's term.
type LeaseWaits struct {
	HasLease bool
	Total    time.Duration // for which an entry that a quorum had was waiting for this member
	Share    float64       // of the recent time, in waits beyond a fifth of a heartbeat interval
	Stalls   int           // of the last minutes
	Backoff  time.Duration // for how much longer it gets no lease
}

// LeaseWaits returns the zero value unless this member is the leader.
func (t *Tracker) LeaseWaits(node uint64) (waits LeaseWaits) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.o.Now()
	for _, p := range t.lastLeadership.peers {
		if b := &p.backoff; p.id == node && t.leaderID == t.o.SelfID {
			waits = LeaseWaits{now < p.mayHoldLeaseUntil, b.totalWait, b.share, b.recentStalls(now), max(0, b.until-now)}
		}
	}
	return waits
}

// measureWaits charges the time since its last call to the holders for which writes were waiting.
//
// A gap between two calls may also be a pause of the leader itself, with the acknowledgement
// in its socket. So a gap does not count if a timer was due long before its end. Heartbeats are too
// rare to reveal short pauses, so the tracker polls while it waits for a holder that has a debt.
func (t *Tracker) measureWaits(now time.Duration) {
	l, heartbeat := &t.lastLeadership, t.o.HeartbeatInterval
	elapsed, timerInterval := now-l.waitsMeasuredAt, heartbeat
	if l.pollsWaits {
		timerInterval = PollInterval
	}
	if elapsed > timerInterval+max(PollInterval, heartbeat/5) {
		elapsed = 0
	}
	l.waitsMeasuredAt, l.pollsWaits = now, false
	for _, p := range l.peers {
		b, isHolder := &p.backoff, now < p.mayHoldLeaseUntil
		b.advance(now, elapsed, heartbeat)
		if !isHolder || p.matchIndex >= b.wait.index {
			b.wait = holderWait{}
		}
		if isHolder && b.wait.index == 0 && p.matchIndex < l.quorumMatchIndex {
			threshold := heartbeat/2 + l.largeEntries.transferTime(p.matchIndex, l.quorumMatchIndex)
			b.wait = holderWait{index: l.quorumMatchIndex, threshold: min(threshold, stallHeartbeats*heartbeat)}
		}
		l.pollsWaits = l.pollsWaits || b.wait.index != 0 && b.debt > 0
	}
	if l.pollsWaits {
		t.startPolling()
	}
}

// largeEntries has the leader's large entries that may be uncommitted.
type largeEntries []entrySize

type entrySize struct {
	index uint64
	bytes int
}

func (l *largeEntries) observe(e *raftmsg.Entry, commitIndex uint64) {
	if len(e.Data) >= largeEntryBytesMin {
		*l = slices.DeleteFunc(*l, func(old entrySize) bool { return old.index <= commitIndex })
		*l = append(*l, entrySize{e.Index, len(e.Data)})
	}
}

// transferTime returns how long a modest link needs for the entries after one index, up to another.
func (l *largeEntries) transferTime(after, last uint64) (sum time.Duration) {
	for _, e := range *l {
		if after < e.index && e.index <= last {
			sum += time.Duration(e.bytes) * time.Second / modestLinkBytesPerSecond
		}
	}
	return sum
}

// leaseBackoff is the leader's record of the waits for one member.
type leaseBackoff struct {
	wait      holderWait
	debt      time.Duration // the sum of the waits that count
	totalWait time.Duration
	share     float64 // only for reports

	stalls    int
	stalledAt time.Duration
	until     time.Duration
	next      time.Duration // the length of the next backoff
}

// holderWait is the wait of an entry that a quorum has, and a holder lacks.
type holderWait struct {
	index           uint64        // 0 if no entry waits
	threshold       time.Duration // the length from which it counts
	length, charged time.Duration
	isStall         bool // however long it lasts, it counts once
}

// advance accounts for the time that has elapsed up to now.
func (b *leaseBackoff) advance(now, elapsed, heartbeat time.Duration) {
	w, weight := &b.wait, min(1, float64(elapsed)/float64(shareWindow))
	b.share -= b.share * weight
	if now >= b.until {
		b.debt = max(0, b.debt-elapsed/forgivenShare)
	}
	if w.index == 0 {
		return
	}
	w.length += elapsed
	b.totalWait += elapsed
	if w.length > heartbeat/5 {
		b.share += weight
	}
	if w.isStall || w.length < w.threshold {
		return
	}
	b.debt += w.length - w.charged
	w.charged = w.length
	if limit := stallHeartbeats * heartbeat; b.debt >= limit {
		w.isStall, b.debt = true, limit/2 // a member that has not recovered is found out sooner
		b.recordStall(now)
	}
}

func (b *leaseBackoff) recordStall(now time.Duration) {
	b.stalls, b.stalledAt = b.recentStalls(now)+1, now
	if now > b.until+stallsForgottenAfter {
		b.next = 0
	}
	b.until, b.next = now+b.next, min(max(2*b.next, backoffMin), backoffMax)
}

func (b *leaseBackoff) recentStalls(now time.Duration) int {
	if now-b.stalledAt > stallsReportedFor {
		return 0
	}
	return b.stalls
}
