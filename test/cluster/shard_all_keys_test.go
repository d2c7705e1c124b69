package cluster

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// A scan outlasts the creation of a cluster, moves in both directions, and the end of the cluster.
func TestScanMissesNoKeyThatMoves(t *testing.T) {
	t.Parallel()
	const keys = 200
	r := newRig(t, "--cross-shard", "split")
	one, two := r.add(), r.add()
	r.must(errors.Join(one.Start(), two.Start()))
	c := wire.MustDial(t, one.Addr())
	for i := range keys {
		c.MustDo(t, "SET", fmt.Sprint(i), "v")
	}
	for i, change := range []func(){
		func() { r.expect(one, "OK", "RAFT", "SHARD", "ADD", two.Addr()); r.moveTo(two, "0-999") },
		func() { r.moveTo(two, "1000-1999") },
		func() { r.moveTo(one, "0-999") },
		func() {
			r.expect(one, "OK", "RAFT", "SHARD", "REMOVE", two.Addr())
			r.must(one.AwaitShards(1))
		},
		func() { r.expect(one, "OK", "RAFT", "SHARD", "ALONE") },
	} {
		seen, cursor := map[string]bool{}, "0"
		for page := 1; page == 1 || cursor != "0"; page++ {
			reply := c.MustDo(t, "SCAN", cursor, "COUNT", "10")
			cursor = reply.Elems[0].Text
			for _, key := range reply.Elems[1].Elems {
				seen[key.Text] = true
			}
			if page == 10 {
				change()
			}
		}
		if len(seen) != keys {
			t.Errorf("change %d: the scan has returned %d of %d keys", i, len(seen), keys)
		}
	}
}

func TestOnlyIdempotentWritesAreSplit(t *testing.T) {
	t.Parallel()
	r, _, two := twoShards(t, "--cross-shard", "split")
	c := r.dial(two)
	const refused = "CROSSSLOT .* with %s is not split: .*hash tag.*shard-databases"
	for _, block := range [][2]string{
		{"MSET a 1 b 2;EXPIRE a 600;EXPIRE b 600", "<OK 1 1>"},
		{"DEL c d;HSET c f v;SADD d m", "<0 1 1>"},
		{"INCR a;INCR {a}2;GET b;SORT_RO none", "<2 1 2 <>>"}, // its writes have one slot
		{"DECRBY a 1;INCRBY b 1", fmt.Sprintf(refused, "DECRBY")},
		{"SET a 9;RPUSH list x", fmt.Sprintf(refused, "RPUSH")},
		{"DEL a b;SPOP d", fmt.Sprintf(refused, "SPOP")},
		{"SET a 9 GET;SET b 9", fmt.Sprintf(refused, "SET")},
		{"SET a 9;EVAL return 1 b", fmt.Sprintf(refused, "EVAL")},
		{"GET a;DEL a;GET b;DEL b", fmt.Sprintf(refused, "DEL")},
		{"GET a;EXPIRE a 600;GET b;EXPIRE b 600", "<2 1 2 1>"},
		{"MGET a b;SCARD d", "<<2 2> 1>"},
	} {
		c.Match("MULTI", "OK")
		for line := range strings.SplitSeq(block[0], ";") {
			c.Match(line, "QUEUED")
		}
		c.Match("EXEC", block[1])
	}
}
