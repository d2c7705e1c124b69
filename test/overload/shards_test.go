package overload

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// overloadShard offers a slow second shard three times its capacity, through the members of the
// first. One more client reads no replies. Neither may hold up writes to the first shard, or reads
// on the same links.
func overloadShard(t *testing.T) {
	const (
		keyOfFirst, keyOfSecond = "a", "b"
		slotsOfSecond           = "0-15000"
	)
	s := scenario{options: "--heartbeat-interval 200 --election-timeout 2000"}
	g := startGroup(t, s)
	slow, err := cluster.MustRig(t, *program, append(g.Args, "--metrics-port", "0")...).Add()
	must(t, err)
	slow.Prefix = serverPrefix
	slow.MustStart(t)
	unread := wire.MustDial(t, g.serving[0].Addr())
	unread.MustDo(t, "RAFT", "SHARD", "ADD", slow.Addr())
	unread.MustDo(t, "RAFT", "SHARD", "MOVE", slotsOfSecond, slow.Addr())
	must(t, slow.AwaitShards(2))
	unread.MustDo(t, "SETRANGE", "{"+keyOfSecond+"}long", "1000000", "x")
	for range 1000 {
		unread.Append("GET", "{"+keyOfSecond+"}long")
	}
	must(t, unread.Flush())
	impair(t, slow, 0.1)

	var others sync.WaitGroup
	r := overload(g.app, func() {
		_, length := lengths()
		for _, command := range [][]string{{"INCR", keyOfFirst}, {"GET", keyOfSecond}} {
			c := wire.MustDial(t, g.serving[0].Addr())
			others.Go(func() { expectInTime(t, c, command, length) })
		}
	}, func() { g.checkPages(t, s) })
	others.Wait()
	if t.Log(r); r.after.failures > 0 {
		t.Errorf("%d attempts have failed after the overload", r.after.failures)
	}
	g.checkMemory(t, s)
}

func expectInTime(t *testing.T, c *wire.Conn, command []string, length time.Duration) {
	var p phase
	c.Deadline(time.Now().Add(length + time.Minute))
	_, err := pace(time.Now().Add(length), 50*time.Millisecond, func() error {
		start := time.Now()
		_, err := c.Do(command...)
		p.latencies = append(p.latencies, time.Since(start))
		return err
	})
	if t.Logf("%s: median %v, p99 %v", command, p.latency(50), p.latency(99)); p.latency(90) >= clientTimeout {
		err = errors.Join(err, fmt.Errorf("its p90 is %v", p.latency(90)))
	}
	if err != nil {
		t.Errorf("%s: %v", command, err)
	}
}
