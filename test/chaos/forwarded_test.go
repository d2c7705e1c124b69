package chaos

import (
	"fmt"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// With -shards, the last voter of each group runs without cluster-enabled. So a third of each
// workload's clients are plain ones, whose commands are forwarded.

// forwardedMax bounds each reply to a plain client. A command may wait one write-timeout for a
// silent member, one for another member to be found, and one in that member. The rest is for faults
// of the client's own node.
const forwardedMax = 30 * time.Second

const plainVoter = voters - 1

// slotArgs returns the arguments of the node with an index in a sharded run.
func slotArgs(index int) []string {
	if index%(voters+1) == plainVoter {
		return []string{"--cluster-enabled", "no"}
	}
	return []string{"--cluster-enabled", "yes"}
}

func forwards(n *cluster.Node) bool {
	i := slices.Index(n.Args, "--cluster-enabled")
	return i >= 0 && n.Args[i+1] == "no"
}

// replyTimeout is how long the client waits for a reply.
func (c *client) replyTimeout() time.Duration {
	if forwards(c.node) {
		return forwardedMax + time.Second
	}
	return replyMax
}

// checkForwarded fails if a plain client has waited too long, or was redirected.
func (tr *harness) checkForwarded(c *client, o op) {
	if forwards(c.node) && (o.end-o.begin > forwardedMax || c.moved) {
		tr.Errorf("a forwarded command took more than %s, or got MOVED: %s", forwardedMax, o)
	}
}

// freezeUpstream stops the member that runs a plain client's commands until the client has its
// reply. Other faults end too soon to show a missing deadline.
func (l *lane) freezeUpstream() error {
	conn, err := wire.Dial(l.otherShard().rig.Nodes[plainVoter].Addr(), replyMax)
	if err != nil {
		return err
	}
	defer conn.Close()
	incr := func() error {
		start := time.Now()
		conn.Deadline(start.Add(forwardedMax))
		_, _ = conn.Do("INCR", l.tag+"forwarded") // an error is a reply too, and the other lane may close the connection
		if took := time.Since(start); took >= forwardedMax {
			return fmt.Errorf("a forwarded INCR has no reply after %s", took)
		}
		return nil
	}
	if err := incr(); err != nil {
		return err
	}
	leader := l.leader()
	if forwards(leader) { // its own clients would wait, and no node could answer them
		return nil
	}
	leader.Pause()
	defer leader.Resume()
	return incr()
}
