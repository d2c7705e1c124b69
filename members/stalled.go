package members

import (
	"fmt"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/internal/health"
	"github.com/redoubt-db/redoubt/members/alarm"
	"github.com/redoubt-db/redoubt/replica"
)

// A member that answers RAFT HELLO may still get no entries, for example if a firewall closes only
// its Raft port. Its applied index shows that, whatever the cause and its version: the leader
// proposes an entry every ten seconds even without writes.
const (
	stalledAfter = 10 * time.Second
	// copyStalledAfter is for a learner that is starting, and that the leader reaches. Its index
	// stays the same until it has loaded its first snapshot.
	copyStalledAfter = 2 * time.Minute
)

// applyProgress is what the rounds of RAFT HELLO have shown about one member.
type applyProgress struct {
	appliedIndex uint64
	stalledSince time.Duration // since it has been at this index while another member was ahead; 0 if none is
}

// advance returns the progress after a round. highest is the highest applied index of any member.
func (p applyProgress) advance(applied, highest uint64, now time.Duration) applyProgress {
	switch {
	case applied >= highest:
		return applyProgress{applied, 0}
	case applied != p.appliedIndex || p.stalledSince == 0:
		return applyProgress{applied, now}
	}
	return p
}

// trackProgress is called after each round.
func (g *Group) trackProgress() {
	own := g.replica.ID()
	applied, highest := map[uint64]uint64{own: g.replica.Applied()}, g.replica.Applied()
	hasLeader := g.replica.Leader().Known
	for _, m := range g.Members() {
		if h, ok := g.RecentStatus(m.NodeID); ok && m.NodeID != own {
			applied[m.NodeID], highest = h.AppliedIndex, max(highest, h.AppliedIndex)
			hasLeader = hasLeader || h.LeaderID != 0
		}
	}
	if !hasLeader { // no member continues
		clear(applied)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	next := make(map[uint64]applyProgress, len(applied))
	for node, index := range applied {
		next[node] = g.progressByNode[node].advance(index, highest, g.Clock.Up())
	}
	g.progressByNode = next
}

// stalledAlarms suspects the network, unless the member has raised an alarm with the cause itself.
func (g *Group) stalledAlarms(m Member, raised []alarm.Alarm) []alarm.Alarm {
	if m.Role == replica.Local && g.State.IsStarting() { // it may wait for the snapshots of others
		return nil
	}
	if slices.ContainsFunc(raised, func(a alarm.Alarm) bool { return a.NodeID == m.NodeID && a.Name == health.Stalled }) {
		return nil
	}
	g.mu.Lock()
	p := g.progressByNode[m.NodeID]
	g.mu.Unlock()
	limit := stalledAfter
	if h, _ := g.LastStatus(m.NodeID); m.Role == replica.Learner && h.Loading && h.LeaderID != 0 {
		limit = copyStalledAfter
	}
	if p.stalledSince == 0 || g.Clock.Up()-p.stalledSince < limit {
		return nil
	}
	return []alarm.Alarm{{Name: health.Stalled, NodeID: m.NodeID, Reason: fmt.Sprintf("this member answers, but stays at log index %d "+
		"while the others continue: check that they can reach its Raft port %s, unless it is loading a snapshot",
		p.appliedIndex, m.RaftAddress)}}
}
