package server

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/internal/datadir"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

// TestGroupSettings: memory limits and Raft timing that are set on one member apply to all,
// including members that join or restart.
func TestGroupSettings(t *testing.T) {
	t.Parallel()
	nodes, _ := formGroup(t, 0, 0)
	if got := nodes[1].do(t,
		"CONFIG SET maxmemory 100mb maxmemory-policy allkeys-lru heartbeat-interval 60 election-timeout 700").String(); got != "OK" {
		t.Fatal(got)
	}
	want := members.RaftTiming{HeartbeatInterval: 60 * time.Millisecond, ElectionTimeout: 700 * time.Millisecond}
	has := func(n *groupNode) bool {
		view := n.conf.View()
		return view.Bytes("maxmemory") == 100<<20 && view.String("maxmemory-policy") == "allkeys-lru" &&
			view.Int("heartbeat-interval") == 60 && view.Int("election-timeout") == 700
	}
	process.Await(t, "the other has it too", func() bool { return has(nodes[0]) })
	lag := newGroupNode(t)
	lag.open(t, "--join", nodes[0].addr(), "--maxmemory", "1mb", "--maxmemory-policy", "volatile-ttl")
	t.Cleanup(func() { lag.Close() })
	if !has(lag) {
		t.Errorf("one that joins has maxmemory %s", lag.conf.String("maxmemory"))
	}
	if lag.group.JoinPlan.Timing != want {
		t.Errorf("Raft of one that joins was started with %v, want %v", lag.group.JoinPlan.Timing, want)
	}
	process.Await(t, "the file of the first", func() bool {
		text, err := os.ReadFile(filepath.Join(nodes[0].dir, datadir.Members))
		return err == nil && strings.Contains(string(text), "timing 60 700\n")
	})
	nodes[0].Close()
	nodes[0].open(t)
	if nodes[0].group.JoinPlan.Timing != want {
		t.Errorf("Raft of one that starts again was started with %v, want %v", nodes[0].group.JoinPlan.Timing, want)
	}
}
