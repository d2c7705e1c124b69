package timing

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/server"
	"github.com/redoubt-db/redoubt/test/lib/simnode"
)

const claimedReply = "READONLY members of another cluster take this node for one of theirs"

// wipeFirstNode forms a group with join, and restarts its first node with an empty disk and the
// command that has formed the group. Opening the disk takes loadTime.
func wipeFirstNode(w *simnode.World, loadTime time.Duration) []*simnode.Node {
	nodes := w.StartGroup(1)
	first := nodes[0]
	for range 2 {
		n := w.AddNode("--join", first.Address())
		n.Start()
		n.AwaitReady()
		nodes = append(nodes, n)
	}
	w.Await(time.Minute, "all nodes are voters", func() bool {
		return strings.Count(first.Must("RAFT", "MEMBERS").String(), `"voter"`) == len(nodes)
	})
	first.Stop()
	w.Advance(3 * time.Second) // the others find its port closed
	first.LoseDisk()
	first.Configure = func(o *server.Options) {
		pageCacheID := o.Host.PageCacheID
		load := sync.OnceFunc(func() { w.Advance(loadTime) })
		o.Host.PageCacheID = func(dir string) string {
			load()
			return pageCacheID(dir)
		}
	}
	first.Start()
	return nodes
}

// firstAnswer repeats a command until the node has finished loading.
func firstAnswer(w *simnode.World, n *simnode.Node, line string) (answer string) {
	w.T.Helper()
	w.Await(time.Minute, "an answer to "+line, func() bool {
		reply, err := n.Do(strings.Fields(line)...)
		answer = reply.String()
		return (err == nil || reply.Err() != nil) && !strings.Contains(answer, "LOADING")
	})
	return answer
}

// A node that loads slowly answers LOADING before it can hear that it is claimed.
func TestWipedFirstNodeAcceptsNoWrite(t *testing.T) {
	t.Parallel()
	for loadTime := time.Duration(0); loadTime < 2*time.Second; loadTime += 170 * time.Millisecond {
		t.Run(fmt.Sprint("loads for ", loadTime), func(t *testing.T) {
			run(t, func(w *simnode.World) {
				first := wipeFirstNode(w, loadTime)[0]
				if got := firstAnswer(w, first, "SET k v"); !strings.Contains(got, claimedReply) {
					w.T.Errorf("the first write is answered %s", got)
				}
			})
		})
	}
}

func TestWipedFirstNodeWaitsForOperator(t *testing.T) {
	run(t, func(w *simnode.World) {
		nodes := wipeFirstNode(w, 0)
		first := nodes[0]
		want := func(line, part string) {
			w.T.Helper()
			if got := firstAnswer(w, first, line); !strings.Contains(got, part) {
				w.T.Errorf("%s = %s, want %s", line, got, part)
			}
		}
		hasAlarm := func(n *simnode.Node) bool { return strings.Contains(firstAnswer(w, n, "RAFT ALARM LIST"), "FOREIGN") }
		want("DEL k", claimedReply)
		want("GET k", "(nil)")
		for _, n := range nodes {
			w.Await(5*time.Second, "an alarm at "+n.IP, func() bool { return hasAlarm(n) })
		}

		first.Stop()
		first.Start()
		want("SET k v", claimedReply)
		want("RAFT ALARM DISARM FOREIGN", "(integer) 1")
		want("SET k v", "OK")

		first.Stop()
		first.LoseDisk()
		first.Args = append(first.Args, "--join", nodes[1].Address())
		first.Start()
		w.Await(time.Minute, "the end of all alarms", func() bool {
			return !slices.ContainsFunc(nodes, func(n *simnode.Node) bool { return firstAnswer(w, n, "RAFT ALARM LIST") != "[]" })
		})
	})
}
