package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/test/cluster"
)

const (
	clientsPerShard = 120
	shardKeys       = 5000
	shardPageBytes  = 20_000
)

// shards measures the CPU time that a request takes from each node, with one member in each shard.
// With a machine for each node, the cluster's capacity is inversely proportional to that.
func (b *bench) shards() {
	b.header("CPU per request and node", "1 shard", "2 shards", "4 shards")
	clusters := []group{b.startShards(1), b.startShards(2), b.startShards(4)}
	for _, w := range []shardWorkload{
		{"64 bytes, a fifth are writes, plain clients", 64, 5, false},
		{"64 bytes, a fifth are writes, cluster clients", 64, 5, true},
		{"writes of 20 kB, plain clients", shardPageBytes, 1, false},
		{"writes of 20 kB, cluster clients", shardPageBytes, 1, true},
	} {
		var loads []*load
		for _, servers := range clusters {
			loads = append(loads, b.connectToShards(w, servers))
		}
		b.alternate(loads...)
		cells := []string{w.name}
		for _, l := range loads {
			perNode := l.cpu / time.Duration(len(l.servers))
			cells = append(cells, fmt.Sprintf("%s (%.2f)", duration(perNode), float64(perNode)/float64(loads[0].cpu)))
		}
		b.row(cells...)
	}
}

// shardWorkload is a row in the table of shards.
type shardWorkload struct {
	name             string
	valueBytes       int
	clientsPerWriter int  // the others read
	knowsSlots       bool // each connection has only the keys of its node
}

func (b *bench) connectToShards(w shardWorkload, servers group) *load {
	keysByShard, c := make([][]string, len(servers)), b.dial(servers[0].Addr)
	c.fill(setString, shardKeys)
	for n := range shardKeys {
		key := c.expand("key:#", n)
		shard := slot.Of([]byte(key)) * len(servers) / slot.Count
		keysByShard[shard] = append(keysByShard[shard], key)
	}
	l, noise, allKeys := &load{servers: servers}, c.randomBytes(8*mb), slices.Concat(keysByShard...)
	for i := range len(servers) * clientsPerShard {
		c, keys := b.dial(servers[i%len(servers)].Addr), allKeys
		if w.knowsSlots {
			keys = keysByShard[i%len(servers)]
		}
		l.clients = append(l.clients, func() int {
			if key := keys[c.rng.IntN(len(keys))]; i%w.clientsPerWriter == 0 {
				c.do("SET", key, noise[c.rng.IntN(len(noise)-w.valueBytes):][:w.valueBytes])
			} else {
				c.do("GET", key)
			}
			return 1
		})
	}
	return l
}

// startShards gives each shard an equal range of slots.
func (b *bench) startShards(count int) (servers group) {
	const slots = slot.Count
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
