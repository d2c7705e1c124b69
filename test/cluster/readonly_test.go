package cluster

import (
	"strconv"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// TestReadOnlyPipelineKeepsItsOrder mixes reads that wait for a received write with reads that do
// not. How fresh they are is tested in replica/internal/core, which simulates time.
func TestReadOnlyPipelineKeepsItsOrder(t *testing.T) {
	t.Parallel()
	r := form(t, 3)
	r.expect(r.Nodes[0], "OK", "MSET", "n", "0", "quiet", "v")
	r.expect(r.Nodes[1], `"v"`, "GET", "quiet")
	c := wire.MustDial(r.t, r.Nodes[1].Addr())
	defer c.Close()
	_, err := c.Do("READONLY")
	r.must(err)
	reads := [][]string{{"GET", "quiet"}, {"GET", "n"}, {"ECHO", "v"}, {"GET", "quiet"},
		{"EVAL_RO", "return redis.call('GET', KEYS[1])", "1", "n"}, {"GET", "n"}}
	seen := 0
	for i := range 200 {
		r.expect(r.Nodes[0], "OK", "SET", "n", strconv.Itoa(i))
		c.Deadline(time.Now().Add(askMax))
		for _, read := range reads {
			c.Append(read...)
		}
		r.must(c.Flush())
		for _, read := range reads {
			reply, err := c.Read()
			r.must(err)
			n, err := strconv.Atoi(reply.Text)
			if isCounter := read[len(read)-1] == "n"; isCounter && (err != nil || n < seen) || !isCounter && reply.Text != "v" {
				t.Fatalf("%q = %s, after %d was read", read, reply, seen)
			}
			seen = max(seen, n)
		}
	}
}
