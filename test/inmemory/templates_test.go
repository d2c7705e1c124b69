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

// A member that joins again has lost its record of what CONFIG REWRITE wrote. In memory, all but
// one join again when all restart.
func TestTemplateAfterJoinUndoesNoCommand(t *testing.T) {
	simnode.Run(t, func(w *simnode.World) {
		dir := w.NewDir()
		deploy := func(n *simnode.Node, text string) string {
			path := filepath.Join(dir, n.IP+".conf")
			if err := os.WriteFile(path, []byte("durability memory\n"+text), 0o600); err != nil {
				w.T.Fatal(err)
			}
			return path
		}
		const template = "maxmemory 10mb\nhistory-max-changes 7777\n"
		list := simnode.IP(1) + ":" + simnode.Port + "," + simnode.IP(2) + ":" + simnode.Port + "," + simnode.IP(3) + ":" + simnode.Port
		c := &cache{World: w}
		for range 3 {
			n := w.AddNode("--initial-cluster", list)
			n.Args = append([]string{deploy(n, template)}, n.Args...)
			c.nodes = append(c.nodes, n)
			n.Start()
		}
		c.awaitService()
		chosen := strings.Fields("maxmemory 64000000 maxmemory-policy allkeys-lru evict-databases 0 history-max-changes 7777")
		c.nodes[0].Must(append([]string{"CONFIG", "SET"}, chosen...)...)
		c.nodes[0].Must("ACL", "SETUSER", "app", "on", ">secret")
		w.Advance(2 * time.Second)
		for _, n := range c.nodes {
			n.Must("CONFIG", "REWRITE")
		}
		c.restart(c.nodes...)
		for _, n := range c.nodes {
			deploy(n, template)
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

		deploy(last, "maxmemory 10mb\n")
		c.restart(last)
		if got := last.Must("CONFIG", "GET", "history-max-changes").Texts(); got[1] == "7777" {
			w.T.Errorf("the operator has removed a line, and the group still has %q", got)
		}
	})
}
