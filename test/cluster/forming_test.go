package cluster

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

const firstWriteMax = 10 * time.Second // from the start of three processes to the first replicated write

// TestInitialCluster starts three nodes at once, with the same options.
func TestInitialCluster(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	var all []string
	for range 3 {
		all = append(all, r.add().Addr())
	}
	began := time.Now()
	for _, n := range r.Nodes {
		r.must(n.Launch("--initial-cluster", strings.Join(all, ",")))
	}
	for _, n := range r.Nodes {
		r.must(n.Srv.WaitReady(startMax))
	}
	r.must(r.AwaitVoters(3))
	r.expect(r.Nodes[1], "OK", "SET", "a", "b")
	if took := time.Since(began); took > need.Latency(firstWriteMax) {
		t.Errorf("the first replicated write was there after %s, want %s", took, firstWriteMax)
	} else {
		t.Logf("the first replicated write was there after %s", took)
	}
	for _, n := range r.Nodes {
		r.expect(n, `"b"`, "GET", "a")
	}
	r.must(r.SameState())
}

// TestMoved starts nodes again at other ports: first one, which finds the others at their old
// addresses; then all of them, which need one hint.
func TestMoved(t *testing.T) {
	t.Parallel()
	r := form(t, 3)
	r.expect(r.Nodes[0], "OK", "SET", "a", "1")
	n := r.Nodes[1]
	n.Kill()
	r.move(n)
	r.must(n.Start())
	r.must(r.AwaitVoters(3))
	r.expect(n, `"1"`, "GET", "a")
	for _, n := range r.Nodes {
		n.Kill()
	}
	for _, n := range r.Nodes {
		r.move(n)
	}
	r.must(r.Nodes[0].Launch())
	for _, n := range r.Nodes[1:] {
		r.must(n.Launch("--join", r.Nodes[0].Addr()))
	}
	for _, n := range r.Nodes {
		r.must(n.Srv.WaitReady(startMax))
	}
	for _, n := range r.Nodes {
		r.expect(n, "OK", "SET", "a", "2")
	}
	r.must(r.AwaitVoters(3))
	r.must(r.SameState())
}

func (r *rig) move(n *Node) {
	r.t.Helper()
	r.must(n.ChangePort())
}

// TestWiped empties a voter's disk. It comes back as a new node, and the old one is removed.
func TestWiped(t *testing.T) {
	t.Parallel()
	r := form(t, 3)
	r.expect(r.Nodes[0], "OK", "SET", "a", "1")
	n := r.Nodes[2]
	before, err := n.Info()
	r.must(err)
	n.Kill()
	r.must(os.RemoveAll(n.Dir))
	r.must(os.MkdirAll(n.Dir, 0o755))
	r.must(n.Start("--join", r.Nodes[0].Addr()))
	r.must(r.AwaitVoters(3))
	after, err := n.Info()
	r.must(err)
	if before["node"] == after["node"] || before["cluster"] != after["cluster"] {
		t.Errorf("the wiped node was %v and is %v", before, after)
	}
	r.expect(n, `"1"`, "GET", "a")
	r.must(r.SameState())
}

// TestRemoved removes a follower, the leader, and a node that is down.
func TestRemoved(t *testing.T) {
	t.Parallel()
	r := form(t, 3)
	leader, err := r.Leader()
	r.must(err)
	r.expect(leader, "OK", "RAFT", "REMOVE", leader.Addr())
	r.ends(leader)
	leader.Srv = nil
	r.must(leader.Launch())
	if err := leader.Srv.WaitReady(startMax); err == nil || !strings.Contains(err.Error(), "was removed from its cluster") {
		t.Errorf("a removed node starts: %v", err)
	}
	leader.Srv = nil
	r.must(r.AwaitVoters(2))
	rest := r.Running()
	r.expect(rest[0], "OK", "SET", "a", "1")
	away := rest[1]
	away.Pause()
	r.must(process.Until(startMax, func() error { // until the other node has noticed
		reply, _ := rest[0].Do("RAFT", "REMOVE", away.Addr())
		if !strings.Contains(reply.Text, "FORCE") && !strings.Contains(reply.Text, "NOQUORUM") {
			return errors.New(reply.String())
		}
		return nil
	}))
	away.Resume()
	r.must(process.Until(startMax, func() error {
		_, err := rest[0].Do("RAFT", "REMOVE", away.Addr())
		return err
	}))
	r.ends(away)
	away.Srv = nil
	r.must(r.AwaitVoters(1))
	r.refused(rest[0], "last voter", "RAFT", "REMOVE", rest[0].Addr(), "FORCE")
	r.expect(rest[0], `"1"`, "GET", "a")
}

// ends waits until a removed node says so and ends.
func (r *rig) ends(n *Node) {
	r.t.Helper()
	select {
	case <-n.Srv.Done():
	case <-time.After(startMax):
		r.t.Fatalf("%s does not end", n.Name)
	}
	if tail := n.Srv.Tail(); !strings.Contains(tail, "was removed from its cluster") {
		r.t.Errorf("%s ended without saying why:\n%s", n.Name, tail)
	}
}

// TestForeign keeps nodes of different clusters apart.
func TestForeign(t *testing.T) {
	t.Parallel()
	a, b := form(t, 1), form(t, 1)
	n := b.Nodes[0]
	n.Kill()
	b.must(n.Launch("--join", a.Nodes[0].Addr()))
	if err := n.Srv.WaitReady(startMax); err == nil || !strings.Contains(err.Error(), "belongs to cluster") {
		t.Errorf("a node joins a second cluster: %v", err)
	}
	n.Srv = nil
}

// TestDisagreement joins a node whose value for a group-wide directive differs.
func TestDisagreement(t *testing.T) {
	t.Parallel()
	r := form(t, 1)
	r.must(r.add().Start("--join", r.Nodes[0].Addr(), "--databases", "32"))
	for _, n := range r.Nodes {
		r.refused(n, "ERR DB index is out of range", "SELECT", "16")
	}
}

// TestPassword joins a cluster that asks for a password. The new node then asks its clients for it,
// too.
func TestPassword(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	first, second := r.add(), r.add()
	r.must(first.Start("--requirepass", "secret", "--masterauth", "secret"))
	r.must(second.Launch("--join", first.Addr(), "--masterauth", "wrong"))
	if err := second.Srv.WaitReady(startMax); err == nil || !strings.Contains(err.Error(), "WRONGPASS") {
		t.Errorf("a node joins with a wrong password: %v", err)
	}
	r.must(second.Start("--join", first.Addr(), "--masterauth", "secret"))
	r.refused(second, "NOAUTH", "SET", "a", "b") // the members' password is that of its clients, too
}

// TestLearner joins a node that stays a learner. It serves clients like any other, and does not
// count for a quorum.
func TestLearner(t *testing.T) {
	t.Parallel()
	r := form(t, 1)
	n := r.add()
	r.must(n.Start("--join", r.Nodes[0].Addr(), "--join-as", "learner"))
	r.role(n, "learner")
	r.expect(n, "(integer) 1", "INCR", "n")
	n.Kill()
	r.expect(r.Nodes[0], "(integer) 2", "INCR", "n") // no quorum lost
	r.must(n.Start())
	r.role(n, "learner")
	r.expect(n, "(integer) 3", "INCR", "n")
	r.expect(r.Nodes[0], "OK", "RAFT", "PROMOTE", n.Addr())
	r.must(r.AwaitVoters(2))
	r.expect(r.Nodes[0], "OK", "RAFT", "TRANSFER", n.Addr())
	r.must(process.Until(startMax, func() error { // the node that hands over may know it first
		info, err := n.Info()
		if err == nil && info["leader"] != info["node"] {
			err = fmt.Errorf("leadership was handed over: %v", info)
		}
		return err
	}))
	r.expect(r.Nodes[0], "(integer) 4", "INCR", "n")
}
