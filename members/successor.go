package members

import "slices"

// Answers reports whether another member has answered the last RAFT HELLO.
func (g *Group) Answers(m Member) bool {
	_, recent := g.RecentStatus(m.NodeID)
	g.mu.Lock()
	defer g.mu.Unlock()
	return recent && g.helloErrsByAddress[m.ClientAddress] == nil
}

// IsServing reports whether another member answers, and is neither starting nor stopping.
func (g *Group) IsServing(m Member) bool {
	h, _ := g.LastStatus(m.NodeID)
	return g.Answers(m) && !h.Stopping && !h.Loading
}

// HasServingSuccessor reports whether another voter is serving.
func (g *Group) HasServingSuccessor() bool {
	return slices.ContainsFunc(g.Members(), func(m Member) bool {
		return m.NodeID != g.replica.ID() && RoleName(m.Role) == roleVoter && g.IsServing(m)
	})
}
