package main

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/test/process"
)

// This file compares eviction policies on access traces. All caches hold the same number of keys.
// The requests are spread over a fixed time, since the policies measure recency in seconds.

const (
	traceRequestsMax = 500_000
	traceValueBytes  = 1000
	traceDepth       = 16 // GETs per pipeline; each pipeline goes to the next member
)

// misses replays each trace on three members with the adaptive policy, and on Redis with LRU and
// with LFU.
func (b *bench) misses() error {
	if b.traceFiles == "" {
		_, err := b.comparePolicies("Zipf", zipfTrace())
		return err
	}
	paths, err := filepath.Glob(b.traceFiles)
	if len(paths) == 0 {
		return errors.Join(err, fmt.Errorf("no file matches %s", b.traceFiles))
	}
	var sum float64
	for _, path := range paths {
		trace, err := readTrace(path)
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		change, err := b.comparePolicies(filepath.Base(path), trace)
		if err != nil {
			return err
		}
		sum += change
	}
	printRow("misses compared with Redis' better policy, mean", fmt.Sprintf("%+.1f %%", sum/float64(len(paths))), "")
	return nil
}

func zipfTrace() (trace []int) {
	popularity, rng := newZipf(traceRequestsMax/10), rand.New(rand.NewPCG(1, 1))
	for range traceRequestsMax {
		trace = append(trace, popularity.pick(rng))
	}
	return trace
}

func readTrace(path string) (trace []int, err error) {
	var raw []byte
	if filepath.Ext(path) == ".xz" {
		raw, err = exec.Command("xz", "--decompress", "--stdout", "--", path).Output()
	} else {
		raw, err = os.ReadFile(path)
	}
	for ; len(raw) >= 4 && len(trace) < traceRequestsMax; raw = raw[4:] {
		trace = append(trace, int(binary.BigEndian.Uint32(raw)))
	}
	return trace, err
}

// comparePolicies returns by how many percent Redoubt misses more than Redis' better policy.
func (b *bench) comparePolicies(name string, trace []int) (change float64, err error) {
	defer b.stopServers()
	group, err := b.startGroup(false, "--maxmemory-policy", "allkeys-adaptive", "--durability", "replicated")
	if err != nil {
		return 0, err
	}
	caches := [][]*process.Server{group}
	for _, policy := range []string{"allkeys-lru", "allkeys-lfu"} {
		// The first use of each command would allocate a histogram, which takes the space of keys.
		srv, err := b.startRedis("--maxmemory-policy", policy, "--latency-tracking", "no")
		if err != nil {
			return 0, err
		}
		caches = append(caches, []*process.Server{srv})
	}
	capacity := len(slices.Compact(slices.Sorted(slices.Values(trace)))) * b.keysPercent / 100
	var all sync.WaitGroup
	results, errs := make([]replayResult, len(caches)), make([]error, len(caches))
	for i, servers := range caches {
		all.Go(func() { results[i], errs[i] = b.replay(servers, trace, capacity) })
	}
	all.Wait()
	if err := errors.Join(errs...); err != nil {
		return 0, err
	}
	ours, lru, lfu := results[0], results[1], results[2]
	change = 100 * (ours.missPercent/min(lru.missPercent, lfu.missPercent) - 1)
	printRow(fmt.Sprintf("misses on %s with %d, %d and %d keys", name, ours.keys, lru.keys, lfu.keys),
		fmt.Sprintf("%.2f %% (%+.1f %%)", ours.missPercent, change), fmt.Sprintf("LRU %.2f, LFU %.2f %%", lru.missPercent, lfu.missPercent))
	return change, nil
}

type replayResult struct {
	missPercent float64
	keys        int64 // in the cache at the end
}

func (b *bench) replay(servers []*process.Server, trace []int, capacity int) (r replayResult, err error) {
	w := newWorkload()
	clients := make([]*client, len(servers))
	for i, srv := range servers {
		if clients[i], err = w.dial(srv, i); err != nil {
			return r, err
		}
		defer clients[i].Close()
	}
	if err := clients[0].resize(capacity); err != nil {
		return r, err
	}
	time.Sleep(time.Second) // all members adopt the limit
	began := time.Now()
	for at := 0; at < len(trace); at += traceDepth {
		time.Sleep(time.Until(began.Add(b.replayTime / time.Duration(len(trace)) * time.Duration(at))))
		if err := clients[at/traceDepth%len(clients)].getOrSet(trace[at:min(at+traceDepth, len(trace))]); err != nil {
			return r, err
		}
	}
	size, err := clients[0].Do("DBSIZE")
	return replayResult{100 * float64(w.misses.Load()) / float64(len(trace)), size.Int}, err
}

// resize finds the maxmemory at which the cache holds that many keys, and leaves the cache empty.
func (c *client) resize(capacity int) error {
	const rounds, bytesPerKey = 5, traceValueBytes + 200
	limit, next := int64(capacity*bytesPerKey+mb), 0
	for range rounds {
		if _, err := c.Do("CONFIG", "SET", "maxmemory", strconv.FormatInt(limit, 10)); err != nil {
			return err
		}
		for end := next + 2*capacity + mb/bytesPerKey; next < end; next += traceDepth {
			if err := c.set(next, next+traceDepth, fixedSize(traceValueBytes)); err != nil {
				return err
			}
		}
		size, err := c.Do("DBSIZE")
		if err != nil {
			return err
		}
		limit += (int64(capacity) - size.Int) * bytesPerKey
	}
	_, err := c.Do("FLUSHALL")
	return err
}

// getOrSet reads keys in one pipeline, and writes the missing ones in another.
func (c *client) getOrSet(keys []int) error {
	for _, key := range keys {
		c.Append("GET", keyName(key))
	}
	if err := c.Flush(); err != nil {
		return err
	}
	var missing []int
	for _, key := range keys {
		reply, err := c.Read()
		if err := errors.Join(err, reply.Err()); err != nil {
			return err
		}
		if reply.Nil && !slices.Contains(missing, key) {
			missing = append(missing, key)
			c.appendSet(key, traceValueBytes)
		}
	}
	c.misses.Add(int64(len(missing)))
	return c.awaitReplies(len(missing))
}
