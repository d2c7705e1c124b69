package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// TestStreamsAcrossNodes adds entries on one node. A client that reads with BLOCK gets all of them,
// on any node. Each entry goes to one consumer of a group. When the quorum is lost, waiting clients
// get an error.
func TestStreamsAcrossNodes(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		r := form(t, 3)
		do := func(n *Node, args ...string) wire.Reply {
			t.Helper()
			reply, err := n.Do(args...)
			r.must(err)
			r.must(reply.Err())
			return reply
		}
		do(r.Nodes[0], "XGROUP", "CREATE", "s", "g", "$", "MKSTREAM")
		var readers, consumers []blocked
		for i, n := range r.Nodes {
			readers = append(readers, r.block(n, 1, "XREAD", "BLOCK", "0", "STREAMS", "s", "$")...)
			consumers = append(consumers, r.block(n, 1, "XREADGROUP", "GROUP", "g", fmt.Sprint("c", i), "COUNT", "1", "BLOCK", "0",
				"STREAMS", "s", ">")...)
		}
		do(r.Nodes[1], "XADD", "s", "1", "a", "b")
		for _, c := range readers {
			c.gets(`[["s" [["1-0" ["a" "b"]]]]]`)
		}
		do(r.Nodes[2], "XADD", "s", "2", "a", "b")
		do(r.Nodes[0], "XADD", "s", "3", "a", "b")
		got := map[string]bool{}
		for _, c := range consumers {
			c.Deadline(time.Now().Add(askMax))
			reply, err := c.Read()
			r.must(err)
			got[reply.String()] = true
		}
		if len(got) != len(consumers) {
			t.Errorf("%d consumers got %v", len(consumers), got)
		}
		if p := do(r.Nodes[1], "XPENDING", "s", "g"); p.Elems[0].Int != 3 {
			t.Errorf("pending are %s", p)
		}
		lonely := r.block(r.Nodes[0], 1, "XREAD", "BLOCK", "0", "STREAMS", "s", "$")[0]
		r.Nodes[1].Kill()
		r.Nodes[2].Kill()
		lonely.Deadline(time.Now().Add(askMax))
		if reply, err := lonely.Read(); err != nil || !strings.HasPrefix(reply.Text, "NOQUORUM ") {
			t.Errorf("who waits without a quorum reads %s, %v", reply, err)
		}
	})
}
