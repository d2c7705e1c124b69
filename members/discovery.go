package members

import (
	"slices"

	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/sm"
)

// A member's address comes from the member itself, from the log, or from the configuration at
// startup. Any of these may be out of date when nodes move, so this node tries all of them.

// receivedHello is the last introduction of a member.
type receivedHello struct {
	helloRequest
	receivedAtNanos   int64 // monotonic nanoseconds
	requestSinceNanos int64 // when this process first sent this request
}

// recordHello records a member that introduces itself. Raft reconnects to it if the current
// connection may be dead.
func (g *Group) recordHello(i helloRequest) {
	if i.nodeID == g.replica.ID() {
		return
	}
	if i.raftAddress != "" && g.replica.Address(i.nodeID) != i.raftAddress {
		g.replica.SetAddress(i.nodeID, i.raftAddress)
	}
	g.learnOf(i.nodeID)
	now := g.Clock.Mono()
	g.mu.Lock()
	last := g.lastHello[i.nodeID]
	since := last.requestSinceNanos
	if last.request != i.request || last.runID != i.runID {
		since = now
	}
	g.lastHello[i.nodeID] = receivedHello{i, now, since}
	g.mu.Unlock()
	if since == now && i.request != "" {
		select {
		case g.voterRequests <- struct{}{}:
		default:
		}
	}
	if last.mayBeDisconnected(i, now) {
		g.replica.Reconnect(i.nodeID)
	}
}

// mayBeDisconnected reports whether Raft's connection to a member may be dead. That is the case if
// the member is a new process, was silent for a while, or says hello for the first time. In the
// last case this node may have sent messages to an earlier process. An election between two
// followers needs that connection, and a vote that is lost on it costs half a second or more.
func (h *receivedHello) mayBeDisconnected(i helloRequest, now int64) bool {
	return h.nodeID == 0 || h.runID != i.runID || now-h.receivedAtNanos > int64(StatusAgeMax)
}

// recentAddresses returns the addresses that a member recently reported for itself. They take
// precedence over the log: a node that restarts replays old addresses, and a member that has moved
// cannot write its new ones to the log until the others have found it.
func (g *Group) recentAddresses(node uint64) (addresses helloRequest, ok bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	at := g.Clock.Mono() - int64(StatusAgeMax)
	if m, known := g.lastHello[node]; known && m.receivedAtNanos > at && m.raftAddress != "" && m.clientAddress != "" {
		addresses = m.helloRequest
		at = m.receivedAtNanos
		ok = true
	}
	if h, known := g.peerStatus[node]; known && h.receivedAtNanos > at {
		for _, m := range h.Members {
			if m.NodeID == node && m.RaftAddress != "" && m.ClientAddress != "" {
				addresses, ok = helloRequest{nodeID: node, raftAddress: m.RaftAddress, clientAddress: m.ClientAddress}, true
			}
		}
	}
	return addresses, ok
}

// targets returns the client addresses of the other members: those in the log, those that members
// reported themselves, and the fallback addresses. The last are omitted only if every member has
// been in contact recently. A known leader is not enough for that: its messages arrive here, but
// the answers may go to its old address.
func (g *Group) targets() (list []string) {
	own := g.replica.ID()
	membership := g.replica.Membership()
	lost := false
	for _, m := range g.loggedMembers() {
		if _, ok := membership.Role(m.NodeID); !ok || m.NodeID == own {
			continue
		}
		if m.ClientAddress != "" {
			list = append(list, m.ClientAddress)
		}
		addresses, ok := g.recentAddresses(m.NodeID)
		if ok {
			list = append(list, addresses.clientAddress)
		}
		lost = lost || !ok
	}
	if lost || len(list) == 0 || !g.replica.Leader().Known {
		list = append(list, g.fallbackAddresses()...)
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// fallbackAddresses returns the members' addresses at startup, and the addresses that other members
// have for them. When all have moved, two members find each other through a third that both know.
func (g *Group) fallbackAddresses() []string {
	list := slices.Clone(g.JoinPlan.MemberClientAddresses)
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, h := range g.peerStatus {
		for _, m := range h.Members {
			if m.NodeID != g.replica.ID() && m.ClientAddress != "" && m.Role != replica.Local {
				list = append(list, m.ClientAddress)
			}
		}
	}
	return list
}

// SetAddresses gives Raft the addresses of the members in a list. An address that a member
// recently reported for itself takes precedence over the list. SetAddresses does nothing before
// Start, which calls it.
func (g *Group) SetAddresses(list []sm.Member) {
	if !g.Running() {
		return
	}
	for _, m := range list {
		if m.NodeID == g.replica.ID() {
			continue
		}
		if addresses, ok := g.recentAddresses(m.NodeID); ok {
			m.RaftAddress = addresses.raftAddress
		}
		g.learnOf(m.NodeID)
		g.replica.SetAddress(m.NodeID, m.RaftAddress)
	}
}
