package members

import "slices"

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
	return slices.ContainsFunc(g.Members(), func(m Member) bool {
		return m.NodeID != g.replica.ID() && RoleName(m.Role) == roleVoter && g.IsServing(m)
	})
}
