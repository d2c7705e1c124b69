package members

import "slices"

// successorCandidate is another voter that has reported its status recently.
type successorCandidate struct {
	nodeID, appliedIndex uint64
	isServing            bool
}

// IsServing reports whether another member has answered the last RAFT HELLO, and is neither
// starting nor stopping.
func (g *Group) IsServing(m Member) bool {
	h, recent := g.RecentStatus(m.NodeID)
	g.mu.Lock()
	defer g.mu.Unlock()
	return recent && !h.Stopping && !h.Loading && g.helloErrsByAddress[m.ClientAddress] == nil
}

// HasServingSuccessor reports whether another voter is serving.
func (g *Group) HasServingSuccessor() bool {
	return slices.ContainsFunc(g.successorCandidates(), func(c successorCandidate) bool { return c.isServing })
}

func (g *Group) successorCandidates() (list []successorCandidate) {
	for _, m := range g.Members() {
		if h, ok := g.RecentStatus(m.NodeID); ok && m.NodeID != g.replica.ID() && RoleName(m.Role) == roleVoter {
			list = append(list, successorCandidate{m.NodeID, h.AppliedIndex, g.IsServing(m)})
		}
	}
	return list
}

// bestSuccessor prefers a voter that is serving, and then the highest applied index. It returns 0
// if there is no candidate.
func bestSuccessor(candidates []successorCandidate) uint64 {
	var best successorCandidate
	for _, c := range candidates {
		if c.isServing && !best.isServing || c.isServing == best.isServing && c.appliedIndex >= best.appliedIndex {
			best = c
		}
	}
	return best.nodeID
}
