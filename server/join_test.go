package server

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/internal/nodestate"
	"github.com/redoubt-db/redoubt/sm"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// TestJoinAwaitsStart: a starting member may not have replicated its shared directives yet, so no
// node may join through it.
func TestJoinAwaitsStart(t *testing.T) {
	t.Parallel()
	first, second := newGroupNode(t), newGroupNode(t)
	first.open(t, "--databases", "32")
	t.Cleanup(func() { first.Close() })
	first.state.Set(nodestate.Starting, "loading")
	before := first.stats.SocketWrites.Load()
	opened := make(chan struct{})
	go func() {
		defer close(opened)
		second.open(t, "--databases", "32", "--join", first.addr())
	}()
	process.Await(t, "the second asks", func() bool { return first.stats.SocketWrites.Load() > before+1 })
	if _, err := os.Stat(filepath.Join(second.dir, datadir.Members)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a node has taken the word of one that is starting: %v", err)
	}
	first.state.Set(nodestate.Starting, "")
	<-opened
	if second.Server != nil {
		second.Close()
	}
}

// TestFormsWithWrongPassword: a node that the other members of initial-cluster reject does not keep
// waiting for them.
func TestFormsWithWrongPassword(t *testing.T) {
	t.Parallel()
	n := newGroupNode(t)
	other := startFixedReplyServer(t, []byte("-WRONGPASS invalid username-password pair or user is disabled.\r\n"))
	ended := make(chan error, 1)
	go func() {
		ended <- n.openAs(t, sm.NewestSemantics, "--initial-cluster", n.addr()+","+other, "--masterauth", "wrong")
	}()
	select {
	case err := <-ended:
		if err == nil || !strings.Contains(err.Error(), "cannot join: ") || !strings.Contains(err.Error(), "WRONGPASS") {
			t.Errorf("a start with a wrong password ends with %v", err)
		}
	case <-time.After(talk.Timeout):
		t.Error("a node with a wrong password waits for the others")
	}
}

// TestJoinAfterFailedStartup: a startup that found its Raft port in use has created a directory and
// an identity for a new group. No client was ever served from it, so the next startup can still
// join another group.
func TestJoinAfterFailedStartup(t *testing.T) {
	t.Parallel()
	first, second := newGroupNode(t), newGroupNode(t)
	first.open(t)
	t.Cleanup(func() { first.Close() })
	taken, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(second.port+10000))
	if err != nil {
		t.Fatal(err)
	}
	err = second.openAs(t, sm.NewestSemantics, "--initial-cluster", second.addr())
	taken.Close()
	if err == nil {
		t.Fatal("a node starts without its Raft port")
	}
	if second.open(t, "--join", first.addr()); t.Failed() {
		return
	}
	t.Cleanup(func() { second.Close() })
	if got, want := second.replica.Cluster(), first.replica.Cluster(); got != want {
		t.Fatalf("the node is of cluster %x, and was told to join %x", got, want)
	}
	own, _ := second.machine.Seed()
	if theirs, _ := first.machine.Seed(); own != theirs {
		t.Errorf("its order of SCAN is by %x, and that of the others by %x", own, theirs)
	}
}

// TestInitialClusterInAnyOrder: nodes that each name themselves first are one cluster all the same.
func TestInitialClusterInAnyOrder(t *testing.T) {
	t.Parallel()
	nodes := []*groupNode{newGroupNode(t), newGroupNode(t), newGroupNode(t)}
	t.Cleanup(func() {
		for _, n := range nodes {
			if n.Server != nil {
				n.Close()
			}
		}
	})
	for i, n := range nodes {
		n.options = []string{"--initial-cluster", n.addr() + "," + nodes[(i+1)%3].addr() + "," + nodes[(i+2)%3].addr()}
	}
	openAll(t, nodes)
	for i, n := range nodes[1:] {
		if got, want := n.replica.Cluster(), nodes[0].replica.Cluster(); got != want {
			t.Errorf("node %d is of cluster %x, and the first of %x", i+1, got, want)
		}
	}
}
