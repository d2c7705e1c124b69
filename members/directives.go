package members

import (
	"fmt"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/members/internal/settings"
)

// This file has what other packages need of package settings, besides Group.Settings.

// ExtendedPrefix is settings.ExtendedPrefix.
const ExtendedPrefix = settings.ExtendedPrefix

// IsShared is settings.IsShared.
func IsShared(d *conf.Directive) bool { return settings.IsShared(d) }

// ConfigRequest is settings.ConfigRequest.
func ConfigRequest(pairs [][2]string) [][]byte { return settings.ConfigRequest(pairs) }

// Warnings adds to conf.Set.Warnings those that depend on the group. files is the configuration as
// it is on disk.
func (g *Group) Warnings(files *conf.Set) []string {
	list, members := g.Settings.Warnings(files.Written()), g.Members()
	if t := g.JoinPlan.Timing; t != timingOf(g.Conf.View()) && len(members) > 1 {
		list = append(list, fmt.Sprintf("This member still uses heartbeat-interval %d and election-timeout %d. Restart it to use the "+
			"group's values", t.HeartbeatInterval.Milliseconds(), t.ElectionTimeout.Milliseconds()))
	}
	if role, wanted := g.role(), g.Conf.String("join-as"); role != 0 && g.JoinPlan.IsLocal != (wanted == roleLocal) {
		list = append(list, fmt.Sprintf("join-as %s has no effect, because this node's data directory has the role %s. To change the "+
			"role, start with an empty directory", wanted, RoleName(role)))
	}
	for _, m := range members {
		peer, _ := g.LastStatus(m.NodeID)
		list = append(list, g.Settings.PeerWarnings(m.ClientAddress, peer.UniformDirectives)...)
	}
	return list
}
