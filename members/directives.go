package members

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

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

// LoadDirectives reconciles this node's configuration with the log's at startup: values given to
// this process are written to the log, and the rest are adopted from it.
func (g *Group) LoadDirectives() error {
	logged := map[string]string{}
	open := g.machine.AwaitRLock() // the leader may be sending a snapshot just now
	if open {
		for _, p := range decodeDirectives(g.machine.Space().Config()) {
			logged[p[0]] = p[1]
		}
	}
	g.machine.RUnlock()
	if !open {
		return errNoState
	}
	var propose, adopt [][2]string
	view := g.Conf.View()
	defaults := conf.Default().View()
	last := g.readGiven()
	for _, d := range conf.Directives() {
		if !IsShared(&d) {
			continue
		}
		given := view.Canonical(d.Name)
		value, known := logged[d.Name]
		switch {
		case given != defaults.Canonical(d.Name) && given != value:
			propose = append(propose, [2]string{d.Name, given})
		case known && g.givenDirectives.resets(last, d.Name, defaults.Canonical(d.Name), value, view.Bool("reset-removed-directives")):
			propose = append(propose, [2]string{d.Name, defaults.Canonical(d.Name)})
		case known && value != given:
			adopt = append(adopt, [2]string{d.Name, value})
			if g.Conf.Given(d.Name) {
				g.logOverridden(d.Name, given, value)
			}
		}
	}
	if err := g.Conf.Adopt(adopt); err != nil {
		return fmt.Errorf("directives kept in the log do not fit this version: %w", err)
	}
	if len(propose) > 0 {
		if err := g.checkDatabaseCount(); err != nil {
			return err
		}
	}
	if updates := g.memoryUpdates(logged); len(updates) > 0 {
		g.Submit(ConfigRequest(updates), nil) // startup does not wait for it
	}
	if len(propose) > 0 {
		if err := g.SubmitAndWait(ConfigRequest(EncodeDirectives(view, propose))...); err != nil {
			return err
		}
	}
	g.logChanged(propose, logged)
	g.writeGiven(last)
	return nil
}

// logOverridden warns that a directive of this node's configuration is not in force.
func (g *Group) logOverridden(name, given, value string) {
	g.Log.Warn("This node was given another value than its cluster has. The cluster's value counts: CONFIG SET changes it for all members",
		"directive", name, "given", given, "cluster", value)
}

// memoryUpdates returns what the log does not know yet about the members' memory: the size for this
// node, and 0 for nodes that are no longer members. The member with the least memory limits what
// one request may write.
func (g *Group) memoryUpdates(logged map[string]string) (updates [][2]string) {
	own, has := keyspace.MemberMemoryDirective(g.replica.ID()), strconv.FormatInt(g.MemoryLimitBytes, 10)
	if logged[own] != has {
		updates = append(updates, [2]string{own, has})
	}
	members := g.replica.Membership()
	for _, name := range slices.Sorted(maps.Keys(logged)) {
		node, ok := keyspace.ParseMemberMemoryDirective(name)
		if _, is := members.Role(node); ok && !is && name != own && logged[name] != "0" {
			updates = append(updates, [2]string{name, "0"})
		}
	}
	return updates
}

// logChanged warns about directives that this startup has changed on all members. The initial
// directives of a new group do not count as changes.
func (g *Group) logChanged(changed [][2]string, before map[string]string) {
	defaults := conf.Default().View()
	for _, p := range changed {
		was, known := before[p[0]]
		if !known {
			was = defaults.Canonical(p[0])
		}
		if known || g.revision() > 0 {
			g.Log.Warn("This start changed a directive of the whole cluster. To keep values that CONFIG SET has set, start without "+
				"this directive", "directive", p[0], "was", was, "is", p[1])
		}
	}
}

// checkDatabaseCount refuses to lower the number of databases if a database beyond the new number
// has keys, as Redis does.
func (g *Group) checkDatabaseCount() error {
	defer g.machine.RUnlock()
	if !g.machine.AwaitRLock() {
		return errNoState
	}
	count, space := g.Conf.Int("databases"), g.machine.Space()
	if count >= int64(space.DatabaseCount) {
		return nil
	}
	for _, db := range space.Store.View().Databases() {
		view := g.machine.View(db.Database, g.Clock.Estimate(), false)
		if int64(db.Database) >= count && view.Len() > 0 {
			return fmt.Errorf("Data file was created with a Redis server configured to handle more than %d databases: number %d has "+
				"keys; start without databases to keep the cluster's %d",
				count, db.Database, space.DatabaseCount)
		}
	}
	return nil
}

// SyncDirectives adopts the changes that other nodes have made to shared directives.
func (g *Group) SyncDirectives() {
	var logged [][2]string
	if g.machine.RLock() {
		logged = decodeDirectives(g.machine.Space().Config())
	}
	g.machine.RUnlock()
	if len(logged) > 0 {
		g.Conf.SetAvailableMemory(g.smallestMemory(logged))
	}
	view := g.Conf.View()
	for _, p := range logged {
		d, ok := view.Lookup(p[0])
		if !ok || !IsShared(&d) || view.Canonical(p[0]) == p[1] {
			continue
		}
		if err := g.Conf.Adopt([][2]string{p}); err != nil {
			g.Log.Warn("a directive in the log is not valid in this version", "err", err)
		}
	}
}

// smallestMemory returns the bytes of the member with the least memory, or 0 if none knows its own.
func (g *Group) smallestMemory(logged [][2]string) int64 {
	smallest := g.MemoryLimitBytes
	for _, p := range logged {
		node, ok := keyspace.ParseMemberMemoryDirective(p[0])
		if !ok || node == g.replica.ID() {
			continue
		}
		if bytes, _ := strconv.ParseInt(p[1], 10, 64); bytes > 0 && (smallest == 0 || bytes < smallest) {
			smallest = bytes
		}
	}
	return smallest
}

// adoptGroupSettings adopts the group's memory limits and Raft timing, whatever this node
// was given. The same file or template may start the first member and one that joins years later,
// after an operator has changed these values. It does the same for the directives that releases
// before 0.4.0 accepted but did not log.
func (g *Group) adoptGroupSettings(logged [][2]string) error {
	view, defaults := g.Conf.View(), conf.Default().View()
	var adopt [][2]string
	for _, name := range []string{
		"maxmemory", "maxmemory-policy", "max-data-size", "evict-by-size", "evict-databases", "heartbeat-interval", "election-timeout",
		"list-max-listpack-size", "set-max-listpack-entries", "set-max-listpack-value",
	} {
		value := defaults.Canonical(name)
		for _, p := range logged {
			if p[0] == name {
				value = p[1]
			}
		}
		given := view.Canonical(name)
		if given == value {
			continue
		}
		adopt = append(adopt, [2]string{name, value})
		if g.Conf.Given(name) || given != defaults.Canonical(name) {
			g.logOverridden(name, given, value)
		}
	}
	return g.Conf.Adopt(adopt)
}

// checkDirectivesMatch rejects shared directives that were given to this node with values that
// differ from the group's. The error says which values to give.
func checkDirectivesMatch(view *conf.View, logged [][2]string) error {
	values := map[string]string{}
	for _, p := range logged {
		values[p[0]] = p[1]
	}
	defaults := conf.Default().View()
	var differ, use []string
	mutable := true
	for _, d := range conf.Directives() {
		if !IsShared(&d) {
			continue
		}
		given, standard := view.Canonical(d.Name), defaults.Canonical(d.Name)
		value, ok := values[d.Name]
		if !ok {
			value = standard
		}
		if given != standard && given != value {
			differ = append(differ, fmt.Sprintf("%s is %q here and %q in the cluster", d.Name, given, value))
			use = append(use, "--"+d.Name+" "+shellWord(value))
			mutable = mutable && d.Mutable
		}
	}
	if len(differ) == 0 {
		return nil
	}
	change := "CONFIG SET on any member"
	if !mutable {
		change = "a restart of any member with the other value"
	}
	return fmt.Errorf("cannot join: %s; start this node with %s, or without, since it takes over what the cluster has; %s "+
		"changes it for all",
		strings.Join(differ, ", "), strings.Join(use, " "), change)
}

// shellWord returns a value as it can be typed in a shell.
func shellWord(value string) string {
	if value == "" || strings.ContainsAny(value, " \"'\\$&|;<>()*?~#") {
		return "'" + strings.ReplaceAll(value, "'", `'\''`) + "'"
	}
	return value
}
