package clients

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/clients/internal/waits"
	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/internal/diagnostics"
	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/test/lib/simulate"
)

// stoppedShard returns a stopped node that is handing off slots.
func stoppedShard(t *testing.T, options ...string) *testNode {
	n := stoppedNode(t, options...)
	table := &slot.Table{Self: 1, Shards: []slot.Shard{{ID: 1}, {ID: 2}}, Handoff: &slot.Move{Peer: 2}}
	fieldOf[atomic.Pointer[slot.Table]](n.machine, "slotTable").Store(table)
	return n
}

func TestFlushWaitsForHandoff(t *testing.T) {
	t.Parallel()
	n := stoppedShard(t, "--requirepass", "secret", "--write-timeout", "60000")
	c := n.stepped(t)
	c.receive("FLUSHALL")
	if c.mustWait() {
		t.Fatal("a client waits before it has authenticated")
	}
	c.want("AUTH secret", "-NOAUTH", "+OK")
	c.login.serial = 0 // see stepped
	c.receive("FLUSHALL")
	if !c.waits.Has(waits.MovingSlot) {
		t.Fatal("FLUSHALL does not wait")
	}
	c.sharding.slotWaitStartNanos -= int64(time.Minute)
	c.gets("-TRYAGAIN")
}

func TestCommandsForOtherShardsDoNotOvertake(t *testing.T) {
	t.Parallel()
	n := stoppedShard(t)
	for _, line := range []string{"GET k", "FT.DROPINDEX i", "FUNCTION FLUSH"} {
		c := n.stepped(t)
		c.receive("PUBLISH channel message; " + line)
		if c.pending.writes != 1 || !c.waits.Has(waits.EarlierReplies) || c.waits.HasStartedCommand() {
			t.Errorf("%s does not wait for the write before it", line)
		}
	}
}

// The client began to wait before the group became a shard.
func TestWaitForTwoSlotsIsNotForwarded(t *testing.T) {
	t.Parallel()
	n := stoppedShard(t)
	c := n.stepped(t)
	c.newWaiter(n.commands.ByName["BLPOP"], simulate.Args("BLPOP", "a", "b", "0")).answer(command.ErrorReply(command.ErrMoving))
	if c.sharding.sender != nil {
		t.Fatal("BLPOP is forwarded")
	}
	c.gets("-TRYAGAIN")
}

func TestSlotStatsOmitEarlierWrites(t *testing.T) {
	t.Parallel()
	n := startNode(t, "--slowlog-log-slower-than", "-1")
	c, stats := n.stepped(t), &diagnostics.SlotStats{}
	c.receive("SET k v; ZUNIONSTORE k 1 {k}z; SORT k STORE k")
	n.stats.Slots.Store(stats)
	c.gets("+OK", ":0", ":0")
	if size := stats.BySlot[slot.Of([]byte("k"))].BytesOut.Load(); size != 0 {
		t.Errorf("%d bytes are counted", size)
	}
}
