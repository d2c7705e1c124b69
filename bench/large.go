package main

import (
	"time"
)

// largeCommandLines run in this order. The package test/bigkeys covers all large commands.
var largeCommandLines = []string{
	"ZRANGE large 0 -1",
	"COPY large copy",
	"ZUNIONSTORE union 2 large copy",
	"ZREMRANGEBYSCORE copy 0 500000",
	"DEL large",
}

func (b *bench) largeCommands() {
	members := b.scaled(500_000)
	servers := []group{b.start(redoubt, 1), b.start(redisWithFsync+" --auto-aof-rewrite-percentage 0", 1)}
	for _, g := range servers {
		b.dial(g[0].Addr).fill(words("ZADD large <number> member:#"), members)
		g.awaitIdle()
	}
	b.header(number(float64(members))+" members", "Redoubt: time", "Longest wait", "Redis: time", "Longest wait")
	for _, line := range largeCommandLines {
		cells := []string{"`" + line + "`"}
		for _, g := range servers {
			c, other := b.dial(g[0].Addr), b.dial(g[0].Addr)
			var elapsed, longest time.Duration
			repeatDuring(func() {
				elapsed = timed(func() { c.do(words(line)...) })
			}, func() {
				time.Sleep(time.Millisecond)
				longest = max(longest, timed(func() { other.do("INCR", "counter") }))
			})
			g.awaitIdle()
			cells = append(cells, duration(elapsed), duration(longest))
		}
		b.row(cells...)
	}
}
