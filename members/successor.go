package members

// successorCandidate is another voter that has reported its status recently.
type successorCandidate struct {
	nodeID, appliedIndex uint64
	isServing            bool // it has answered the last RAFT HELLO, and neither starts nor stops
}

func (g *Group) successorCandidates() (list []successorCandidate) {
	for _, m := range g.Members() {
		if h, ok := g.RecentStatus(m.NodeID); ok && m.NodeID != g.replica.ID() && RoleName(m.Role) == roleVoter {
			g.mu.Lock()
			answers := g.helloErrsByAddress[m.ClientAddress] == nil
			g.mu.Unlock()
			list = append(list, successorCandidate{m.NodeID, h.AppliedIndex, answers && !h.Stopping && !h.Loading})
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
