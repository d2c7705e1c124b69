package main

import (
	"fmt"
	"strconv"
	"time"
)

const (
	limitedCacheBytes  = 64 * mb // of all databases that are written, together
	limitedKeyBytes    = 200     // about what a key of a sessionCache counts for
	limitedRunLength   = 16      // writes between two SELECTs, like the pipeline of one team's client
	limitedRoundWrites = 50_000
	limitedOtherKeys   = 2_000_000
)

// limitedCache is a full cache whose writes go to its databases in turn.
type limitedCache struct {
	sessionCache
	title     string
	databases int
	costs     []float64 // CPU time per SET, in each round
}

// databaseLimits compares evicting writes under maxmemory with those under database-maxmemory. The
// servers take turns, so that they share the noise of the machine.
func (b *bench) databaseLimits() {
	defer b.cleanUp()
	caches := []*limitedCache{
		b.newLimitedCache("`maxmemory`, 1 database", 1, false, 0),
		b.newLimitedCache("3 limited databases", 3, true, 0),
		b.newLimitedCache("1,000 limited databases", 1000, true, 0),
		b.newLimitedCache("1 limited database, "+number(float64(b.scaled(limitedOtherKeys)))+" other keys", 1, true, limitedOtherKeys),
	}
	for range b.rounds {
		for _, c := range caches {
			count := b.scaled(limitedRoundWrites)
			c.costs = append(c.costs, float64(c.server().cpuFor(func() { c.write(count) }))/float64(count))
		}
	}
	b.header("Limit", "CPU per `SET` that evicts", "Compared with the first row", "Evictions per `SET`")
	for _, c := range caches {
		before, count := c.client.info("evicted_keys"), b.scaled(limitedRoundWrites)
		c.write(count)
		value, stdErr := ratio(c.costs, caches[0].costs)
		b.row(c.title, duration(time.Duration(mean(c.costs))), fmt.Sprintf("%.2f ± %.2f", value, stdErr),
			fmt.Sprintf("%.2f", float64(c.client.info("evicted_keys")-before)/float64(count)))
	}
}

func (b *bench) newLimitedCache(title string, databases int, isLimited bool, otherKeys int) *limitedCache {
	rig := b.newRig(redoubt + " --maxmemory-policy allkeys-lru --durability replicated --databases 1001")
	rig.Timeout = waitMax
	node := must(rig.Add())
	check(node.Start())
	c := &limitedCache{sessionCache: sessionCache{bench: b, node: node, client: b.dial(node.Addr())}, title: title, databases: databases}
	if otherKeys > 0 {
		c.cpuPer(b.scaled(otherKeys), c.setNew("86400000"))
	}
	size, limits := max(b.scaled(limitedCacheBytes), 2*mb), ""
	for db := 1; db <= databases; db++ {
		limits += fmt.Sprintf("%d %d ", db, size/databases)
	}
	if isLimited { // maxmemory leaves a margin, as docs/cache.md advises
		c.client.do("CONFIG", "SET", "maxmemory", fmt.Sprint(c.client.info("used_memory")+int64(size)*11/10), "database-maxmemory", limits)
	} else {
		c.client.do("CONFIG", "SET", "maxmemory", fmt.Sprint(size))
	}
	c.write(2 * size / limitedKeyBytes)
	return c
}

func (c *limitedCache) write(count int) {
	set := c.setNew("86400000")
	for range count {
		if c.written%limitedRunLength == 0 {
			c.client.queue("SELECT", strconv.Itoa(1+c.written/limitedRunLength%c.databases))
		}
		if set(); c.client.pending >= sessionPipeline {
			c.client.flush()
		}
	}
	c.client.flush()
}
