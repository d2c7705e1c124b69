package inmemory

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/simnode"
)

// deploy writes the configuration file of a node.
func (c *cache) deploy(n *simnode.Node, text string) {
	if err := os.WriteFile(n.Args[0], []byte("durability memory\n"+text), 0o600); err != nil {
		c.T.Fatal(err)
	}
}

func startFromTemplate(w *simnode.World, template string) *cache {
	list := simnode.IP(1) + ":" + simnode.Port + "," + simnode.IP(2) + ":" + simnode.Port + "," + simnode.IP(3) + ":" + simnode.Port
	c, dir := &cache{World: w}, w.NewDir()
	for range 3 {
		n := w.AddNode("--initial-cluster", list)
		n.Args = append([]string{filepath.Join(dir, n.IP+".conf")}, n.Args...)
		c.deploy(n, template)
		c.nodes = append(c.nodes, n)
		n.Start()
	}
	c.awaitService()
	return c
}

// A member that joins again has lost its record of what CONFIG REWRITE wrote. In memory, all but
// one join again when all restart.
func TestTemplateAfterJoinUndoesNoCommand(t *testing.T) {
	simnode.Run(t, func(w *simnode.World) {
		const template = "maxmemory 10mb\nhistory-max-changes 7777\n"
		c := startFromTemplate(w, template)
		chosen := strings.Fields("maxmemory 64000000 maxmemory-policy allkeys-lru evict-databases 0 history-max-changes 7777")
		c.nodes[0].Must(append([]string{"CONFIG", "SET"}, chosen...)...)
		c.nodes[0].Must("ACL", "SETUSER", "app", "on", ">secret")
		w.Advance(2 * time.Second)
		for _, n := range c.nodes {
			n.Must("CONFIG", "REWRITE")
		}
		c.restart(c.nodes...)
		for _, n := range c.nodes {
			c.deploy(n, template)
			c.restart(n)
		}
		last := c.nodes[2]
		for pair := range slices.Chunk(chosen, 2) {
			if got := last.Must("CONFIG", "GET", pair[0]).Texts(); !slices.Equal(got, pair) {
				w.T.Errorf("after the template, the group has %q, want %q", got, pair)
			}
		}
		if users := last.Must("ACL", "USERS").Texts(); !slices.Contains(users, "app") {
			w.T.Errorf("after the template, the group has the users %q", users)
		}

		c.deploy(last, "maxmemory 10mb\n")
		c.restart(last)
		if got := last.Must("CONFIG", "GET", "history-max-changes").Texts(); got[1] == "7777" {
			w.T.Errorf("the operator has removed a line, and the group still has %q", got)
		}
	})
}

// CONFIG REWRITE has only changed this line, so its removal is an edit at any member.
func TestRemovalOfRewrittenLineAfterJoin(t *testing.T) {
	simnode.Run(t, func(w *simnode.World) {
		c := startFromTemplate(w, "maxmemory 64mb\nmaxmemory-policy volatile-lru\n")
		for _, n := range c.nodes {
			n.Must("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
			w.Advance(2 * time.Second)
			n.Must("CONFIG", "REWRITE")
		}
		c.restart(c.nodes...)
		for _, n := range c.nodes {
			text, err := os.ReadFile(n.Args[0])
			if err != nil {
				w.T.Fatal(err)
			}
			c.deploy(n, strings.Replace(string(text), "maxmemory-policy allkeys-lru\n", "", 1))
		}
		var policies []string
		for _, n := range slices.Backward(c.nodes) { // the first one has resumed, and kept its record
			c.restart(n)
			policies = append(policies, n.Must("CONFIG", "GET", "maxmemory-policy").Texts()[1])
			n.Must("CONFIG", "SET", "maxmemory-policy", "allkeys-lfu")
		}
		if want := []string{"noeviction", "allkeys-lfu", "allkeys-lfu"}; !slices.Equal(policies, want) {
			w.T.Errorf("the restarts have left the policies %q, want %q", policies, want)
		}
	})
}

// The saved line has the rule -flushall, which has no effect, and is dropped when the file is read.
func TestNewPasswordInTemplateRestoresNoRight(t *testing.T) {
	simnode.Run(t, func(w *simnode.World) {
		c := startFromTemplate(w, "user shop on >old ~* +get +flushall\n")
		c.nodes[0].Must("ACL", "SETUSER", "shop", "-flushall")
		w.Advance(2 * time.Second)
		for _, n := range c.nodes {
			n.Must("CONFIG", "REWRITE")
		}
		c.restart(c.nodes...)
		last := c.nodes[2]
		c.deploy(last, "user shop on >new ~* +get +flushall\n")
		c.restart(last)
		last.Must("AUTH", "shop", "new")
		if got := last.Must("ACL", "DRYRUN", "shop", "FLUSHALL").Text; !strings.Contains(got, "no permissions") {
			w.T.Errorf("ACL DRYRUN of the revoked command answers %q", got)
		}
	})
}
