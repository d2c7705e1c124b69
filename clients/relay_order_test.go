package clients

import (
	"testing"

	"github.com/redoubt-db/redoubt/clients/internal/waits"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/sm"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

// The script would publish in the other shard, which may not have the earlier message yet.
func TestForwardedScriptWaitsForEarlierMessages(t *testing.T) {
	t.Parallel()
	oneServer := []string{"--client-scope", "group", "--cross-shard", "split"}
	owner, n := startNode(t, oneServer...), startNode(t, oneServer...) // the second shard gets no slots
	owner.dial(t).Want("RAFT SHARD ADD "+n.addr, "OK")
	c := n.stepped(t)
	process.Await(t, "the shards are one server", func() bool { return n.slotTable() != nil && spansShards(c.Session) })

	// This is what the loop does when a PUBLISH was applied. The session cannot learn that the
	// other shard has the message until the test runs the loop.
	published := &sm.LocalOp{Relayed: []keyspace.PubSubMessage{{Channel: []byte("c"), Payload: []byte("first")}}}
	c.pending.writes++
	relay(c.Session, published, []byte(":0\r\n"), false)

	c.receive("EVAL redis.call(ARGV[1],ARGV[2],ARGV[3])return(7) 1 k PUBLISH c second")
	if c.pending.forwarded > 0 || !c.waits.Has(waits.EarlierReplies) {
		t.Error("the script does not wait until the other shard has the first message")
	}
	c.gets(":0", ":7")
}
