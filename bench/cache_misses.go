package main

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"time"
)

// This file compares eviction policies on access traces. All caches hold a tenth of the keys. The
// requests are spread over a fixed time, since the policies measure recency in seconds.

const (
	traceRequestsMax = 500_000
	traceValueBytes  = 1000
	traceDepth       = 16 // GETs per pipeline; each pipeline goes to the next member
	replayTime       = 2 * time.Minute
)

func (b *bench) cacheMisses() {
	b.header("Trace", "Keys in each cache", "`allkeys-adaptive`", "Redis, LRU", "Redis, LFU", "Compared with the better one")
	requests := b.scaled(traceRequestsMax)
	if b.traces == "" {
		b.comparePolicies("Zipf", zipfTrace(requests))
		return
	}
	var changes []float64
	for _, path := range must(filepath.Glob(b.traces)) {
		changes = append(changes, b.comparePolicies(filepath.Base(path), readTrace(path, requests)))
	}
	if len(changes) == 0 {
		check(fmt.Errorf("no file matches %s", b.traces))
	}
	b.row("mean", "", "", "", "", percent(mean(changes)))
}

func zipfTrace(requests int) (trace []int) {
	popularity, rng := newZipf(traceRequestsMax/10), rand.New(rand.NewPCG(1, 1))
	for range requests {
		trace = append(trace, popularity.pick(rng))
	}
	return trace
}

func readTrace(path string, requests int) (trace []int) {
	var raw []byte
	if filepath.Ext(path) == ".xz" {
		raw = must(exec.Command("xz", "--decompress", "--stdout", "--", path).Output())
	} else {
		raw = must(os.ReadFile(path))
	}
	for ; len(raw) >= 4 && len(trace) < requests; raw = raw[4:] {
		trace = append(trace, int(binary.BigEndian.Uint32(raw)))
	}
	return trace
}

// comparePolicies returns by which share Redoubt misses more than Redis' better policy.
func (b *bench) comparePolicies(name string, trace []int) (change float64) {
	defer b.cleanUp()
	// The first use of each command would allocate a histogram, which takes the space of keys.
	const redis = redisWithoutLog + " --latency-tracking no"
	var clients [3][]*client
	for i, servers := range []group{
		b.start(redoubt+replicated+" --maxmemory-policy allkeys-adaptive", 3),
		b.start(redis+" --maxmemory-policy allkeys-lru", 1),
		b.start(redis+" --maxmemory-policy allkeys-lfu", 1),
	} {
		for _, srv := range servers {
			clients[i] = append(clients[i], b.dial(srv.Addr))
		}
	}
	capacity := len(slices.Compact(slices.Sorted(slices.Values(trace)))) / 10
	var misses [3]float64
	var keys [3]int64
	parallel(len(clients), func(i int) {
		clients[i][0].resize(capacity)
		time.Sleep(time.Second) // all members adopt the limit
		misses[i] = b.replay(clients[i], trace)
		keys[i] = clients[i][0].do("DBSIZE").Int
	})
	change = misses[0]/min(misses[1], misses[2]) - 1
	b.row(name, fmt.Sprintf("%d, %d, %d", keys[0], keys[1], keys[2]), percent(misses[0]), percent(misses[1]), percent(misses[2]),
		percent(change))
	return change
}

// resize finds the maxmemory at which the cache holds that many keys, and leaves the cache empty.
func (c *client) resize(capacity int) {
	const rounds, bytesPerKey = 5, traceValueBytes + 200
	limit, key := capacity*bytesPerKey+mb, 0
	for range rounds {
		c.do("CONFIG", "SET", "maxmemory", strconv.Itoa(limit))
		for range (2*capacity+mb/bytesPerKey)/traceDepth + 1 {
			for range traceDepth {
				c.queueSet(key, traceValueBytes)
				key++
			}
			c.flush()
		}
		limit += (capacity - int(c.do("DBSIZE").Int)) * bytesPerKey
	}
	c.do("FLUSHALL")
}

// replay returns the share of requests that missed.
func (b *bench) replay(clients []*client, trace []int) float64 {
	began, misses := time.Now(), 0
	for at := 0; at < len(trace); at += traceDepth {
		time.Sleep(time.Until(began.Add(b.scaledTime(replayTime) / time.Duration(len(trace)) * time.Duration(at))))
		misses += clients[at/traceDepth%len(clients)].getOrSet(trace[at:min(at+traceDepth, len(trace))])
	}
	return float64(misses) / float64(len(trace))
}

// getOrSet reads keys in one pipeline, and writes the missing ones in another.
func (c *client) getOrSet(keys []int) (misses int) {
	for _, key := range keys {
		c.queue("GET", cacheKey(key))
	}
	var missing []int
	for i, reply := range c.flush() {
		if reply.Nil && !slices.Contains(missing, keys[i]) {
			missing = append(missing, keys[i])
			c.queueSet(keys[i], traceValueBytes)
		}
	}
	return len(c.flush())
}
