package main

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"
)

// This file measures the latency of a full cache at a fixed rate. Requests are sent on schedule,
// whether or not earlier ones were answered. A client that waited would stop sending during a
// stall, and so count it only once.
const (
	getsPerSecond    = 4000
	setsPerSecond    = 1000
	pacedConnections = 4 // for each of the two commands
	latencyRounds    = 3
	latencyRoundTime = 10 * time.Second
)

// pacedCache is a full cache with separate connections for GET and SET.
type pacedCache struct {
	*cache
	name               string
	servers            group
	getTimes, setTimes latencies
}

// latencies has the sorted times of each round.
type latencies [][]time.Duration

// percentile returns the median of the rounds' percentiles.
func (l latencies) percentile(p float64) time.Duration {
	var values []time.Duration
	for _, round := range l {
		values = append(values, round[int(p/100*float64(len(round)))])
	}
	slices.Sort(values)
	return values[len(values)/2]
}

func (b *bench) cacheLatency() {
	b.latencyTable(b.newPacedCache("Redoubt", redoubt),
		b.newPacedCache("Redis with `appendfsync always`", redisWithFsync), b.newPacedCache("Redis without a log", redisWithoutLog))
}

func (b *bench) latency() {
	b.latencyTable(b.newPacedCache("A", b.baseline), b.newPacedCache("B", b.candidate))
}

func (b *bench) newPacedCache(name, command string) *pacedCache {
	servers, size := b.start(command, 1), b.cacheBytes(64)
	return &pacedCache{cache: b.newCache(servers, 2*pacedConnections, size, 2*size, 2*size), name: name, servers: servers}
}

func (b *bench) latencyTable(caches ...*pacedCache) {
	b.header("Server", "GET: median", "p99", "p99.9", "SET: median", "p99", "p99.9")
	for range latencyRounds {
		for _, w := range caches {
			for _, other := range caches {
				other.servers.awaitIdle()
			}
			w.runRound(b.scaledTime(latencyRoundTime))
		}
	}
	for _, w := range caches {
		cells := []string{w.name}
		for _, times := range []latencies{w.getTimes, w.setTimes} {
			cells = append(cells, duration(times.percentile(50)), duration(times.percentile(99)), duration(times.percentile(99.9)))
		}
		b.row(cells...)
	}
}

// runRound uses all keys equally often, so that half of the SETs need an eviction.
func (w *pacedCache) runRound(d time.Duration) {
	times, keys := make([][]time.Duration, len(w.clients)), len(w.popularity)
	parallel(len(w.clients), func(i int) {
		if c := w.clients[i]; i < pacedConnections {
			times[i] = c.sendPaced(d, getsPerSecond/pacedConnections, func() { c.queue("GET", cacheKey(c.rng.IntN(keys))) })
		} else {
			times[i] = c.sendPaced(d, setsPerSecond/pacedConnections, func() { c.queueSet(c.rng.IntN(keys), valueBytesMean) })
		}
	})
	sorted := func(parts [][]time.Duration) []time.Duration {
		return slices.Sorted(slices.Values(slices.Concat(parts...)))
	}
	w.getTimes = append(w.getTimes, sorted(times[:pacedConnections]))
	w.setTimes = append(w.setTimes, sorted(times[pacedConnections:]))
}

// sendPaced sends the commands that queue adds, and returns how long each reply took.
func (c *client) sendPaced(d time.Duration, perSecond int, queue func()) (times []time.Duration) {
	interval := time.Second / time.Duration(perSecond)
	count := cmp.Or(int(d/interval), 1)
	sentAt := make(chan time.Time, count)
	c.conn.Deadline(time.Now().Add(d + waitMax))
	send := func() {
		start := time.Now().Add(rand.N(interval))
		for i := range count {
			queue()
			time.Sleep(time.Until(start.Add(time.Duration(i) * interval)))
			sentAt <- time.Now()
			check(c.conn.Flush())
		}
		c.pending = 0
	}
	receive := func() {
		for range count {
			check(must(c.conn.Read()).Err())
			times = append(times, time.Since(<-sentAt))
		}
	}
	parallel(2, func(i int) { []func(){send, receive}[i]() })
	return times
}
