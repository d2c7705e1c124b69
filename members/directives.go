package members

import (
	"errors"
	"maps"
	"slices"
	"strconv"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/keyspace"
)

// Directives that apply to the whole group are stored in the log, and each node adopts them from
// there.

// errNoState is returned where this node's state is needed and cannot be read.
var errNoState = errors.New("the state of this node is not open")

// IsShared reports whether a directive applies to the whole group.
func IsShared(d *conf.Directive) bool { return d.Scope == conf.Cluster && d.Meaning == conf.Active }

// ValueBefore4 returns the value of a directive as releases before 0.4.0 know it. They would take a
// limit of 0 for scripts literally.
func ValueBefore4(name, value string) string {
	switch {
	case value != "0":
	case name == "script-steps-max":
		return strconv.Itoa(keyspace.DefaultScriptSteps)
	case name == "script-memory-max":
		return strconv.Itoa(keyspace.DefaultScriptBytes)
	}
	return value
}

// ConfigRequest returns the request that writes shared directives to the log.
func ConfigRequest(pairs [][2]string) [][]byte {
	args := [][]byte{[]byte(command.Configure)}
	for _, p := range pairs {
		args = append(args, []byte(p[0]), []byte(p[1]))
	}
	return args
}

// EncodeChange returns the pairs with which CONFIG SET writes directives to the log.
func (g *Group) EncodeChange(changes [][2]string) [][2]string {
	return g.logged().encodeChange(g.Conf.View(), changes)
}

// logged returns nil while a snapshot replaces the state.
func (g *Group) logged() loggedDirectives {
	defer g.machine.RUnlock()
	if !g.machine.RLock() {
		return nil
	}
	return newLoggedDirectives(g.machine.Space().Config())
}

// SyncDirectives adopts the changes that other nodes have made to shared directives.
func (g *Group) SyncDirectives() {
	g.syncDirectivesMu.Lock()
	defer g.syncDirectivesMu.Unlock()
	logged := g.logged()
	if len(logged) > 0 {
		g.Conf.SetAvailableMemory(g.percentageBase(logged))
		g.clearObsoleteMark(logged)
	}
	view := g.Conf.View()
	for _, name := range slices.Sorted(maps.Keys(logged)) {
		d, ok := view.Lookup(name)
		if !ok || !IsShared(&d) || view.Canonical(name) == logged[name] {
			continue
		}
		if err := g.Conf.Adopt([][2]string{{name, logged[name]}}); err != nil {
			g.Log.Warn("a directive in the log is not valid in this version", "err", err)
		}
	}
}
