package clients

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/sm"
)

// leaseHolder has unapplied entries, which change none of the keys that are read.
type leaseHolder struct{ readSource }

func (leaseHolder) IsCurrentFor(uint32, [][]byte) (int64, bool) { return 0, true }

func TestReadsWaitOnlyForTheirPushes(t *testing.T) {
	const sets, publishes = "redis.call([[SET]],KEYS[1],1)", "redis.call([[publish]],KEYS[1],1)"
	const events = "CONFIG SET notify-keyspace-events KA; "
	for _, c := range []struct{ setUp, passed, awaited string }{
		{"SUBSCRIBE a", "SET a 1; PUBLISH b m; EVAL " + sets + " 1 a", "PUBLISH a m"},
		{"SUBSCRIBE a", sm.RelayedCommand + " b a", sm.RelayedCommand + " b m a m"},
		{"SSUBSCRIBE a", "SPUBLISH b m", "SPUBLISH a m"},
		{"PSUBSCRIBE *a", "SET a 1; PUBLISH b m", "PUBLISH ba m"},
		{events + "PSUBSCRIBE a* _*; PUNSUBSCRIBE _*", "SET a 1", "EVAL " + publishes + " 1 a"},
		{events + "PSUBSCRIBE _*", "", "SET a 1"},
		{"CLIENT TRACKING ON; GET a", "SET b 1; PUBLISH a m", "MSET b 1 a 1"},
		{"CLIENT TRACKING ON BCAST PREFIX a", "SET b 1; PUBLISH a m", "SET ab 1"},
		{"SUBSCRIBE a; CLIENT TRACKING ON REDIRECT @", "", "SET b 1"},
	} {
		t.Run(c.awaited, func(t *testing.T) {
			n := startNode(t)
			client := n.stepped(t)
			setUp := strings.Replace(c.setUp, "@", fmt.Sprint(client.info.ID), 1)
			client.want("HELLO 3; SCRIPT LOAD "+sets+"; SCRIPT LOAD "+publishes+"; "+setUp+"; PING", "PONG")
			client.loop.reads = leaseHolder{client.loop.reads}
			passes := func(line string) bool {
				args := bytes.Fields([]byte(line))
				if strings.HasPrefix(line, sm.RelayedCommand) {
					args[0] = []byte(sm.RelayedCommand)
				}
				request := sm.AppendCommand(sm.AppendAttempt(sm.AppendFootprint(nil, nil), 1, 1), 0, args)
				n.machine.Preview(1<<40, sm.SealBatch(nil, sm.BatchHeader{Count: 1}, request))
				var op readOp
				client.initReadOp(&op, n.commands.Get, bytes.Fields([]byte("GET other")))
				return client.loop.isUnaffected(&op, true)
			}
			for line := range strings.SplitSeq(c.passed, "; ") {
				if line != "" && !passes(line) {
					t.Errorf("after %s, a read waits for %s", c.setUp, line)
				}
			}
			if passes(c.awaited) {
				t.Errorf("after %s, a read passes %s", c.setUp, c.awaited)
			}
		})
	}
}
