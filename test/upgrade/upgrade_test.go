package upgrade

import (
	"flag"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/release"
	"github.com/redoubt-db/redoubt/test/lib/seeding"
)

var (
	previous = flag.String("previous", "", `the release to upgrade from, which is "last" or its number`)
	oldPath  = flag.String("old", "", "the program of that release; by default it is built")
	program  = flag.String("program", "", "the program to upgrade to; by default it is built")
	changed  = flag.Int("changed", 0, "how often the cases are repeated with random changes of their arguments")
	seed     = flag.Uint64("seed", seeding.Or(0), "seed of those changes; 0 takes one from the clock")
)

const waitMax = time.Minute

func TestMain(m *testing.M) { os.Exit(process.Run(m)) }

// group is the members during the upgrade.
type group struct {
	*cluster.Rig
	t        *testing.T
	from     release.Release
	old, new string // the programs
}

func TestUpgrade(t *testing.T) {
	g := newGroup(t)
	a, b, c := g.Nodes[0], g.Nodes[1], g.Nodes[2]

	g.stage("the new program applies the log of the release again")
	g.sendCases(a, newCoverage())
	g.keepData(a)
	c.Kill()
	g.start(c, g.new)
	g.compare("after the first restart")

	g.stage("one new member, and an old leader")
	g.lead(a)
	g.sendEverything(c)
	g.sendChanged(c)
	g.sendCosts(c)
	g.killUnderWrites(c, g.new, a)

	g.stage("one new member, which leads")
	g.lead(c)
	if !testing.Short() {
		g.sendCases(a, newCoverage())
		g.killUnderWrites(b, g.old, c)
	}
	g.catchUpBySnapshot(a, g.old, c)

	g.stage("two new members")
	g.check(b.Stop(waitMax))
	g.start(b, g.new)
	g.lead(a)
	if !testing.Short() {
		g.catchUpBySnapshot(b, g.new, a)
		g.killUnderWrites(a, g.old, b)
	}
	if used, _ := g.semantics(c); used != g.from.Semantics {
		t.Fatalf("semantics version %d is in force while a member knows only %d", used, g.from.Semantics)
	}

	g.stage("the last member is replaced")
	g.killUnderWrites(a, g.new, c)
	g.check(process.Until(waitMax, func() error {
		for _, n := range g.Nodes {
			if used, known := g.semantics(n); used != known {
				return fmt.Errorf("%s is at semantics version %d, and knows %d", n.Name, used, known)
			}
		}
		return nil
	}))
	g.checkSearch()
	g.sendEverything(a)

	g.stage("all members are killed, and apply their logs again")
	g.restartAll()
	g.checkData(b)
	g.compareContent()
}

// newGroup forms a group of three members of the release.
func newGroup(t *testing.T, args ...string) *group {
	g := newEmptyGroup(t, args...)
	g.check(g.Form(3))
	return g
}

func newEmptyGroup(t *testing.T, args ...string) *group {
	if *previous == "" {
		t.Skip("it builds a release from the history of the repository: `make upgrade` runs it")
	}
	g := &group{t: t, old: *oldPath, new: *program}
	var err error
	g.from, err = release.Named(*previous)
	g.check(err)
	if g.from != release.Last() {
		t.Fatalf("there is no rolling upgrade from release %s; sm's golden test covers its log", g.from.Version)
	}
	if g.old == "" {
		g.old, err = g.from.Program()
		g.check(err)
	}
	dir, err := os.MkdirTemp("", "redoubt-upgrade-")
	g.check(err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the members' directories are kept in %s", dir)
		} else if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	if g.new == "" {
		g.new, err = process.Build(dir)
		g.check(err)
	}
	g.Rig, err = cluster.NewRig(dir, g.old, append([]string{"--ballast-size", "0"}, args...)...)
	g.check(err)
	t.Cleanup(func() {
		for _, n := range g.Running() {
			if t.Failed() {
				t.Logf("the log of %s ends with:\n%s", n.Name, n.Srv.Tail())
			}
		}
		g.Close()
	})
	return g
}

func (g *group) stage(text string) {
	g.t.Helper()
	g.t.Log(time.Now().Format(time.TimeOnly), text)
}

func (g *group) check(err error) {
	g.t.Helper()
	if err != nil {
		g.t.Fatal(err)
	}
}

func (g *group) start(n *cluster.Node, program string) {
	g.t.Helper()
	n.Binary = program
	g.check(n.Start())
}

// lead makes n the leader.
func (g *group) lead(n *cluster.Node) {
	g.t.Helper()
	g.check(process.Until(waitMax, func() error {
		info, err := n.Info()
		if err != nil || info["leader"] == info["node"] {
			return err
		}
		_, err = n.Do("RAFT", "TRANSFER", info["node"])
		return fmt.Errorf("%s does not lead: %v", n.Name, err)
	}))
}

// semantics returns the version in force, and the newest one that the member knows.
func (g *group) semantics(n *cluster.Node) (used, known uint64) {
	g.t.Helper()
	hello, err := n.Do("RAFT", "HELLO")
	g.check(err)
	used, err = strconv.ParseUint(hello.Fields()["semantics-used"], 10, 64)
	g.check(err)
	known, err = strconv.ParseUint(hello.Fields()["semantics"], 10, 64)
	g.check(err)
	return used, known
}

// killUnderWrites kills a member while a client of another one writes, and starts a program in its
// place. No acknowledged write may be lost.
func (g *group) killUnderWrites(victim *cluster.Node, program string, through *cluster.Node) {
	g.t.Helper()
	var acknowledged []string
	write := func(count int) {
		goal := len(acknowledged) + count
		for deadline := time.Now().Add(waitMax); len(acknowledged) < goal && time.Now().Before(deadline); {
			member := strconv.FormatInt(time.Now().UnixNano(), 10)
			if _, err := through.Do("SADD", "acknowledged", member); err == nil {
				acknowledged = append(acknowledged, member)
			}
		}
		if len(acknowledged) < goal {
			g.t.Errorf("%s takes no writes while %s is replaced", through.Name, victim.Name)
		}
	}
	write(20)
	done := make(chan struct{})
	go func() {
		defer close(done)
		write(100)
	}()
	victim.Kill()
	<-done
	g.start(victim, program)
	g.compare("after " + victim.Name + " was killed")
	reply, err := victim.Do(append([]string{"SMISMEMBER", "acknowledged"}, acknowledged...)...)
	g.check(err)
	for i, has := range reply.Elems {
		if has.Int != 1 {
			g.t.Fatalf("%s has lost the acknowledged write %d of %d", victim.Name, i+1, len(acknowledged))
		}
	}
}

// catchUpBySnapshot keeps a member down until the others have dropped the entries that it lacks.
func (g *group) catchUpBySnapshot(n *cluster.Node, program string, leader *cluster.Node) {
	g.t.Helper()
	g.lead(leader)
	n.Kill()
	megabyte := strings.Repeat("x", 1<<20)
	for range 70 { // a member keeps the last 64 MB of its log
		_, err := leader.Do("SET", "filler", megabyte)
		g.check(err)
	}
	g.keepData(leader)
	for _, other := range g.Running() {
		_, err := other.Do("RAFT", "SNAPSHOT")
		g.check(err)
	}
	g.start(n, program)
	g.compare("after " + n.Name + " got a snapshot")
	g.check(process.Until(waitMax, func() error {
		if !strings.Contains(n.Srv.Tail(), "Received a snapshot") {
			return fmt.Errorf("%s has caught up without a snapshot", n.Name)
		}
		return nil
	}))
	g.checkData(n)
	g.compareContent()
}

func (g *group) restartAll() {
	g.t.Helper()
	g.keepData(g.Nodes[0])
	g.compare("before all were killed")
	g.Close()
	for _, n := range g.Nodes {
		n.Binary = g.new
		g.check(n.Launch())
	}
	for _, n := range g.Nodes {
		g.check(n.Srv.WaitReady(waitMax))
	}
	g.compare("after all were killed")
}

// compare waits until the members have the same revision and the same hash of all changes. If they
// never do, it shows the stored replies that differ.
func (g *group) compare(when string) {
	g.t.Helper()
	deadline := time.Now().Add(waitMax)
	for {
		revisions, hashes := map[string]bool{}, map[string]bool{}
		var states []string
		for _, n := range g.Running() {
			_, _ = n.Do("EXISTS", "k") // a read waits until the member has applied what is committed
			info, err := n.Revision()
			g.check(err)
			revisions[info["current"]], hashes[info["hash"]] = true, true
			states = append(states, fmt.Sprintf("%s has revision %s, hash %s", n.Name, info["current"], info["hash"]))
		}
		if len(revisions) == 1 && len(hashes) == 1 {
			return
		}
		if differ := g.differentReplies(); differ != "" || time.Now().After(deadline) {
			g.t.Fatalf("the members differ %s: %s\n%s", when, strings.Join(states, "; "), differ)
		}
	}
}

// differentReplies returns the first lines in which the replies that scripts have stored differ
// between members.
func (g *group) differentReplies() string {
	const linesMax = 10
	var first, shown []string
	for i, n := range g.Running() {
		c := g.dial(n)
		c.do("SELECT", release.RepliesDatabase)
		var lines []string
		for _, item := range c.do("LRANGE", release.RepliesKey, "0", "-1").Elems {
			lines = append(lines, strings.Split(item.Text, "\n")...)
		}
		if c.Close(); i == 0 {
			first = lines
		}
		for at := 0; at < min(len(first), len(lines)) && len(shown) < linesMax; at++ {
			if first[at] != lines[at] {
				shown = append(shown, fmt.Sprintf("%s: %.600q\n%s: %.600q", g.Running()[0].Name, first[at], n.Name, lines[at]))
			}
		}
	}
	return strings.Join(shown, "\n")
}

// compareContent compares the hashes of all keys, which a snapshot does not hand over, and checks
// that no member has noticed a difference.
func (g *group) compareContent() {
	g.t.Helper()
	info, err := g.Nodes[0].Revision()
	g.check(err)
	hashes := map[string]bool{}
	for _, n := range g.Nodes {
		hash, err := n.Do("RAFT", "HASH", info["current"], "0", "0")
		g.check(err)
		hashes[hash.String()] = true
		alarms, err := n.Do("RAFT", "ALARM", "LIST")
		if g.check(err); strings.Contains(alarms.String(), "CORRUPT") {
			g.t.Fatalf("%s has the alarms %v", n.Name, alarms)
		}
	}
	if len(hashes) != 1 {
		g.t.Fatalf("the content at revision %s has the hashes %v", info["current"], hashes)
	}
}
