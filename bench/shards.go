package main

import (
	"fmt"
	"time"

	"github.com/redoubt-db/redoubt/test/cluster"
)

const (
	clientsPerShard = 120
	shardKeys       = 5000
)

// shards measures what a request of a plain client costs, with one member in each shard. Every
// fifth client writes, and the others read.
func (b *bench) shards() {
	b.header("Shards", "CPU per request, all nodes", "CPU per request and node", "Ratio to one group", "Pipeline of 1,000 SETs")
	var loads []*load
	for _, count := range []int{1, 2, 4, 8} {
		l := &load{servers: b.startShards(count)}
		dial := func(i int) *client { return b.dial(l.servers[i%count].Addr) }
		writers := workload{request: setString, keys: shardKeys, clients: count * clientsPerShard / 5}
		readers := workload{fill: setString, request: getString, keys: shardKeys, clients: 4 * writers.clients}
		l.clients = append(b.connect(readers, l.servers, dial).clients, b.connect(writers, l.servers, dial).clients...)
		loads = append(loads, l)
	}
	b.alternate(loads...)
	for _, l := range loads {
		c, perNode := b.dial(l.servers[0].Addr), l.cpu/time.Duration(len(l.servers))
		pipeline := medianTime(31, func() {
			for i := range 1000 {
				c.queueFor(setString, i)
			}
			c.flush()
		})
		b.row(fmt.Sprint(len(l.servers)), duration(l.cpu), duration(perNode), fmt.Sprintf("%.2f", float64(perNode)/float64(loads[0].cpu)),
			duration(pipeline))
	}
}

// startShards gives each shard an equal range of slots.
func (b *bench) startShards(count int) (servers group) {
	const slots = 16384
	var nodes []*cluster.Node
	for i := range count {
		node := b.startNode(b.cacheCommand() + " --ballast-size 0")
		if nodes, servers = append(nodes, node), append(servers, node.Srv); i > 0 {
			must(nodes[0].Do("RAFT", "SHARD", "ADD", node.Addr()))
			must(nodes[0].Do("RAFT", "SHARD", "MOVE", fmt.Sprintf("%d-%d", i*slots/count, (i+1)*slots/count-1), node.Addr()))
			check(nodes[0].AwaitShards(i + 1))
		}
	}
	return servers
}
