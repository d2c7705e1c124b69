package members

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/redoubt-db/redoubt/members/internal/lifecycle"
	"github.com/redoubt-db/redoubt/replica"
)

// This file has the leader's part of replace-lost-voters: see lifecycle.Replacement. The part of
// the other members is in voter_requests.go.

// requestPollInterval is how often a leader decides while a member waits for it.
const requestPollInterval = 25 * time.Millisecond

// ackProgress is what a leader has seen of one member's acknowledgements. Times are those of
// LogClock.Up.
type ackProgress struct {
	since       time.Duration // when this leader first looked
	targetIndex uint64        // the commit index ...
	targetAt    time.Duration // ... at this time
	currentAt   time.Duration // the member has all that was committed then
}

// advance returns the progress after a look at the member's match index.
func (p ackProgress) advance(match, commit uint64, now time.Duration) ackProgress {
	switch {
	case match >= commit:
		return ackProgress{p.since, commit, now, now}
	case match >= p.targetIndex:
		return ackProgress{p.since, commit, now, p.targetAt}
	}
	return p
}

// voterManager changes the voters while this node is the leader. One goroutine uses it.
type voterManager struct {
	*Lifecycle
	term      uint64
	progress  map[uint64]ackProgress // of this term
	voters    []uint64
	changedAt time.Duration // when voters last changed
}

// managesVoters reports whether a member changes the voters when it is the leader.
func (g *Group) managesVoters(node uint64) bool {
	if node == g.replica.ID() {
		return g.Conf.Int("replace-lost-voters") > 0
	}
	h, _ := g.LastStatus(node)
	return h.ManagesVoters
}

// step makes the next change, if any. It reports whether it should soon be called again.
func (m *voterManager) step() (isUrgent bool, err error) {
	g, view := m.g, m.g.Conf.View()
	r := lifecycle.Replacement{LostAfter: time.Duration(view.Int("replace-lost-voters")) * time.Second,
		ExpectedVoters: int(view.Int("expected-voters"))}
	records, isOpen := m.records()
	var size int // without the directive the record would go out of date, so it is cleared
	var change lifecycle.Change
	if r.LostAfter > 0 {
		peers := m.observe()
		size = r.Size(records.size, peers)
		change = r.Next(size, peers)
		isUrgent = slices.ContainsFunc(peers, func(p lifecycle.Peer) bool {
			return p.IsLearner && p.Asks(lifecycle.Promote) || p.Asks(lifecycle.Leave)
		})
	}
	switch {
	case !isOpen:
		return false, nil
	case size != records.size:
		return true, m.record(sizeRecord, strconv.AppendInt(nil, int64(size), 10))
	case change.ID == 0:
		return isUrgent, nil
	}
	ctx, cancel := context.WithTimeout(g.ctx, ChangeMax)
	defer cancel()
	if change.IsPromotion {
		return true, g.replica.Promote(ctx, change.ID)
	}
	g.Log.Warn("Removing a member, since "+change.Reason, "member", FormatID(change.ID), "voters", size)
	return true, m.remove(ctx, change.ID, true)
}

// observe returns the members, with what Raft knows about them.
func (m *voterManager) observe() []lifecycle.Peer {
	g, now := m.g, m.g.Clock.Up()
	if term := g.replica.Leader().Term; term != m.term {
		m.term, m.progress = term, nil
	}
	if voters := g.replica.Membership().Voters; !slices.Equal(voters, m.voters) {
		m.voters, m.changedAt = voters, now
	}
	peers, next := g.peers(), map[uint64]ackProgress{}
	for i := range peers {
		p := &peers[i]
		if p.ID == g.replica.ID() {
			continue
		}
		match, commit := g.replica.MatchIndex(p.ID)
		progress, isKnown := m.progress[p.ID]
		if !isKnown {
			progress = ackProgress{since: now}
		}
		progress = progress.advance(match, commit, now)
		next[p.ID], p.SilentFor = progress, now-progress.since
		if age, hasContact := g.replica.LastContact(p.ID); hasContact {
			p.SilentFor = min(p.SilentFor, age)
			p.ConfirmedAgo = max(age, now-progress.currentAt)
		} else {
			p.ConfirmedAgo = now
		}
		p.LagsFor = now - progress.targetAt
		p.IsServing = p.IsServing && p.ConfirmedAgo < now-m.changedAt // not one that was killed before the last promotion
	}
	m.progress = next
	return peers
}

// peers returns the members, with what RAFT HELLO has shown about them.
func (g *Group) peers() (list []lifecycle.Peer) {
	closed := g.closedAddresses()
	for _, m := range g.Members() {
		p := lifecycle.Peer{ID: m.NodeID, IsLearner: m.Role == replica.Learner, IsServing: !g.isStopping(), IsStopping: g.isStopping()}
		if m.NodeID != g.replica.ID() {
			h, _ := g.LastStatus(m.NodeID)
			p.IsServing, p.HasExited = g.IsServing(m), slices.Contains(closed, m.ClientAddress)
			p.IsStopping, p.ExitsUnasked = h.Stopping, h.Stopping && !h.ManagesVoters
			g.mu.Lock()
			hello, now := g.lastHello[m.NodeID], g.Clock.Mono()
			g.mu.Unlock()
			p.Request, p.RequestAge = hello.request, time.Duration(now-hello.requestSinceNanos)
			p.HelloAge = time.Duration(now - hello.receivedAtNanos)
		}
		list = append(list, p)
	}
	return list
}
