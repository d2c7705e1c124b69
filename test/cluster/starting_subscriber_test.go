package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// firstReply sends a command to a node that is starting, until it gets a reply that is no error.
func (r *rig) firstReply(n *Node, command ...string) (*wire.Conn, wire.Reply) {
	for end := time.Now().Add(startMax); time.Now().Before(end); {
		c, err := wire.Dial(n.Addr(), time.Second)
		if err != nil {
			continue
		}
		c.Deadline(end)
		if reply, err := c.Do(command...); err == nil && reply.Err() == nil {
			r.t.Cleanup(func() { c.Close() })
			return c, reply
		}
		c.Close()
	}
	r.t.Fatalf("%s does not answer %s", n.Name, command)
	return nil, wire.Reply{}
}

// As in Redis, the commands of Pub/Sub are allowed during startup. The member may not have applied
// the entry with client-scope by then, and still has old messages to apply.
func TestPubSubAtStartingMember(t *testing.T) {
	t.Parallel()
	r := formOneServer(t)
	r.subscriber(r.Nodes[0])
	publisher := r.dial(r.Nodes[0])
	for i, start := range []string{"join", "restart", "join", "restart"} {
		channel, command := fmt.Sprint("channel", i), []string{"PUBSUB", "NUMSUB", "news"}
		if i < 2 {
			command = []string{"SUBSCRIBE", channel}
		}
		for range 200 {
			publisher.Ask(t, "PUBLISH", channel, "old"+strings.Repeat(" ", 10_000))
		}
		n := r.Nodes[2]
		if start == "join" {
			n = r.add()
			r.must(n.Launch("--join", r.Nodes[0].Addr()))
		} else {
			n.Kill()
			r.must(n.Launch())
		}
		if c, reply := r.firstReply(n, command...); i < 2 {
			publisher.Want("PUBLISH "+channel+" new", "(integer) 1")
			if m, err := c.Read(); err != nil || m.Elems[2].Text != "new" {
				t.Errorf("%s: the first message is %.40s, %v", start, m, err)
			}
		} else if reply.Elems[1].Int != 1 {
			t.Errorf("%s: %s = %s, want 1", start, command, reply)
		}
		r.must(n.Srv.WaitReady(startMax))
	}
}
