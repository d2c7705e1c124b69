package server

import (
	"testing"

	"github.com/redoubt-db/redoubt/test/talk"
)

// TestConsoleInShard: a node that forwards the commands of clients answers those of its console
// itself. No other node knows the console's user.
func TestConsoleInShard(t *testing.T) {
	first, second := startNode(t), startNode(t)
	c := first.dial(t)
	c.Want("RAFT SHARD ADD "+second.addr, "OK")
	c.Want("SET a 1", "OK")
	conn, err := consoleNode{first.Server}.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if r, err := conn.Do(talk.Timeout, "TYPE", "a"); r.Text != "string" {
		t.Errorf("TYPE a = %v, %v", r, err)
	}
}
