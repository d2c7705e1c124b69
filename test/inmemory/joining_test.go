package inmemory

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/backup"
	"github.com/redoubt-db/redoubt/test/lib/simnode"
)

func hasLogged(w *simnode.World, n *simnode.Node, text string) bool {
	return slices.ContainsFunc(w.Log(), func(line string) bool { return strings.Contains(line, n.IP+" ") && strings.Contains(line, text) })
}

// The quorum is lost after an emptied node has found the group, and before the group has added it.
func TestNodeThatBeganToJoinFollowsRecover(t *testing.T) {
	for name, args := range map[string][]string{"store": nil, "replicated": cacheArgs("replicated"), "memory": cacheArgs("memory")} {
		t.Run(name, func(t *testing.T) {
			simnode.Run(t, func(w *simnode.World) {
				c := &cache{World: w, nodes: w.StartGroup(3, args...)}
				w.Advance(2 * time.Second)
				c.leaderFirst()
				survivor := c.nodes[0]
				emptied := c.nodes[1]
				oldGroup := c.groupOf(survivor)
				c.loseMachine(c.nodes[2])
				emptied.Kill()
				emptied.LoseDisk()
				emptied.Start()
				w.Advance(5 * time.Second)
				if got := c.groupOf(emptied); got != oldGroup {
					w.T.Fatalf("the emptied node joins %q, want %s", got, oldGroup)
				}

				survivor.Stop()
				tool := backup.Tool{Log: slog.New(slog.DiscardHandler), Fatal: func(reason string) { w.T.Error(reason) }}
				if _, err := tool.Recover(survivor.Dir(), 0, 0); err != nil {
					w.T.Fatal(err)
				}
				survivor.Start()
				c.awaitService()
				survivor.Must("SET", "k", "recovered")
				if got := emptied.Must("GET", "k").Text; got != "recovered" {
					w.T.Errorf("GET = %q at the node that has joined", got)
				}
			})
		})
	}
}

// A local member checks that it can join before it discards its copy, and has no login for that.
func TestLocalMemberFollowsResumeWithoutLogin(t *testing.T) {
	simnode.Run(t, func(w *simnode.World) {
		c := startCache(w, 3, "memory")
		local := c.addLocal()
		all := append(slices.Clone(c.nodes), local)
		servesAll := func() bool {
			return !slices.ContainsFunc(all, func(n *simnode.Node) bool { return !servesWith(w, n, "pw") })
		}
		for _, n := range all {
			w.Advance(2 * time.Second)
			n.Stop()
			n.Args = append(n.Args, "--requirepass", "pw")
			n.Start()
			w.Await(promisedTime, "the restarted node serves", func() bool { return servesWith(w, n, "pw") })
		}
		w.Advance(2 * time.Second)
		for _, n := range c.nodes {
			n.Kill()
		}
		for _, n := range c.nodes {
			n.Start()
		}
		w.Await(promisedTime, "all nodes serve", servesAll)
		if !hasLogged(w, local, "starts again as a new member") {
			w.T.Error("the local member has stayed in its group, so the test shows nothing")
		}
	})
}

func servesWith(w *simnode.World, n *simnode.Node, password string) bool {
	conn, err := w.Connect(n.Address())
	if err != nil {
		return false
	}
	defer conn.Close()
	_, _ = conn.Do("AUTH", password) // the group may not ask for it yet
	reply, err := conn.Do("DEL", "absent")
	return err == nil && reply.Err() == nil
}
