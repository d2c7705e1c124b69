package clients

import (
	"fmt"
	"strings"
	"testing"
)

// TestRevisionJustSeenIsReadable: REVISION and GET see a batch while it is being applied. Reads at
// a fixed revision must not lag behind them.
func TestRevisionJustSeenIsReadable(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c, writer := n.dial(t), n.dial(t)
	c.Run("SET n 0")
	number := func(line string) (n int) {
		if _, err := fmt.Sscan(strings.Trim(strings.TrimPrefix(c.Run(line), "(integer) "), `"`), &n); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		return n
	}
	const rounds, writes = 15, 200
	for round := range rounds {
		for range writes {
			writer.Append("EVAL", "for i = 1, 3000 do end return redis.call('INCR', 'n')", "0")
		}
		if err := writer.Flush(); err != nil {
			t.Fatal(err)
		}
		for seen := 0; seen < (round+1)*writes && !t.Failed(); {
			switch seen = number("GET n"); round % 3 {
			case 0:
				c.Want(fmt.Sprintf("AT %d EXISTS n", number("REVISION")), "(integer) 1")
			case 1:
				if got := c.Run(fmt.Sprintf("XREAD COUNT 1 STREAMS __changes__ %d", number("REVISION"))); strings.Contains(got, "(error)") {
					t.Errorf("the change feed after the current revision: %s", got)
				}
			default:
				if got := number(`EVAL_RO "return redis.call('GET', 'n')" 0`); got < seen {
					t.Errorf("a script reads %d after GET has read %d", got, seen)
				}
			}
		}
		for range writes {
			writer.Next()
		}
	}
}
