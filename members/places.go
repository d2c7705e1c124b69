package members

import (
	"slices"

	"github.com/redoubt-db/redoubt/sm"
)

// A member is reached where it says itself, where the log says, or where the configuration said at the start. Any of these may be out of date when nodes move, so this node
// asks at all of them.

// met is the last introduction of a member.
type met struct {
	introduction
	at int64 // monotonic nanoseconds
}

// meet takes note of a member that introduces itself. Raft makes a new connection to it if the present one may be dead.
func (g *Group) meet(i introduction) {
	if i.node == g.replica.ID() {
		return
	}
	if i.raft != "" && g.replica.Address(i.node) != i.raft {
		g.replica.SetAddress(i.node, i.raft)
	}
	now := g.Clock.Mono()
	g.mu.Lock()
	last := g.met[i.node]
	g.met[i.node] = met{i, now}
	g.mu.Unlock()
	if last.mayBeCut(i, now) {
		g.replica.Relink(i.node)
	}
}

// mayBeCut tells whether Raft's connection to a member may be dead. It may be if the member is a new process, or was silent for a while, or says hello for the first time.
// In the last case this node may have sent messages to an earlier process. An election between two followers needs that connection, and a vote that is lost on it
// costs half a second and more.
func (m *met) mayBeCut(i introduction, now int64) bool {
	return m.node == 0 || m.run != i.run || now-m.at > int64(Fresh)
}

// said returns the addresses that a member gave lately for itself. They count for more than the log: a node that starts again replays old addresses, and a member that has moved
// cannot write its new ones into the log before it is found there.
func (g *Group) said(node uint64) (place introduction, ok bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	at := g.Clock.Mono() - int64(Fresh)
	if m, known := g.met[node]; known && m.at > at && m.raft != "" && m.client != "" {
		place, at, ok = m.introduction, m.at, true
	}
	if h, known := g.heard[node]; known && h.at > at {
		for _, m := range h.Members {
			if m.Node == node && m.Raft != "" && m.Client != "" {
				place, ok = introduction{node: node, raft: m.Raft, client: m.Client}, true
			}
		}
	}
	return place, ok
}

// targets returns the client addresses of the others: those of the log, those that members named themselves, and hearsay. Hearsay is left out only if each member was heard
// of lately. A known leader does not suffice for that: its messages arrive here, but the answers may go to where it was before.
func (g *Group) targets() (list []string) {
	own := g.replica.ID()
	membership := g.replica.Membership()
	lost := false
	for _, m := range g.machine.Members() {
		if _, ok := membership.Role(m.Node); !ok || m.Node == own {
			continue
		}
		if m.Client != "" {
			list = append(list, m.Client)
		}
		place, ok := g.said(m.Node)
		if ok {
			list = append(list, place.client)
		}
		lost = lost || !ok
	}
	if lost || len(list) == 0 || !g.replica.Leader().Known {
		list = append(list, g.hearsay()...)
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// hearsay returns where members were at the start, and where other members take them to be. When all have moved, one member that both know brings two together.
func (g *Group) hearsay() []string {
	list := slices.Clone(g.Origin.Contacts)
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, h := range g.heard {
		for _, m := range h.Members {
			if m.Node != g.replica.ID() && m.Client != "" {
				list = append(list, m.Client)
			}
		}
	}
	return list
}

// Place tells Raft the addresses of the members in a list. An address that a member gave lately for itself counts for more than that in the list. Place does
// nothing before Start, which calls it.
func (g *Group) Place(list []sm.Member) {
	if !g.Running() {
		return
	}
	for _, m := range list {
		if m.Node == g.replica.ID() {
			continue
		}
		if place, ok := g.said(m.Node); ok {
			m.Raft = place.raft
		}
		g.replica.SetAddress(m.Node, m.Raft)
	}
}
