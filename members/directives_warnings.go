package members

import (
	"fmt"
	"maps"
	"slices"

	"github.com/redoubt-db/redoubt/conf"
)

// uniformDirectives are lines of a node that have their full effect only if all members have them.
func uniformDirectives() [][2]string {
	return [][2]string{{"durability", "replicated"}, {"read-consistency", "lease"}}
}

func (g *Group) ownUniformDirectives() [][2]string {
	pairs := uniformDirectives()
	for i := range pairs {
		pairs[i][1] = g.Conf.String(pairs[i][0])
	}
	return pairs
}

// Warnings adds to conf.Set.Warnings those that depend on the group.
func (g *Group) Warnings() (list []string) {
	view := g.Conf.View()
	for _, name := range slices.Sorted(maps.Keys(g.configHistory.last)) {
		if d, ok := view.Lookup(name); ok && g.keepsRemovedLine(view, d.Name) {
			list = append(list, fmt.Sprintf("%s was removed from this node's configuration, but the group keeps %q. To go back to the "+
				"default, add the line with %q and restart", name, view.Canonical(d.Name), d.Default))
		}
	}
	members := g.Members()
	if t := g.JoinPlan.Timing; t != timingOf(view) && len(members) > 1 {
		list = append(list, fmt.Sprintf("This member still uses heartbeat-interval %d and election-timeout %d. Restart it to use the "+
			"group's values", t.HeartbeatInterval.Milliseconds(), t.ElectionTimeout.Milliseconds()))
	}
	for _, m := range members {
		peer, _ := g.LastStatus(m.NodeID)
		for _, p := range peer.UniformDirectives {
			for _, line := range uniformDirectives() {
				if p[0] == line[0] && p[1] != line[1] && view.String(line[0]) == line[1] {
					list = append(list, fmt.Sprintf("%s %s may have no effect, because %s has %q. Set it on all members",
						line[0], line[1], m.ClientAddress, p[1]))
				}
			}
		}
	}
	return list
}

func (g *Group) keepsRemovedLine(view *conf.View, name string) bool {
	_, isWritten := g.Conf.Written()[name]
	return !isWritten && g.configHistory.isRemoved(name, view.Canonical(name)) && !view.IsDefault(name)
}
