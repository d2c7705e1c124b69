package server

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/process"
	"github.com/redoubt-db/redoubt/test/wire"
)

var settingsSeeds = flag.Uint64("settings-seeds", 1, "random sequences for each case of TestFilesFollowModel")

// settingModel has the rules of docs/operations.md for one setting. The value "" is a missing line.
type settingModel struct {
	inForce    string
	file, read [3]string // what each member's file has, and what the member last read or wrote
	lastEdit   string
	hadEdit    [3]bool   // the member has read or written lastEdit
	objection  [3]string // the unchanged line with which the member has restarted since the last change
}

func (m *settingModel) set(value string) { m.inForce, m.objection = value, [3]string{} }

func (m *settingModel) note(i int) {
	m.read[i] = m.file[i]
	m.hadEdit[i] = m.hadEdit[i] || m.read[i] == m.lastEdit
}

func (m *settingModel) save(i int) {
	m.file[i] = m.inForce
	m.note(i)
}

func (m *settingModel) load(i int) {
	if m.lastEdit, m.read[i] = m.file[i], m.file[i]; m.lastEdit != m.inForce {
		m.set(m.lastEdit)
	}
	for j := range m.read {
		m.hadEdit[j] = m.read[j] == m.lastEdit
	}
}

func (m *settingModel) restart(i int) {
	if line := m.file[i]; line != "" && line != m.read[i] && (line != m.lastEdit || m.hadEdit[i]) {
		m.load(i)
	}
	m.note(i)
}

// object is the rule that only directives have: an unchanged line wins when all voters have it.
func (m *settingModel) object(i, voters int) {
	if m.objection[i] = ""; m.file[i] != m.inForce && m.file[i] != "" {
		m.objection[i] = m.file[i]
		if !slices.ContainsFunc(m.objection[:voters], func(line string) bool { return line != m.file[i] }) {
			m.set(m.file[i])
		}
	}
}

// modelGroup runs each step on a group and on the models. The value of users is the name of the
// only user besides default, and that of limit is history-max-changes.
type modelGroup struct {
	settingsGroup
	hasACLFile   bool
	users, limit settingModel
}

func (g *modelGroup) do(i int, line string) {
	c := wire.MustDial(g.t, g.nodes[i].addr())
	defer c.Close()
	c.MustDo(g.t, strings.Fields(line)...)
}

// edit replaces the lines of a directive. An empty value removes them.
func (g *modelGroup) edit(path, name, value string) {
	text, _ := os.ReadFile(path)
	lines := slices.DeleteFunc(strings.Split(string(text), "\n"), func(l string) bool { return strings.HasPrefix(l, name+" ") })
	if value != "" {
		lines = append(lines, name+" "+value)
	}
	g.writeFile(path, strings.Join(lines, "\n")+"\n")
}

func (g *modelGroup) editUsers(i int, name string) {
	path := g.nodes[i].file
	if g.hasACLFile {
		path += ".acl"
	}
	g.edit(path, "user", name)
	g.users.file[i] = name
}

func (g *modelGroup) editLimit(i int, value string) {
	g.edit(g.nodes[i].file, "history-max-changes", value)
	g.limit.file[i] = value
}

func (g *modelGroup) join(user, limit string) {
	i, n := len(g.nodes), newGroupNode(g.t)
	g.nodes = append(g.nodes, n)
	n.file = g.writeFile(filepath.Join(g.t.TempDir(), "redoubt.conf"), "ballast-size 0")
	if g.hasACLFile {
		g.edit(n.file, "aclfile", n.file+".acl")
	}
	g.editUsers(i, user)
	g.editLimit(i, limit)
	if i == 0 {
		g.users.load(0)
		g.limit.set(limit)
	} else {
		g.edit(n.file, "join", g.nodes[0].addr())
	}
	g.users.note(i)
	g.limit.note(i)
	g.open(n)
	process.Await(g.t, "the member votes", func() bool { return len(n.replica.Membership().Voters) == i+1 })
}

func (g *modelGroup) open(n *groupNode) {
	if n.open(g.t); g.t.Failed() {
		g.t.FailNow()
	}
	srv := n.Server
	g.t.Cleanup(func() { srv.Close() })
}

// step returns what it has done.
func (g *modelGroup) step(r *rand.Rand, size int) string {
	user, limit := fmt.Sprint("u", r.IntN(3)), fmt.Sprint(1000+r.IntN(3))
	if len(g.nodes) == 0 || len(g.nodes) < size && r.IntN(3) == 0 {
		g.join(user, limit)
		return fmt.Sprint("a node joins with ", user, " and ", limit)
	}
	i, what := r.IntN(len(g.nodes)), ""
	switch choice := r.IntN(10); {
	case choice < 3:
		if choice == 0 && g.limit.lastEdit != "" {
			user, limit = g.users.lastEdit, g.limit.lastEdit
		} else if r.IntN(6) == 0 && !g.hasACLFile {
			user, limit = "", ""
		}
		what = fmt.Sprintf("its files are edited to %q and %q", user, limit)
		g.editUsers(i, user)
		g.editLimit(i, limit)
	case choice < 5:
		what = "commands set " + user + " and " + limit
		g.do(i, "ACL DELUSER "+g.users.inForce)
		g.do(i, "ACL SETUSER "+user)
		g.do(i, "CONFIG SET history-max-changes "+limit)
		if g.users.set(user); limit != g.limit.inForce {
			g.limit.set(limit)
		}
	case choice == 5:
		what = "CONFIG REWRITE"
		g.do(i, what)
		if g.limit.save(i); !g.hasACLFile {
			g.users.save(i)
		}
	case choice == 6 && g.hasACLFile:
		if what = "ACL SAVE"; r.IntN(3) > 0 {
			g.users.save(i)
		} else {
			what = "ACL LOAD"
			g.users.load(i)
		}
		g.do(i, what)
	default:
		what = "restart"
		g.nodes[i].Close()
		g.open(g.nodes[i])
		g.users.restart(i)
		g.limit.restart(i)
		g.limit.object(i, len(g.nodes))
	}
	return fmt.Sprintf("member %d: %s", i, what)
}

func TestFilesFollowModel(t *testing.T) {
	t.Parallel()
	for seed := range 4 * *settingsSeeds {
		size, hasACLFile := 1+int(seed&2), seed&1 != 0
		t.Run(fmt.Sprintf("seed=%d,members=%d,aclfile=%t", seed, size, hasACLFile), func(t *testing.T) {
			t.Parallel()
			g, r := &modelGroup{settingsGroup: settingsGroup{t: t}, hasACLFile: hasACLFile}, rand.New(rand.NewPCG(seed, 0))
			for range 70 {
				t.Log(g.step(r, size))
				g.catchUp()
				for i, n := range g.nodes {
					users, limit := n.users.All(), n.conf.View().Canonical("history-max-changes")
					if len(users) != 2 || users[1].Name != g.users.inForce || limit != g.limit.inForce {
						t.Fatalf("member %d has %v and %s, want %s and %s", i, users, limit, g.users.inForce, g.limit.inForce)
					}
				}
			}
		})
	}
}
