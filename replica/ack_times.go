package replica

import (
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// longestAckAgeMax is how long the longest acknowledgement of a member is remembered.
const longestAckAgeMax = 5 * time.Minute

// AckTimes says how long a member takes to acknowledge the leader's entries: a round trip, plus the
// time to save them. A duration of 0 is unknown.
type AckTimes struct {
	Median  time.Duration // of the last seconds
	Longest time.Duration // of the last minutes, including an entry that is still unacknowledged
}

// ackTimeTracker times one message with entries per follower at a time.
type ackTimeTracker struct {
	mu           sync.Mutex
	term         uint64 // in which this node leads; a new term starts without measurements
	acksByMember map[uint64]*memberAcks
}

type memberAcks struct {
	timedEntryIndex uint64    // the last entry of the message that is being timed; 0 if none is
	sentAt          time.Time // of that message
	recentAckTimes  saveTimeTracker
	longestAck      saveTiming
}

// sent is called for each outgoing message.
func (a *ackTimeTracker) sent(m *raftmsg.Message, now func() time.Time) {
	if m.Type != raftmsg.Append || len(m.Entries) == 0 {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if m.Term != a.term || a.acksByMember == nil {
		a.term, a.acksByMember = m.Term, map[uint64]*memberAcks{}
	}
	member := a.acksByMember[m.To]
	if member == nil {
		member = &memberAcks{}
		a.acksByMember[m.To] = member
	}
	if member.timedEntryIndex == 0 {
		member.timedEntryIndex, member.sentAt = m.Entries[len(m.Entries)-1].Index, now()
	}
}

// acknowledged is called when a member reports that it has the log up to index.
func (a *ackTimeTracker) acknowledged(node, index uint64, now func() time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	member := a.acksByMember[node]
	if member == nil || member.timedEntryIndex == 0 || index < member.timedEntryIndex {
		return
	}
	ack := saveTiming{endedAt: now()}
	ack.duration, member.timedEntryIndex = ack.endedAt.Sub(member.sentAt), 0
	member.recentAckTimes.record(ack)
	if ack.duration >= member.longestAck.duration || ack.endedAt.Sub(member.longestAck.endedAt) > longestAckAgeMax {
		member.longestAck = ack
	}
}

func (a *ackTimeTracker) forget(node uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.acksByMember, node)
}

func (a *ackTimeTracker) times(node, term uint64, now time.Time) (t AckTimes) {
	a.mu.Lock()
	defer a.mu.Unlock()
	member := a.acksByMember[node]
	if member == nil || term != a.term {
		return t
	}
	t.Median = member.recentAckTimes.median(now)
	if now.Sub(member.longestAck.endedAt) <= longestAckAgeMax {
		t.Longest = member.longestAck.duration
	}
	if member.timedEntryIndex != 0 {
		t.Longest = max(t.Longest, now.Sub(member.sentAt))
	}
	return t
}

// AckTimes returns the times of another member. They are unknown unless this node is the leader.
func (r *Replica) AckTimes(node uint64) AckTimes {
	leader := r.Leader()
	if !leader.Known || !leader.IsSelf {
		return AckTimes{}
	}
	return r.ackTimes.times(node, leader.Term, time.Now())
}
