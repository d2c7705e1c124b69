package cluster

import (
	"strconv"
	"testing"
)

func TestEventsOfOtherShardsComeOnce(t *testing.T) {
	t.Parallel()
	args := []string{"--cross-shard", "split", "--notify-keyspace-events", "E$", "--large-request-changes", "3"}
	first, r := form(t, 1, args...), form(t, 3, args...)
	entry := first.Nodes[0]
	first.expect(entry, "OK", "RAFT", "SHARD", "ADD", r.Nodes[0].Addr())
	r.moveTo(r.Nodes[0], "3300")
	leader, err := r.Leader()
	r.must(err)
	c, listener := r.dial(leader), r.dial(entry)
	listener.Match("SUBSCRIBE __keyevent@0__:set", ".*")
	hear := func(key string) {
		t.Helper()
		listener.Match("", "<message __keyevent@0__:set "+key+">")
	}
	for _, key := range []string{"b", "a"} {
		c.Match("SET "+key+" 1", "OK")
		hear(key)
	}
	c.Match("PUBLISH __keyevent@0__:set published", ".*")
	hear("published")
	c.Match(`EVAL "for i = 0, 9 do redis.call('SET', '{b}' .. i, 1) end" 1 b`, "nil") // it runs in the background
	for i := range 10 {
		hear("{b}" + strconv.Itoa(i))
	}

	entry.Pause() // so that most events are unread when their source dies
	for i := range 10 {
		c.Match("SET {b}"+strconv.Itoa(i)+" 1", "OK")
	}
	leader.Kill()
	entry.Resume()
	r.untilContains(entry, "1", "GET", "b")
	r.untilContains(entry, "OK", "SET", "{b}10", "1")
	for i := range 11 {
		hear("{b}" + strconv.Itoa(i))
	}
}

// TestEventsStayInTheirShard covers the clients that subscribe at each shard themselves.
func TestEventsStayInTheirShard(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{{}, {"--cross-shard", "split", "--cluster-enabled", "yes"}} {
		r, one, two := twoShards(t, append(args, "--notify-keyspace-events", "E$")...)
		listener := r.dial(one)
		listener.Match("PSUBSCRIBE *", ".*")
		r.dial(two).Match("SET b 1", "OK", "BLPOP {b}pause 0.3", "nil", "PUBLISH end 1", ".*")
		listener.Match("", "<pmessage . end 1>")
	}
}
