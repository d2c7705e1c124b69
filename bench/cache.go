package main

import (
	"fmt"
	"math"
	"math/rand/v2"
	"sort"
	"strconv"
	"sync/atomic"
)

// The cache-aside workload follows the published summary of cluster 4 in Twitter's cache traces:
// Zipf keys, log-normal sizes, and a few overwrites. Every key has a TTL, but a long one, so that
// the hit ratio does not depend on the server's speed.
const (
	valueBytesMean   = 2480 // of valueSize
	valueBytesMax    = 100 << 10
	overwritePercent = 7
	cacheClients     = 6

	leases     = " --read-consistency lease"
	replicated = " --durability replicated"
)

// cache is the cache-aside workload on one server.
type cache struct {
	clients    []*client
	popularity zipf

	gets, misses, storedBytes atomic.Int64
}

// cacheBytes scales the size of a cache. Redis needs some megabytes for itself.
func (b *bench) cacheBytes(megabytes int) int { return max(4*mb, b.scaled(megabytes*mb)) }

// newCache makes a server evict at maxmemory, for keys that take dataBytes in total. It writes the
// popular keys up to fillBytes, with the most popular ones last.
func (b *bench) newCache(servers group, clients, maxmemory, dataBytes, fillBytes int) *cache {
	const depth = 64
	w := &cache{popularity: newZipf(dataBytes / valueBytesMean)}
	for range clients {
		w.clients = append(w.clients, b.dial(servers[0].Addr))
	}
	c := w.clients[0]
	if c.do("CONFIG", "GET", "maxmemory-policy").Fields()["maxmemory-policy"] == "noeviction" {
		c.do("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
	}
	c.do("CONFIG", "SET", "maxmemory", strconv.Itoa(maxmemory))
	for key := fillBytes / valueBytesMean; key >= 0; key-- {
		c.queueSet(key, valueSize(key))
		if key%depth == 0 {
			c.flush()
		}
	}
	return w
}

// access reads a key, and writes it after a miss. It returns the number of requests.
func (w *cache) access(c *client) (requests int) {
	key := w.popularity.pick(c.rng)
	if c.rng.IntN(100) >= overwritePercent {
		requests++
		w.gets.Add(1)
		if !c.do("GET", cacheKey(key)).Nil {
			return requests
		}
		w.misses.Add(1)
	}
	w.storedBytes.Add(int64(c.queueSet(key, valueSize(key))))
	c.flush()
	return requests + 1
}

// run makes about n accesses, and returns the share of GETs that missed.
func (w *cache) run(n int) float64 {
	w.gets.Store(0)
	w.misses.Store(0)
	parallel(len(w.clients), func(i int) {
		for range n/len(w.clients) + 1 {
			w.access(w.clients[i])
		}
	})
	return float64(w.misses.Load()) / float64(w.gets.Load())
}

func cacheKey(key int) string { return fmt.Sprintf("app:cache:object:v2:%020d", key) }

// queueSet returns the size of the key and its value.
func (c *client) queueSet(key, size int) int {
	name := cacheKey(key)
	c.queue("SET", name, c.randomBytes(size), "EX", "86400")
	return len(name) + size
}

func valueSize(key int) int {
	return min(valueBytesMax, 16+int(1200*math.Exp(1.2*rand.New(rand.NewPCG(uint64(key), 4)).NormFloat64())))
}

// zipf holds the cumulative weights of keys, where key k weighs 1/(k+1). The standard library's
// generator does not support this exponent.
type zipf []float64

func newZipf(keys int) zipf {
	z, sum := make(zipf, keys), 0.0
	for key := range z {
		sum += 1 / float64(key+1)
		z[key] = sum
	}
	return z
}

func (z zipf) pick(rng *rand.Rand) int { return sort.SearchFloat64s(z, rng.Float64()*z[len(z)-1]) }

// cacheAsideSteps returns the clients of a full cache that holds half of the keys.
func (b *bench) cacheAsideSteps(servers group, clients int) (steps []step) {
	size := b.cacheBytes(64)
	w := b.newCache(servers, clients, size, 2*size, 2*size)
	for _, c := range w.clients {
		steps = append(steps, func() int { return w.access(c) })
	}
	return steps
}

var durabilities = []struct{ name, command string }{
	{"default", redoubt},
	{"`durability replicated`", redoubt + replicated},
}

func (b *bench) cacheCPU() {
	b.pairHeader("Redoubt", "Redis")
	for _, d := range durabilities {
		b.pairRow(d.name+"; Redis without a log", b.prepare(cacheAside, d.command, 1), b.prepare(cacheAside, redisWithoutLog, 1))
	}
	b.pairRow("default; Redis with `appendfsync always`", b.prepare(cacheAside, redoubt, 1), b.prepare(cacheAside, redisWithFsync, 1))
	b.pairRow("three members with leases and `durability replicated`; Redis with two replicas",
		b.prepare(cacheAside, redoubt+leases+replicated, 3), b.replicatedRedis())
}

// replicatedRedis returns cache-aside on a Redis with two replicas, all without a log.
func (b *bench) replicatedRedis() *load {
	servers := b.startWithReplicas(redisWithoutLog)
	return &load{servers: servers, clients: b.cacheAsideSteps(servers, cacheClients)}
}

// cacheMemory compares with Redis at equal maxmemory, and then, with values on disk, at equal
// resident memory.
func (b *bench) cacheMemory() {
	const redisOverhead = 1.12 // resident memory per byte of maxmemory
	b.header("Server", "`maxmemory`", "All keys", "Resident memory", "Misses")
	measure := func(name, command string, maxmemory, dataBytes int) (resident int64) {
		defer b.cleanUp()
		servers := b.start(command, 1)
		w := b.newCache(servers, cacheClients, maxmemory, dataBytes, dataBytes)
		w.run(b.scaled(30_000))
		misses := w.run(b.scaled(60_000))
		resident = servers.residentBytes()
		b.row(name, megabytes(int64(maxmemory)), megabytes(int64(dataBytes)), megabytes(resident), percent(misses))
		return resident
	}
	size := b.cacheBytes(256)
	measure("Redoubt", redoubt, size, 2*size)
	measure("Redis", redisWithoutLog, size, 2*size)

	size = b.cacheBytes(64)
	onDisk, dataBytes := fmt.Sprintf("max-data-size %dmb", 10*size/mb), 10*size*5/4
	resident := measure("Redoubt with `"+onDisk+"`", redoubt+" --"+onDisk, size, dataBytes)
	measure("Redis in about the same memory", redisWithoutLog, int(float64(resident)/redisOverhead), dataBytes)
}

// cacheDisk measures the steady state. The cache is full, and its content is replaced twice before
// the measurement, so that the storage engine has to reclaim as much as is written.
func (b *bench) cacheDisk() {
	size := b.cacheBytes(32)
	b.header("Full cache of "+megabytes(int64(size)), "Bytes written per byte stored", "Largest size of the directory")
	for _, d := range durabilities {
		servers := b.start(d.command, 1)
		w := b.newCache(servers, cacheClients, size, 8*size, size)
		var peak int64
		store := func(bytes int) {
			w.storedBytes.Store(0)
			for w.storedBytes.Load() < int64(bytes) {
				w.run(5000)
				peak = max(peak, dirBytes(servers[0].Dir))
			}
		}
		store(2 * size)
		before := servers.writtenBytes()
		store(4 * size)
		b.row(d.name, number(float64(servers.writtenBytes()-before)/float64(w.storedBytes.Load())), megabytes(peak))
		b.cleanUp()
	}
}

// cacheSizing measures what the sizing rules of docs/cache.md predict. Random keys are written
// without a pause: first with the workload's mix of sizes, and then with one size after the other.
func (b *bench) cacheSizing() {
	const depth = 64
	b.header("`maxmemory`", "Peak memory", "Peak memory with changing sizes", "Largest size of the directory")
	for _, limit := range []int{b.cacheBytes(64), b.cacheBytes(256), b.cacheBytes(1000)} {
		servers := b.start(fmt.Sprint(redoubt, " --maxmemory-policy allkeys-lru --maxmemory ", limit), 1)
		c := b.dial(servers[0].Addr)
		var peakDisk int64
		store := func(bytes int, size func(key int) int) {
			for batch := 0; bytes > 0; batch++ {
				for range depth {
					key := c.rng.IntN(1 << 30)
					bytes -= c.queueSet(key, size(key))
				}
				c.flush()
				if batch%16 == 0 {
					peakDisk = max(peakDisk, dirBytes(servers[0].Dir))
				}
			}
		}
		store(5*limit, valueSize)
		steady := servers.peakResidentBytes()
		for _, size := range []int{500, 20_000, 3000} {
			store(limit, func(int) int { return size })
		}
		b.row(megabytes(int64(limit)), megabytes(steady), megabytes(servers.peakResidentBytes()), megabytes(peakDisk))
		b.cleanUp()
	}
}
