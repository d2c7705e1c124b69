package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/test/cluster"
)

// settleTime is how long servers are idle before their memory is read. Both return freed memory to
// the system with a delay.
const settleTime = 30 * time.Second

var dataSets = []struct {
	name  string
	count int
	fill  template
}{
	{"key", 1, setString},
	{"strings of 64 bytes", 1_000_000, setString},
	{"hashes of 10 short fields", 100_000, words("HSET key:# a v# b v# c v# d v# e v# f v# g v# h v# i v# j v#")},
	{"members of one sorted set", 1_000_000, words("ZADD zset <number> m:#")},
	{"items of one list", 1_000_000, words("RPUSH list item:#")},
}

// memory fills the servers for all data sets first, so that they settle at the same time.
func (b *bench) memory() {
	var pairs [][]*cluster.Node
	for _, set := range dataSets {
		pair := []*cluster.Node{b.startNode(redoubt), b.startNode(redisWithoutLog)}
		clients := []*client{b.dial(pair[0].Addr()), b.dial(pair[1].Addr())}
		parallel(2, func(i int) { clients[i].fill(set.fill, b.scaled(set.count)) })
		clients[0].do("COMPACT", fmt.Sprint(clients[0].do("REVISION").Int))
		clients[0].awaitInfo("revision_garbage", 0)
		clients[1].do("SAVE")
		pairs = append(pairs, pair)
	}
	idle := idleShares(slices.Concat(pairs...), b.scaledTime(settleTime))
	b.header("Data", "Redoubt: memory", "Startup", "Idle CPU", "Redis: memory", "Startup", "Idle CPU")
	for i, set := range dataSets {
		cells := []string{number(float64(b.scaled(set.count))) + " " + set.name}
		for _, node := range pairs[i] {
			resident := group{node.Srv}.residentBytes()
			cells = append(cells, megabytes(resident), duration(restartTime(node)), percent(idle[node]))
			node.Kill()
		}
		b.row(cells...)
	}
}

// idleShares waits, and returns the share of a CPU that each node used in the last fifth of that
// time.
func idleShares(nodes []*cluster.Node, wait time.Duration) map[*cluster.Node]float64 {
	window := wait / 5
	time.Sleep(wait - window)
	before := make([]time.Duration, len(nodes))
	for i, node := range nodes {
		before[i] = group{node.Srv}.cpu()
	}
	time.Sleep(window)
	shares := map[*cluster.Node]float64{}
	for i, node := range nodes {
		shares[node] = float64(group{node.Srv}.cpu()-before[i]) / float64(window)
	}
	return shares
}

// restartTime kills a node, and returns the time from its start until it has answered a read.
func restartTime(node *cluster.Node) time.Duration {
	want := must(node.Do("DBSIZE")).Int
	node.Kill()
	return timed(func() {
		check(node.Start())
		if got := must(node.Do("DBSIZE")).Int; got != want {
			check(fmt.Errorf("%d keys after a restart, want %d", got, want))
		}
	})
}
