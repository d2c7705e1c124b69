package main

import (
	"fmt"
	"path/filepath"
	"time"
)

// The load of writeCost.
const (
	pageWriters  = 30
	pagePipeline = 4
)

// writeCost measures the CPU time and disk writes of three servers for a SET that evicts. All
// groups store the same number of values, in alternating rounds. Equal times would not do: a slow
// group would replace too little of its content to reach the steady state of its storage.
func (b *bench) writeCost() {
	b.header("Value", "Servers", "CPU per `SET`", "Of that, the leader", "Redoubt's ratio to it", "Disk bytes per `SET`")
	for _, valueBytes := range []int{2400, 10_000} {
		b.writeCostRows(valueBytes)
	}
}

func (b *bench) writeCostRows(valueBytes int) {
	defer b.cleanUp()
	maxmemory := b.cacheBytes(256)
	limit := fmt.Sprint(" --maxmemory ", maxmemory)
	peer, peerName := b.peerCommand()+limit+" --maxmemory-policy allkeys-lru", filepath.Base(b.peer)
	caches := []*pageCache{
		{name: "Redoubt", servers: b.start(b.cacheCommand()+limit, 3)},
		{name: "Redoubt with `durability memory`", servers: b.start(b.cacheCommand()+limit+" --durability memory", 3)},
		{name: peerName + " with TLS and `WAIT 2`", servers: b.startWithEncryptedReplicas(peer), waits: true},
		{name: peerName + " with `appendonly yes`", servers: b.startWithReplicas(peer + " --appendonly yes")},
		{name: peerName + " without a log", servers: b.startWithReplicas(peer)},
	}
	if b.baseline != redoubt {
		caches = append(caches, &pageCache{name: filepath.Base(b.baseline), servers: b.start(b.asCache(b.baseline)+limit, 3)})
	}
	count := maxmemory / valueBytes * 5 / 4
	for _, c := range caches {
		for range pageWriters {
			c.clients = append(c.clients, b.dial(c.servers[0].Addr))
		}
		c.store(count, valueBytes)
	}
	for _, c := range caches {
		c.sets, c.cpu, c.leaderCPU, c.diskBytes = 0, 0, 0, 0
		c.addBackground(-1)
	}
	for range b.rounds {
		for _, c := range caches {
			c.store(count/b.rounds, valueBytes)
		}
	}
	for _, c := range caches {
		c.addBackground(1)
		sets := time.Duration(c.sets)
		b.row(number(float64(valueBytes))+" bytes", c.name, duration(c.cpu/sets), duration(c.leaderCPU/sets),
			fmt.Sprintf("%.2f", float64(caches[0].cpu)/float64(c.cpu)), number(float64(c.diskBytes)/float64(c.sets)))
	}
}

// pageCache is a group with its clients, and what their writes have cost.
type pageCache struct {
	name    string
	servers group
	clients []*client
	waits   bool // each pipeline ends with WAIT

	sets           int
	cpu, leaderCPU time.Duration
	diskBytes      int64
}

// addBackground adds or subtracts the counters that also grow between rounds: a child process that
// rewrites a log counts when it has exited.
func (p *pageCache) addBackground(sign int64) {
	p.cpu += time.Duration(sign) * p.servers.childrenCPU()
	p.leaderCPU += time.Duration(sign) * p.servers[:1].childrenCPU()
	p.diskBytes += sign * p.servers.writtenBytes()
}

// store writes about count new keys, and waits for the background work that they cause.
func (p *pageCache) store(count, valueBytes int) {
	pipelines, leaderBefore := count/(pageWriters*pagePipeline)+1, p.servers[:1].cpu()
	p.cpu += p.servers.cpuFor(func() {
		parallel(pageWriters, func(i int) {
			c := p.clients[i]
			for range pipelines {
				for range pagePipeline {
					c.queue("SET", fmt.Sprintf("page:%016x", c.rng.Uint64()), c.randomBytes(valueBytes))
				}
				if p.waits {
					c.queue("WAIT", "2", "0")
				}
				c.flush()
			}
		})
	})
	p.leaderCPU += p.servers[:1].cpu() - leaderBefore
	p.sets += pipelines * pageWriters * pagePipeline
}
