package replica

import (
	"testing"

	"github.com/lni/dragonboat/v4/raftpb"
)

// TestSingleNodeOnlyAfterARead: before Raft has confirmed a read, the node may not have applied
// everything from before its start.
func TestSingleNodeOnlyAfterARead(t *testing.T) {
	o := testOptions(t, newCounting())
	r := mustOpen(t, o)
	if err := readNow(t, r); err != nil || !r.IsSingleNode() {
		t.Fatalf("after a read: %v, ReadsAtOnce = %v", err, r.IsSingleNode())
	}
	mustClose(t, r)
	if r.IsSingleNode() {
		t.Error("a closed node reads")
	}
	r = mustOpen(t, o)
	defer mustClose(t, r)
	if r.IsSingleNode() {
		t.Error("a node that has just started reads without asking")
	}
	if err := readNow(t, r); err != nil || !r.IsSingleNode() {
		t.Errorf("after a read: %v, ReadsAtOnce = %v", err, r.IsSingleNode())
	}
}

// TestFirstMessageEndsSingleNode: the first message is noted before it can reach anybody, even if
// it is lost.
func TestFirstMessageEndsSingleNode(t *testing.T) {
	r := mustOpen(t, testOptions(t, newCounting()))
	defer mustClose(t, r)
	if err := readNow(t, r); err != nil {
		t.Fatal(err)
	}
	(*sendHookOf(t, r))(raftpb.Message{Type: raftpb.Heartbeat, ShardID: shardID, From: r.identity.nodeID, To: r.identity.nodeID + 1})
	if r.IsSingleNode() {
		t.Error("reads ask nobody, though somebody else was sent a message")
	}
}
