package server

import (
	"io"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/sm"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// openAs is groupNode.open by a program that knows a semantics version.
func (n *groupNode) openAs(t *testing.T, semantics uint64, options ...string) error {
	t.Helper()
	set, _, err := conf.Load(append([]string{"--port", strconv.Itoa(n.port), "--bind", "127.0.0.1", "--dir", n.dir}, options...),
		strings.NewReader(""))
	if err != nil {
		t.Fatal(err)
	}
	n.Server, err = Open(Options{Conf: set, Log: slog.New(slog.NewTextHandler(io.Discard, nil)), Version: "test", Host: hostOf(t),
		Fatal:     func(reason string) { t.Error(reason) },
		Semantics: semantics, Commands: append(command.Families(), versionedCommands(semantics))})
	return err
}

// versionedCommands are the commands of a program in which semantics version 2 changes MEAN and
// adds LATER. Both append the version that they act by to the key's value.
func versionedCommands(semantics uint64) []command.Spec {
	const second keyspace.SemanticsVersion = 2
	add := func(c *command.WriteCall) (resp.Value, error) {
		by := "1"
		if semantics >= 2 && c.Tx.Since(second) {
			by = "2"
		}
		value := []byte{}
		if it, ok := c.Tx.Lookup(c.At(1)); ok {
			value = append(value, c.Tx.Value(it)...)
		}
		c.Tx.Put(c.At(1), mvcc.KeyAttrs{Type: mvcc.String}, append(value, by...))
		return resp.BulkString(by), nil
	}
	own := []command.Spec{{Name: "MEAN", Arity: command.Exactly(2), Keys: command.KeyAt(1), Write: add}}
	if semantics >= 2 {
		own = append(own, command.Spec{Name: "LATER", Arity: command.Exactly(2), Keys: command.KeyAt(1), Write: add, SemanticsMin: second})
	}
	return own
}

// openThreeAs is openThree by a program that knows a semantics version.
func openThreeAs(t *testing.T, semantics uint64) (nodes []*groupNode) {
	t.Helper()
	for i := range 3 {
		n := newGroupNode(t)
		nodes = append(nodes, n)
		var options []string
		if i > 0 {
			options = []string{"--join", nodes[0].addr()}
		}
		if err := n.openAs(t, semantics, options...); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { n.Close() })
	}
	process.Await(t, "three voters", func() bool { return len(nodes[0].replica.Membership().Voters) == 3 })
	return nodes
}

// assertEqualState waits until the nodes have reached the same revision, and compares all their
// data there.
func assertEqualState(t *testing.T, nodes []*groupNode) {
	t.Helper()
	nodes[0].do(t, "SET mark 1")
	rev := nodes[0].revision()
	hashes := map[string]bool{}
	for _, n := range nodes {
		process.Await(t, "the nodes come to the same revision", func() bool { return n.revision() >= rev })
		content, err := n.machine.ContentHash(rev, nil)
		if err != nil {
			t.Fatal(err)
		}
		hashes[members.FormatID(content)] = true
	}
	if len(hashes) != 1 {
		t.Errorf("the content at %d has the hashes %v", rev, hashes)
	}
}

// startMeanClients runs MEAN k on every node until stop is called, whatever happens to the
// connections.
func startMeanClients(t *testing.T, nodes []*groupNode) (stop func()) {
	t.Helper()
	ended := make(chan struct{})
	var all sync.WaitGroup
	for i, n := range nodes {
		all.Go(func() {
			var c *wire.Conn
			for k := 0; ; k++ {
				select {
				case <-ended:
					if c != nil {
						c.Close()
					}
					return
				default:
				}
				if c == nil {
					if c, _ = wire.Dial(n.addr(), talk.Timeout); c == nil {
						continue
					}
				}
				c.Deadline(time.Now().Add(talk.Timeout))
				if _, err := c.Do("MEAN", "k"+strconv.Itoa(i)+"-"+strconv.Itoa(k%50)); err != nil {
					c.Close()
					c = nil
				}
			}
		})
	}
	return func() {
		close(ended)
		all.Wait()
	}
}

// TestNewClusterIsNewest: a new group uses the newest semantics of the program that formed it, from
// the first client command on.
func TestNewClusterIsNewest(t *testing.T) {
	t.Parallel()
	n := newGroupNode(t)
	if err := n.openAs(t, 2); err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	if r := n.do(t, "LATER k"); r.Text != "2" {
		t.Errorf("the first command of a new cluster: %v, want 2", r)
	}
}

// TestSemanticsRiseTogether upgrades the members one by one, with clients on all of them. New
// commands are refused and changed ones behave as before until the last member is upgraded. The
// members have the same data throughout, and an old program cannot join afterwards.
func TestSemanticsRiseTogether(t *testing.T) {
	t.Parallel()
	nodes := openThreeAs(t, 1)
	stop := startMeanClients(t, nodes)
	for i, n := range nodes {
		if r := nodes[0].do(t, "MEAN n"); r.Text != "1" {
			t.Errorf("MEAN by old members: %v", r)
		}
		n.Close()
		if err := n.openAs(t, 2); err != nil {
			t.Fatal(err)
		}
		if i == len(nodes)-1 {
			break
		}
		leader := leaderOf(t, nodes)
		process.Await(t, "the leader hears what the new program knows", func() bool {
			h, ok := leader.group.RecentStatus(n.replica.ID())
			return leader == n || ok && h.NewestSemantics == 2
		})
		for _, at := range nodes {
			if r := at.do(t, "MEAN m"); r.Text != "1" || at.machine.Semantics() != 1 {
				t.Errorf("MEAN before all know more: %v, at semantics version %d", r, at.machine.Semantics())
			}
		}
		if r := n.do(t, "LATER k"); r.Err() == nil || !strings.Contains(r.Text, "in force when all members") {
			t.Errorf("a command that not all members know: %v", r)
		}
		assertEqualState(t, nodes)
	}
	process.Await(t, "the version rises", func() bool {
		for _, n := range nodes {
			if n.machine.Semantics() != 2 {
				return false
			}
		}
		return true
	})
	for _, n := range nodes {
		for _, line := range []string{"MEAN m", "LATER m"} {
			if r := n.do(t, line); r.Text != "2" {
				t.Errorf("%s when all members know it: %v", line, r)
			}
		}
	}
	stop()
	assertEqualState(t, nodes)
	if r := nodes[2].do(t, "GET n"); r.Text != "111" {
		t.Errorf("GET n = %v, want 111", r)
	}
	if r := nodes[1].do(t, "GET m"); r.Text != "111111222222" {
		t.Errorf("GET m = %v, want 111111222222", r)
	}
	if err := newGroupNode(t).openAs(t, 1, "--join", nodes[0].addr()); err == nil ||
		!strings.Contains(err.Error(), "the cluster is at semantics version 2") {
		t.Errorf("an old program joins: %v", err)
	}
}

// openAtRelease2 opens a node whose log stays at the semantics version of release 0.2.0, as in a
// group with a member of that release.
func openAtRelease2(t *testing.T) *groupNode {
	t.Helper()
	n := newGroupNode(t)
	if err := n.openAs(t, uint64(keyspace.SemanticsOfNewerStreams)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.Close() })
	return n
}

func TestScriptsDoNotSeeNewerCommands(t *testing.T) {
	n := openAtRelease2(t)
	for _, call := range []string{
		"'HOTKEYS','GET'", "'COMMANDLOG','HELP'", "'CLUSTER','SLOT-STATS'", "'RAFT','SHARD','LIST'", "'RAFT','SHARD-CALL'",
		"'RAFT','PAGES'",
		"'REVISION','RANGE','a','b'", "'TXN','THEN'",
	} {
		if r := n.do(t, "EVAL return(redis.pcall("+call+")) 0"); r.Text != "ERR Unknown Redis command called from script" {
			t.Errorf("a script calls %s: %v", call, r)
		}
	}
	if r := n.do(t, "COMMANDLOG LEN SLOW"); r.Err() != nil {
		t.Errorf("a new command about the node is refused to a client: %v", r)
	}
}

// An older member stops at a command that it does not know, even if newer members would only refuse
// it.
func TestNewerInternalCommandsAreNotProposed(t *testing.T) {
	t.Parallel()
	n := openAtRelease2(t)
	for _, line := range []string{"RAFT SHARD ALONE", `RAFT SHARD-CALL JOIN {"change":{"op":"join"}}`} {
		if r := n.do(t, line); !strings.Contains(r.Text, "in force when all members") {
			t.Errorf("%s: %v", line, r)
		}
	}
	for _, name := range []string{
		sm.SweepCommand, sm.RelayedCommand, sm.RelayedOnceCommand, sm.TakeCommand, command.EtcdBegin, command.RevokeAs, command.StoreScript,
		command.ImportIndexChange, "XIDMPRECORD",
	} {
		if err := n.writer.Await(0, []byte(name)); err == nil || !strings.Contains(err.Error(), "in force when all members") {
			t.Errorf("the node proposes %q: %v", name, err)
		}
	}
}
