package server

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/race"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

var settingsSeeds = flag.Uint64("settings-seeds", 1, "random sequences for each case of TestFilesFollowModel")

// settingModel has the rules of docs/operations.md for one setting. The value "" is a missing line,
// or the default.
type settingModel struct {
	inForce    string
	file, read [3]string // what each member's file has, and what the member last read or wrote
	lastEdit   string
	hasEdit    bool
	hadEdit    [3]bool   // the member has read or written lastEdit
	objection  [3]string // the unchanged line with which the member has restarted since the last change

	statesDefault [3]bool // a rewrite has left a line with the default in the file
	hadLine       [3]bool // the member has last read or written a line, also one with the default
	isAdded       [3]bool // only a rewrite has put the line there
	hasLostAdded  bool    // the member that has just restarted had such a line, with the value in force
}

func (m *settingModel) set(value string) { m.inForce, m.objection = value, [3]string{} }

func (m *settingModel) note(i int) {
	m.read[i], m.hadLine[i] = m.file[i], m.file[i] != "" || m.statesDefault[i]
	m.hadEdit[i] = m.hadEdit[i] || m.read[i] == m.lastEdit
}

func (m *settingModel) save(i int) {
	m.statesDefault[i] = m.inForce == "" && (m.file[i] != "" || m.statesDefault[i])
	m.file[i] = m.inForce // a line with the default acts like none
	m.isAdded[i] = (m.file[i] != "" || m.statesDefault[i]) && (m.isAdded[i] || !m.hadLine[i])
	m.note(i)
}

func (m *settingModel) load(i int) {
	m.hasEdit = true
	if m.lastEdit, m.read[i] = m.file[i], m.file[i]; m.lastEdit != m.inForce {
		m.set(m.lastEdit)
	}
	for j := range m.read {
		m.hadEdit[j] = m.read[j] == m.lastEdit
	}
}

func (m *settingModel) restart(i, voters int) {
	isLost := m.isAdded[i] && m.file[i] == "" && !m.statesDefault[i]
	m.hasLostAdded = isLost && m.read[i] == m.inForce && m.inForce != ""
	m.isAdded[i] = m.isAdded[i] && !isLost && m.file[i] == m.read[i]
	switch line := m.file[i]; {
	case line == m.read[i]:
	case isLost:
		if voters == 1 {
			m.set("")
		}
	case line == "" && m.read[i] != m.inForce && m.read[i] != m.lastEdit: // the removed line had no effect
		if voters == 1 {
			m.set("")
		}
	case line != m.lastEdit || !m.hasEdit || m.hadEdit[i]:
		m.load(i)
	}
	m.note(i)
}

// object is the rule that only directives have: an unchanged line wins when all voters have it.
func (m *settingModel) object(i, voters int) {
	if voters == 1 && m.statesDefault[i] { // on a single node, that line wins too
		m.set("")
	}
	agreesToRemoval := m.hasLostAdded || !m.statesDefault[i] && slices.Contains(m.objection[:voters], "no line")
	if m.objection[i] = ""; m.file[i] != m.inForce && (m.file[i] != "" || agreesToRemoval) {
		m.objection[i] = cmp.Or(m.file[i], "no line")
		if !slices.ContainsFunc(m.objection[:voters], func(line string) bool { return line != m.objection[i] }) {
			m.set(m.file[i])
		}
	}
}

// modelGroup runs each step on a group and on the model of history-max-changes. The tests of
// package accounts do the same for users.
type modelGroup struct {
	settingsGroup
	limit settingModel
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

func (g *modelGroup) editLimit(i int, value string) {
	g.edit(g.nodes[i].file, "history-max-changes", value)
	g.limit.file[i], g.limit.statesDefault[i] = value, false
}

func (g *modelGroup) join(limit string) {
	i, n := len(g.nodes), newGroupNode(g.t)
	g.nodes = append(g.nodes, n)
	n.file = g.writeFile(filepath.Join(g.t.TempDir(), "redoubt.conf"), "ballast-size 0")
	g.editLimit(i, limit)
	if i == 0 {
		g.limit.set(limit)
	} else {
		g.edit(n.file, "join", g.nodes[0].addr())
	}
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
	limit := fmt.Sprint(1000 + r.IntN(3))
	if len(g.nodes) == 0 || len(g.nodes) < size && r.IntN(3) == 0 {
		g.join(limit)
		return "a node joins with " + limit
	}
	i, what := r.IntN(len(g.nodes)), ""
	switch choice := r.IntN(10); {
	case choice < 3:
		if choice == 0 && g.limit.lastEdit != "" {
			limit = g.limit.lastEdit
		} else if r.IntN(6) == 0 {
			limit = ""
		}
		what = fmt.Sprintf("its file is edited to %q", limit)
		g.editLimit(i, limit)
	case choice < 5:
		what = "CONFIG SET history-max-changes " + limit
		if g.do(i, what); limit != g.limit.inForce {
			g.limit.set(limit)
		}
	case choice == 5:
		what = "CONFIG REWRITE"
		g.do(i, what)
		g.limit.save(i)
	default:
		what = "restart"
		g.nodes[i].Close()
		g.open(g.nodes[i])
		g.limit.restart(i, len(g.nodes))
		g.limit.object(i, len(g.nodes))
	}
	return fmt.Sprintf("member %d: %s", i, what)
}

func TestFilesFollowModel(t *testing.T) {
	race.SkipSlow(t)
	t.Parallel()
	standard := conf.Default().View().Canonical("history-max-changes")
	for seed := range 2 * *settingsSeeds {
		size := 1 + 2*int(seed&1)
		t.Run(fmt.Sprintf("seed=%d,members=%d", seed, size), func(t *testing.T) {
			t.Parallel()
			g, r := &modelGroup{settingsGroup: settingsGroup{t: t}}, rand.New(rand.NewPCG(seed, 0))
			for range 70 {
				t.Log(g.step(r, size))
				g.catchUp()
				for i, n := range g.nodes {
					if limit := n.conf.View().Canonical("history-max-changes"); limit != cmp.Or(g.limit.inForce, standard) {
						t.Fatalf("member %d has %s, want %s", i, limit, g.limit.inForce)
					}
				}
			}
		})
	}
}
