package clients

import (
	"testing"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/test/lib/simulate"
)

// TestPreviousValuesWithOtherReaders: the node has read a change for a client that wants no
// previous values. A client with +prev still gets them.
func TestPreviousValuesWithOtherReaders(t *testing.T) {
	n := startNode(t)
	w := n.dial(t)
	w.Want("SET k first", "OK")
	for _, value := range []string{"second", "third"} {
		plain := n.blockClients(t, 1, "XREAD", "BLOCK", "0", "STREAMS", "__changes__", "$")[0]
		w.Want("SET k "+value, "OK")
		plain.gets(value)
	}
	c := n.dial(t)
	c.lines("XREAD STREAMS __changes+prev__ 2-4294967295", "XREAD BLOCK 0 STREAMS __changes+prev__ $")
	c.gets(`"old" "second"`)
	n.untilBlocked(t, 1)
	w.Want("SET k fourth", "OK")
	c.gets(`"old" "third"`)
}

func TestFeedInfoReportsFailedReads(t *testing.T) {
	t.Parallel()
	n, m := stoppedNode(t), simulate.NewStandalone(t)
	n.skipReadIndex()
	m.Do("SET", "k", "v")
	c := n.stepped(t)
	for _, failing := range []int{2, 4} { // the last ID, and the first entry
		n.changeFeed.WithSpace = func(read func(*keyspace.Space) error) error {
			if failing--; failing == 0 {
				return command.Error("ERR unreadable")
			}
			return m.WithSpace(read)
		}
		c.want("XINFO STREAM __changes__", "-ERR unreadable")
	}
}

// A panic of the shared reader costs only the clients whose own read panics too.
func TestFeedSurvivesPanic(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	w, plain, prev := n.dial(t), n.dial(t), n.dial(t)
	n.changeFeed.AppendScore = func(dst []byte, score float64) []byte {
		if score == 13 {
			panic("boom")
		}
		return append(dst, "score"...)
	}
	n.changeFeed.Waiting() // its lock orders the assignment before the readers
	w.Want("ZADD z 13 m", "(integer) 1")
	plain.lines("XREAD BLOCK 0 STREAMS __changes__ $")
	prev.lines("XREAD BLOCK 0 STREAMS __changes+prev__ $")
	n.untilBlocked(t, 2)
	w.Want("ZADD z 14 m", "(integer) 0")
	prev.gets("ERR internal")
	plain.gets(`"member" "m"`)
}
