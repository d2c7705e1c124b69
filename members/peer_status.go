package members

import (
	"slices"
	"time"
)

// PeerStatus is the last answer of a member.
type PeerStatus struct {
	HelloReply
	Age time.Duration // since it arrived
	roundTripStats
	previousRunID    string // of the member's last process before this one; "" if that is not known
	hasExited        bool   // of a local member: its port has been closed since
	requestedAtNanos int64  // monotonic nanoseconds
	receivedAtNanos  int64  // monotonic nanoseconds
}

// LastStatus returns the last answer of a member, however old. It returns false if there was none.
func (g *Group) LastStatus(node uint64) (PeerStatus, bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	h, ok := g.peerStatus[node]
	h.Age = time.Duration(g.Clock.Mono() - h.receivedAtNanos)
	return h, ok
}

// RecentStatus returns the last answer of a member. It returns false if there was none within
// StatusAgeMax.
func (g *Group) RecentStatus(node uint64) (PeerStatus, bool) {
	h, ok := g.LastStatus(node)
	return h, ok && h.Age < StatusAgeMax
}

// Silence returns how long a member has not answered. If it never has, that is the time since this
// process learned of it.
func (g *Group) Silence(node uint64) time.Duration {
	h, _ := g.LastStatus(node)
	knownSince := g.learnOf(node)
	return time.Duration(g.Clock.Mono() - max(h.receivedAtNanos, knownSince))
}

// IsLost reports whether a member has neither answered nor called for so long that a voter would
// have the alarm LOST.
func (g *Group) IsLost(node uint64) bool {
	membership := g.replica.Membership()
	_, isMember := membership.Role(node)
	_, hasCalled := g.recentAddresses(node)
	return isMember && !hasCalled && g.Silence(node) >= lostAfter
}

// learnOf returns when it was first called for a node.
func (g *Group) learnOf(node uint64) (monoNanos int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if _, isKnown := g.knownSinceNanos[node]; !isKnown {
		g.knownSinceNanos[node] = g.Clock.Mono()
	}
	return g.knownSinceNanos[node]
}

// ExitedRunIDs returns the run IDs of other members' processes that have exited: another process
// has taken their place, or nothing listens at their address.
func (g *Group) ExitedRunIDs() (list []string) {
	closed := g.closedAddresses()
	for _, m := range g.AllMembers() {
		h, ok := g.LastStatus(m.NodeID)
		if h.previousRunID != "" {
			list = append(list, h.previousRunID)
		}
		if h.hasExited || ok && slices.Contains(closed, m.ClientAddress) {
			list = append(list, h.RunID)
		}
	}
	return list
}

// HighestKnownIndex returns the index of the last log entry that this node knows any member to
// have.
func (g *Group) HighestKnownIndex() uint64 {
	last := g.replica.Info().LastLogIndex
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, h := range g.peerStatus {
		last = max(last, h.AppliedIndex)
	}
	return last
}

// Staleness returns how old the data that a READONLY client reads here may be: the time since this
// node last had everything that the leader had.
func (g *Group) Staleness() time.Duration {
	if g.IsLeader() {
		return 0
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.catchUpTarget.at > 0 && g.replica.Applied() >= g.catchUpTarget.applied {
		g.caughtUpAtNanos, g.catchUpTarget.at = g.catchUpTarget.at, 0
	}
	return time.Duration(g.Clock.Mono() - g.caughtUpAtNanos)
}
