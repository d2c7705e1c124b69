package readindex

import (
	"math"
	"time"

	"github.com/redoubt-db/redoubt/replica/internal/raftmsg"
)

// limitResponses keeps the leader from committing an entry that some holder of a lease lacks.
//
// Raft commits an entry when a quorum has acknowledged it. So an acknowledgement beyond the limit
// is lowered, which is still true, and is repeated with its real index when the limit has risen:
//
//	a has 8, b holds a lease and has 7      Raft learns: a has 7
//	b has 8, or its lease has expired       Raft learns: a has 8
//
// The leader's own acknowledgement needs no limit, since a leader that grants leases is no quorum
// by itself. An expired lease needs no timer, since each heartbeat brings responses.
func (t *Tracker) limitResponses(list []raftmsg.Message) []raftmsg.Message {
	l := &t.lastLeadership
	if l.term != t.term || l.term == 0 {
		return list
	}
	isAck := func(m *raftmsg.Message) bool {
		return m.Type == raftmsg.AppendResp && !m.Reject && m.Term == l.term
	}
	for i := range list {
		if m := &list[i]; isAck(m) {
			p := l.peer(m.From)
			p.matchIndex = max(p.matchIndex, m.Index)
		}
	}
	limit := uint64(math.MaxUint64)
	if l.newestRoundAt != 0 {
		now := t.o.Now()
		t.measureLag(now)
		t.measureWaits(now)
		limit = l.commitLimit(now)
	}
	for i := range list {
		if m := &list[i]; isAck(m) {
			p := l.peer(m.From)
			m.Index = min(m.Index, max(limit, p.raftMatchIndex))
			p.raftMatchIndex = max(p.raftMatchIndex, m.Index)
		}
	}
	for _, p := range l.peers {
		if index := min(p.matchIndex, limit); index > p.raftMatchIndex {
			p.raftMatchIndex = index
			list = append(list, raftmsg.Message{
				Type: raftmsg.AppendResp, From: p.id, To: t.o.SelfID, Term: l.term, Index: index,
			})
		}
	}
	return list
}

// commitLimit returns the last entry that may be committed. A membership change waits until no
// follower has a lease, since the promises behind that lease come from a quorum of the old voters.
func (l *leaderTermState) commitLimit(now time.Duration) uint64 {
	limit := uint64(math.MaxUint64)
	for _, p := range l.peers {
		if p.mayHoldLeaseUntil <= now {
			continue
		}
		if limit = min(limit, p.matchIndex); l.voters == nil {
			limit = min(limit, l.membershipIndex-1)
		}
	}
	return limit
}

// measureLag records how much later than a quorum each member acknowledges entries. That is how
// long it would delay writes as a holder.
func (t *Tracker) measureLag(now time.Duration) {
	l := &t.lastLeadership
	match := quorumValue(t, math.MaxUint64, func(p *peerLeaseState) uint64 { return p.matchIndex })
	advanced := match > l.quorumMatchIndex && match != math.MaxUint64
	if advanced {
		l.quorumMatchIndex = match
	}
	for _, p := range l.peers {
		if advanced && p.missingIndex == 0 {
			p.missingIndex, p.missingSince = match, now
		}
		if p.missingIndex != 0 && p.matchIndex >= p.missingIndex {
			p.missingIndex = 0
			t.recordLag(p, now-p.missingSince)
		}
	}
}
