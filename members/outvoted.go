package members

import (
	"maps"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/internal/nodestate"
)

// The alarm CORRUPT does not say which data is right: it names all members if there is no majority.
// A member is outvoted if a quorum of the voters agree on other data. It is then out of service,
// and gives up the leadership, until the alarm is cleared.
//
// The result is recorded in the log, so that it outlasts a restart, and the loss of the voters that
// could confirm it. The member still campaigns, since it may have the only log that can win.

// outvotedPrefix comes before a node's ID in the name of a record. The value is "yes" or "".
const outvotedPrefix = "members/outvoted/"

const outvotedReason = "this member's data differs from that of a quorum: see the alarm CORRUPT"

// IsOutvoted reports whether a quorum has other data than a member. It takes no lock.
func (g *Group) IsOutvoted(node uint64) bool {
	nodes := g.outvotedNodes.Load()
	return nodes != nil && slices.Contains(*nodes, node)
}

// recordedOutvoted returns those of some nodes that have a record. ok is false while a snapshot
// replaces the state.
func (g *Group) recordedOutvoted(nodes []uint64) (list []uint64, ok bool) {
	if len(nodes) == 0 {
		return nil, true
	}
	defer g.machine.RUnlock()
	if !g.machine.RLock() {
		return nil, false
	}
	records := g.machine.Space().Config()
	for _, node := range nodes {
		if slices.Contains(records, [2]string{outvotedPrefix + FormatID(node), "yes"}) {
			list = append(list, node)
		}
	}
	return list, true
}

// updateOutvoted adopts what the log says.
func (g *Group) updateOutvoted() {
	nodes, ok := g.recordedOutvoted(g.Corrupted())
	if !ok {
		return
	}
	g.outvotedNodes.Store(&nodes)
	reason := ""
	if slices.Contains(nodes, g.replica.ID()) {
		reason = outvotedReason
	}
	if g.State.Set(nodestate.Outvoted, reason) && reason != "" {
		g.Log.Error("This member serves no data until it is repaired", "reason", reason)
	}
}

// recordOutvoted proposes a change of a node's record, unless the log has that already.
func (g *Group) recordOutvoted(node uint64, isOutvoted bool) {
	if recorded, _ := g.recordedOutvoted([]uint64{node}); isOutvoted == (len(recorded) > 0) {
		return
	}
	value := ""
	if isOutvoted {
		value = "yes"
	}
	g.Submit(ConfigRequest([][2]string{{outvotedPrefix + FormatID(node), value}}), nil)
}

// isOutvotedIn ignores the hashes of members that are outvoted themselves, so a quorum always
// remains in service.
func (g *Group) isOutvotedIn(c hashComparison, node uint64) bool {
	c.hashesByNode = maps.Clone(c.hashesByNode)
	maps.DeleteFunc(c.hashesByNode, func(other, _ uint64) bool { return other != node && g.IsOutvoted(other) })
	return c.isOutvoted(node, g.replica.Membership().Voters)
}

// OnAlarmsChanged is called when the log has raised or cleared an alarm. It does not block.
func (g *Group) OnAlarmsChanged() {
	select {
	case g.alarmChanges <- struct{}{}:
	default:
	}
}

// watchOutvoted runs until Stop.
func (g *Group) watchOutvoted() {
	for {
		leaderChanged := g.replica.Changed()
		g.updateOutvoted()
		if g.IsOutvoted(g.replica.ID()) {
			g.HandOver()
		}
		var again <-chan time.Time // nil without the alarm, so that an idle node is not woken
		if len(g.Corrupted()) > 0 || g.State.OutOfServiceReason() != "" {
			again = time.After(fastRoundInterval)
		}
		select {
		case <-again:
		case <-leaderChanged:
		case <-g.alarmChanges:
		case <-g.ctx.Done():
			return
		}
	}
}
