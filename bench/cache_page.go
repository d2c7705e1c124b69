package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/link"
)

// A page is what a web application sends for one request, one command after the other.
const (
	pageGets       = 20
	pageSets       = 2
	pageKeys       = 50
	pageValueBytes = 1024

	addedRoundTrip = time.Millisecond // between members
	addedSyncTime  = 2 * time.Millisecond
)

func (b *bench) cachePage() {
	redis := b.startNode(redisWithoutLog).Addr()
	setting, measured := b.calibrateDelay(redis, addedRoundTrip)
	b.header("Page, with a round trip of "+duration(measured),
		"At the leader", "With another writer", "At a follower", "With another writer")
	alone, contended := b.pageTimes(redis, redis)
	b.row("a single Redis", alone, contended, "", "")
	for _, config := range []struct{ name, args string }{
		{"default", ""},
		{"`read-consistency lease`", leases},
		{"`durability replicated`", replicated},
		{"both", leases + replicated},
	} {
		b.cleanUp()
		servers := b.startDelayed(redoubt+config.args, setting)
		cells := []string{config.name}
		for _, srv := range servers[:2] {
			alone, contended := b.pageTimes(srv.Addr, servers[0].Addr)
			cells = append(cells, alone, contended)
		}
		b.row(cells...)
	}
}

// pageTimes returns the median time of a page at addr: alone, and while a client of the leader
// keeps writing another key.
func (b *bench) pageTimes(addr, leader string) (alone, contended string) {
	c, writer := b.dial(addr), b.dial(leader)
	for key := range pageKeys {
		c.queueSet(key, pageValueBytes)
	}
	c.flush()
	page := func() { c.page(pageGets, pageSets) }
	pages := b.scaled(30)
	alone = duration(medianTime(pages, page))
	repeatDuring(func() { contended = duration(medianTime(pages, page)) }, func() {
		writer.queueSet(pageKeys, pageValueBytes)
		writer.flush()
	})
	return alone, contended
}

func (c *client) page(gets, sets int) {
	for range gets {
		c.do("GET", cacheKey(c.rng.IntN(pageKeys)))
	}
	for range sets {
		c.queueSet(c.rng.IntN(pageKeys), pageValueBytes)
		c.flush()
	}
}

// cacheScripts times the reads of three kinds of pages, which alternate. All send pageGets reads
// one by one, and as many at once. The third kind first calls a scripted limiter, and sends the
// latter reads in MULTI. The second only calls INCR first, to show what any write costs a reader
// on shared CPUs. The other client calls the page's limiter at the leader, without a pause.
func (b *bench) cacheScripts() {
	setting, measured := b.calibrateDelay(b.startNode(redisWithoutLog).Addr(), addedRoundTrip)
	b.header("Reads of a page, with a round trip of "+duration(measured),
		"Bare", "With `INCR`", "With a script and `MULTI`", "Ratio to bare")
	servers := b.startDelayed(redoubt+leases+replicated, setting)
	other := b.dial(servers[0].Addr)
	for key := range pageKeys {
		other.queueSet(key, pageValueBytes)
	}
	other.flush()
	limiters := [][]string{nil, {"INCR", "hits"}, {"EVALSHA", other.do("SCRIPT", "LOAD", limiterScript).Text, "1", "hits"}}
	for i, name := range []string{
		"at the leader", "at a follower", "at the leader, with another client", "at a follower, with another client",
	} {
		c := b.dial(servers[i%2].Addr)
		var times [3][]time.Duration
		for range b.rounds {
			for kind, limiter := range limiters {
				pages := func() {
					for range b.scaled(30) {
						times[kind] = append(times[kind], c.timePageReads(limiter, kind == 2))
					}
				}
				if limiter == nil || i < 2 {
					pages()
				} else {
					repeatDuring(pages, func() { other.do(limiter...) })
				}
			}
		}
		median := func(kind int) time.Duration { return slices.Sorted(slices.Values(times[kind]))[len(times[kind])/2] }
		b.row(name, duration(median(0)), duration(median(1)), duration(median(2)),
			fmt.Sprintf("%.2f", float64(median(2))/float64(median(0))))
	}
}

// timePageReads calls the limiter, unless it is nil, and returns the time of the reads after it.
func (c *client) timePageReads(limiter []string, inMulti bool) time.Duration {
	if limiter != nil {
		c.do(limiter...)
	}
	began := time.Now()
	for range pageGets {
		c.do("GET", cacheKey(c.rng.IntN(pageKeys)))
	}
	if inMulti {
		c.queue("MULTI")
	}
	for range pageGets {
		c.queue("GET", cacheKey(c.rng.IntN(pageKeys)))
	}
	if inMulti {
		c.queue("EXEC")
	}
	c.flush()
	return time.Since(began)
}

// calibrateDelay finds the setting with which a proxy adds a round trip to a PING, and returns
// the time of such a PING too. The proxy itself takes time, so the setting is lower than that.
func (b *bench) calibrateDelay(addr string, roundTrip time.Duration) (setting, measured time.Duration) {
	const rounds, pings = 3, 200
	proxy := must(link.Listen(addr))
	b.onCleanUp(proxy.Close)
	direct, delayed := b.dial(addr), b.dial(loopback(proxy.Port()))
	goal := medianTime(pings, func() { direct.do("PING") }) + roundTrip
	setting, measured = roundTrip, goal
	for range rounds {
		setting = max(0, setting+goal-measured)
		proxy.SetRoundTrip(setting)
		measured = medianTime(pings, func() { delayed.do("PING") })
	}
	return setting, measured
}

// startDelayed starts three nodes with slow links and fsyncs.
func (b *bench) startDelayed(command string, roundTrip time.Duration) group {
	rig := b.newRig(command)
	proxies, err := rig.FormDelayed(3, func(n *cluster.Node) { n.Prefix = "env REDOUBT_TEST_SYNC_DELAY=" + addedSyncTime.String() })
	for _, proxy := range proxies {
		proxy.SetRoundTrip(roundTrip)
		b.onCleanUp(proxy.Close)
	}
	check(err)
	return b.members(rig)
}
