package replica

import (
	"sync"
	"time"

	"github.com/lni/dragonboat/v4/raftpb"
)

// longestAckAgeMax is how long the longest acknowledgement of a member is remembered.
const longestAckAgeMax = 5 * time.Minute

// AckTimes says how long a member takes to acknowledge the leader's entries: a round trip, plus the
// time to save them. A duration of 0 is unknown.
type AckTimes struct {
	Median  time.Duration // of the last seconds
	Longest time.Duration // of the last minutes, including an entry that is still unacknowledged
}

// ackWatch times one message with entries per follower at a time.
type ackWatch struct {
	mu      sync.Mutex
	term    uint64 // in which this node leads; a new term starts without measurements
	members map[uint64]*memberAcks
}

type memberAcks struct {
	index   uint64    // the last entry of the message that is being timed; 0 if none is
	sentAt  time.Time // of that message
	recent  diskWatch
	longest diskSave
}

// sent is called for each outgoing message.
func (w *ackWatch) sent(m *raftpb.Message, now func() time.Time) {
	if m.Type != raftpb.Replicate || len(m.Entries) == 0 {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if m.Term != w.term || w.members == nil {
		w.term, w.members = m.Term, map[uint64]*memberAcks{}
	}
	member := w.members[m.To]
	if member == nil {
		member = &memberAcks{}
		w.members[m.To] = member
	}
	if member.index == 0 {
		member.index, member.sentAt = m.Entries[len(m.Entries)-1].Index, now()
	}
}

// acknowledged is called when a member reports that it has the log up to index.
func (w *ackWatch) acknowledged(node, index uint64, now func() time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	member := w.members[node]
	if member == nil || member.index == 0 || index < member.index {
		return
	}
	ack := diskSave{ended: now()}
	ack.took, member.index = ack.ended.Sub(member.sentAt), 0
	member.recent.record(ack)
	if ack.took >= member.longest.took || ack.ended.Sub(member.longest.ended) > longestAckAgeMax {
		member.longest = ack
	}
}

func (w *ackWatch) times(node, term uint64, now time.Time) (t AckTimes) {
	w.mu.Lock()
	defer w.mu.Unlock()
	member := w.members[node]
	if member == nil || term != w.term {
		return t
	}
	t.Median = member.recent.median(now)
	if now.Sub(member.longest.ended) <= longestAckAgeMax {
		t.Longest = member.longest.took
	}
	if member.index != 0 {
		t.Longest = max(t.Longest, now.Sub(member.sentAt))
	}
	return t
}

// AckTimes returns the times of another member. They are unknown unless this node is the leader.
func (r *Replica) AckTimes(node uint64) AckTimes {
	leader := r.Leader()
	if !leader.Known || !leader.Self {
		return AckTimes{}
	}
	return r.acks.times(node, leader.Term, time.Now())
}

// onProgress is called with the last log index that a member has.
func (r *Replica) onProgress(node, index uint64) {
	r.compactor.recordProgress(node, index)
	r.acks.acknowledged(node, index, time.Now)
}
