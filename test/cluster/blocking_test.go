package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// blocked is a client that waits on a node.
type blocked struct {
	*wire.Conn
	r *rig
}

// block lets clients send a command, one after the other, so that they wait on the node in this
// order.
func (r *rig) block(n *Node, count int, command ...string) (list []blocked) {
	r.t.Helper()
	before := r.blockedClients(n)
	for i := range count {
		c := wire.MustDial(r.t, n.Addr())
		c.Append(command...)
		r.must(c.Flush())
		r.must(process.Until(startMax, func() error {
			if got := r.blockedClients(n); got != before+i+1 {
				return fmt.Errorf("%d clients of %s are blocked, want %d", got, n.Name, before+i+1)
			}
			return nil
		}))
		list = append(list, blocked{c, r})
	}
	return list
}

func (r *rig) blockedClients(n *Node) (count int) {
	r.t.Helper()
	reply, err := n.Do("INFO", "clients")
	r.must(err)
	_, rest, _ := strings.Cut(reply.Text, "\r\nblocked_clients:")
	fmt.Sscan(rest, &count)
	return count
}

// gets fails unless the client gets this reply.
func (b blocked) gets(want string) {
	b.r.t.Helper()
	b.Deadline(time.Now().Add(askMax))
	reply, err := b.Read()
	b.r.must(err)
	if got := reply.String(); got != want {
		b.r.t.Errorf("the client got %s, want %s", got, want)
	}
}

// TestBlockedAcrossNodes: clients wait on one node, and another node pushes. Each element goes to
// one client, in the order in which they began to wait.
func TestBlockedAcrossNodes(t *testing.T) {
	t.Parallel()
	r := form(t, 3)
	leader, err := r.Leader()
	r.must(err)
	const clients = 8
	for _, n := range r.Nodes {
		from := r.Nodes[0]
		if n == from {
			from = r.Nodes[1]
		}
		list := r.block(n, clients, "BLPOP", "jobs", "0")
		push := wire.MustDial(r.t, from.Addr())
		for i := range clients - 2 {
			push.Append("RPUSH", "jobs", fmt.Sprint(i))
		}
		push.Append("RPUSH", "jobs", "6", "7")
		r.must(push.Flush())
		for i, c := range list {
			c.gets(fmt.Sprintf(`["jobs" "%d"]`, i))
		}
		push.Close()
		r.expect(n, "(integer) 0", "EXISTS", "jobs")
	}
	var all []blocked
	for _, n := range r.Nodes {
		all = append(all, r.block(n, 3, "BZPOPMIN", "queue", "0")...)
	}
	words := []string{"ZADD", "queue"}
	for i := range len(all) {
		words = append(words, fmt.Sprint(i), fmt.Sprint("m", i))
	}
	r.expect(leader, fmt.Sprintf("(integer) %d", len(all)), words...)
	seen := map[string]bool{}
	for _, c := range all {
		c.Deadline(time.Now().Add(askMax))
		reply, err := c.Read()
		r.must(err)
		if len(reply.Elems) != 3 || seen[reply.Elems[1].Text] {
			t.Errorf("a client got %s, of %v", reply, seen)
			continue
		}
		seen[reply.Elems[1].Text] = true
	}
}

// TestBlockedWithoutQuorum: clients that already wait go on waiting until their time is up. New
// ones get an error.
func TestBlockedWithoutQuorum(t *testing.T) {
	t.Parallel()
	r := form(t, 3, "--write-timeout", "500")
	n := r.Nodes[0]
	short := r.block(n, 1, "BLPOP", "jobs", "3")[0]
	long := r.block(n, 1, "BLPOP", "jobs", "0")[0]
	r.Nodes[1].Pause()
	r.Nodes[2].Pause()
	reply, err := n.Do("BLPOP", "jobs", "0")
	if text := reply.Text; err == nil || !strings.HasPrefix(text, "NOQUORUM") && !strings.HasPrefix(text, "TIMEOUT") {
		t.Errorf("BLPOP without a quorum = %s, %v", reply, err)
	}
	short.gets("(nil)")
	r.Nodes[1].Resume()
	r.Nodes[2].Resume()
	r.must(process.Until(startMax, func() error {
		_, err := r.Nodes[1].Do("RPUSH", "jobs", "x")
		return err
	}))
	long.gets(`["jobs" "x"]`)
}
