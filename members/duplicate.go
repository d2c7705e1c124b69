package members

import (
	"slices"
	"sync"

	"github.com/redoubt-db/redoubt/internal/nodeid"
)

// A node that starts on a copy of a member's directory has that member's ID. It looks like a member
// that has moved, except that the member still answers. So the others accept a new address only
// when the old one is closed, or has been silent for StatusAgeMax. Until then Raft sends nothing to
// the newcomer, which can therefore neither read nor write.

// identityGuard decides which process is the member with an ID.
type identityGuard struct {
	g *Group

	mu     sync.Mutex
	rivals map[uint64]rivalProcess
}

// rivalProcess has used a member's ID, and is not the process that last answered as that member.
type rivalProcess struct {
	runID          string
	firstSeenNanos int64
}

// admits reports whether a process with these addresses counts as the member. An empty raftAddress
// is not compared.
func (d *identityGuard) admits(node uint64, runID, clientAddress, raftAddress string) bool {
	g := d.g
	status, hasAnswered := g.LastStatus(node)
	known := status.member(node).Member
	for _, m := range g.machine.Members() {
		if known.NodeID == 0 && m.NodeID == node {
			known = m
		}
	}
	switch {
	case known.ClientAddress == "", hasAnswered && status.RunID == runID:
	case known.ClientAddress == clientAddress && (raftAddress == "" || known.RaftAddress == raftAddress):
	case !hasAnswered && slices.Contains(g.JoinPlan.MemberClientAddresses, clientAddress): // the log may not be applied yet
	default:
		return g.Silence(node) >= StatusAgeMax || slices.Contains(g.closedAddresses(), known.ClientAddress)
	}
	return true
}

// isDuplicate reports whether another process has answered as the member since the requester was
// first seen. Then both ran at the same time, so they do not share a directory.
func (d *identityGuard) isDuplicate(i helloRequest) bool {
	status, isRecent := d.g.RecentStatus(i.nodeID)
	if !isRecent || status.RunID == i.runID || nodeid.IsLocal(i.nodeID) { // the copy of a local member takes a new ID
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.rivals == nil {
		d.rivals = map[uint64]rivalProcess{}
	}
	if rival, ok := d.rivals[i.nodeID]; !ok || rival.runID != i.runID {
		d.rivals[i.nodeID] = rivalProcess{i.runID, d.g.Clock.Mono()}
	}
	return status.requestedAtNanos > d.rivals[i.nodeID].firstSeenNanos
}
