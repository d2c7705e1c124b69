package main

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/redoubt-db/redoubt/bench/load"
	"github.com/redoubt-db/redoubt/test/process"
)

// This file has the parts that use a single node.

// asideResult is the outcome of the cache-aside workload on a full cache.
type asideResult struct {
	residentMB  float64
	missPercent float64
	cpuMicros   float64 // per command
}

func (b *bench) evictAt(bytes int64) []string {
	return []string{"--maxmemory", strconv.FormatInt(bytes, 10), "--maxmemory-policy", b.policy}
}

// runAside starts a server, writes keys of dataBytes in total, and measures the workload on them.
func (b *bench) runAside(start startFunc, dataBytes int64, args ...string) (r asideResult, err error) {
	defer b.stopServers()
	srv, err := start(args...)
	if err != nil {
		return r, err
	}
	w, keys := newWorkload(), int(dataBytes/valueBytesMean)
	if err := w.fill(srv, 0, keys, valueSize); err != nil {
		return r, err
	}
	if err := w.cacheAside(srv, keys, b.requests/2); err != nil { // until the cache has the popular keys
		return r, err
	}
	awaitIdle(srv)
	w.gets.Store(0)
	w.misses.Store(0)
	filled, sets := usageOf(srv), w.sets.Load()
	if err := w.cacheAside(srv, keys, b.requests); err != nil {
		return r, err
	}
	resident := residentMB(srv)
	awaitIdle(srv) // background work counts toward the requests that caused it
	end := usageOf(srv)
	return asideResult{
		residentMB:  resident,
		missPercent: 100 * float64(w.misses.Load()) / float64(w.gets.Load()),
		cpuMicros:   end.since(filled).microsPer(w.gets.Load() + w.sets.Load() - sets),
	}, nil
}

func printNumbers(what, format string, redoubt, redis float64) {
	printRow(what, fmt.Sprintf(format, redoubt), fmt.Sprintf(format, redis))
}

// memory runs the workload on keys that take twice maxmemory.
func (b *bench) memory() error {
	ours, err := b.runAside(b.startRedoubt, 2*b.maxmemory, b.evictAt(b.maxmemory)...)
	if err != nil {
		return err
	}
	redis, err := b.runAside(b.startRedis, 2*b.maxmemory, b.evictAt(b.maxmemory)...)
	if err != nil {
		return err
	}
	printNumbers(fmt.Sprintf("resident memory at maxmemory %d MB", b.maxmemory/mb), "%.0f MB", ours.residentMB, redis.residentMB)
	printNumbers("misses at equal maxmemory", "%.2f %%", ours.missPercent, redis.missPercent)
	printNumbers("CPU per request, cache-aside", "%.1f us", ours.cpuMicros, redis.cpuMicros)
	return nil
}

// writes measures the disk in the steady state. The cache is full, and its content is replaced
// twice before the measurement, so that the storage engine has to reclaim as much as is written.
func (b *bench) writes() error {
	const keysFactor, warmUpTurnovers, turnovers, requestsPerRound = 8, 2, 4, 5000
	size := b.maxmemory / 4
	for _, durability := range []string{"fsync", "replicated"} {
		srv, err := b.startRedoubt(append(b.evictAt(size), "--durability", durability)...)
		if err != nil {
			return err
		}
		w, keys := newWorkload(), int(size/valueBytesMean)
		if err := w.fill(srv, 0, keys, valueSize); err != nil {
			return err
		}
		var amplification float64
		var peak int64
		for _, n := range []int64{warmUpTurnovers, turnovers} {
			start := usageOf(srv)
			for w.bytesStored.Store(0); w.bytesStored.Load() < n*size; peak = max(peak, dirBytes(srv.Dir)) {
				if err := w.cacheAside(srv, keysFactor*keys, requestsPerRound); err != nil {
					return err
				}
			}
			amplification = float64(usageOf(srv).since(start).diskBytes) / float64(w.bytesStored.Load())
		}
		printRow(fmt.Sprintf("bytes to disk per byte stored, full at %d MB, durability %s", size/mb, durability),
			fmt.Sprintf("%.2f, on %d MB of disk", amplification, peak/mb), "0")
		b.stopServers()
	}
	return nil
}

// drift replaces the whole cache four times, each time with values of twice the size. Some values
// of each size stay in use, as in a real cache, so their memory cannot be freed as a whole.
func (b *bench) drift() error {
	const firstSize, doublings, rounds, survivorEvery = 1000, 4, 8, 100
	var peaks [2]float64
	for i, start := range []startFunc{b.startRedoubt, b.startRedis} {
		srv, err := start(b.evictAt(b.maxmemory)...)
		if err != nil {
			return err
		}
		w, keys := newWorkload(), 0
		for round := range (doublings + 1) * rounds {
			size := firstSize << (round / rounds)
			count := int(b.maxmemory) / size / rounds
			if err := w.fill(srv, keys, count, fixedSize(size)); err != nil {
				return err
			}
			keys += count
			err := w.drive([]*process.Server{srv}, keys/survivorEvery, func(c *client, i int) error {
				_, err := c.get(i * survivorEvery)
				return err
			})
			if err != nil {
				return err
			}
			peaks[i] = max(peaks[i], residentMB(srv))
		}
		b.stopServers()
	}
	printNumbers(fmt.Sprintf("highest resident memory at maxmemory %d MB, drifting sizes", b.maxmemory/mb), "%.0f MB", peaks[0], peaks[1])
	return nil
}

// tiered gives Redoubt ten times its maxmemory on disk, and Redis the memory that Redoubt then
// uses. The keys take a quarter more than fits on the disk.
func (b *bench) tiered() error {
	const redisOverhead = 1.12 // resident memory per byte of maxmemory
	memory := b.maxmemory / 4
	onDisk := []string{"--max-data-size", strconv.FormatInt(10*memory, 10)}
	args, dataBytes := slices.Concat(b.evictAt(memory), onDisk), 10*memory*5/4
	if err := b.require(args...); err != nil {
		return err
	}
	ours, err := b.runAside(b.startRedoubt, dataBytes, args...)
	if err != nil {
		return err
	}
	redis, err := b.runAside(b.startRedis, dataBytes, b.evictAt(int64(ours.residentMB*mb/redisOverhead))...)
	if err != nil {
		return err
	}
	text := func(r asideResult) string { return fmt.Sprintf("%.2f %% in %.0f MB", r.missPercent, r.residentMB) }
	printRow(fmt.Sprintf("misses at equal resident memory, with %d MB on disk", 10*memory/mb), text(ours), text(redis))
	return nil
}

// disk reads random values, of which at most an eighth fit in memory. The kernel's page cache may
// have them, so this measures the server's work and not the device.
func (b *bench) disk() error {
	const size = 4096
	memory := b.maxmemory / 4
	srv, err := b.startRedoubt("--maxmemory", strconv.FormatInt(memory, 10), "--maxmemory-policy", "noeviction")
	if err != nil {
		return err
	}
	w, keys, n := newWorkload(), int(8*memory/size), b.requests/4
	if err := w.fill(srv, 0, keys, fixedSize(size)); err != nil {
		return err
	}
	awaitIdle(srv)
	start := usageOf(srv)
	if err := w.readUniformly([]*process.Server{srv}, keys, n); err != nil {
		return err
	}
	printRow("CPU for a GET of 4 KB, at least 7 of 8 from disk", fmt.Sprintf("%.0f us", usageOf(srv).since(start).microsPer(int64(n))), "")

	other, err := w.dial(srv, 0)
	if err != nil {
		return err
	}
	defer other.Close()
	done := make(chan error, 1)
	go func() { done <- w.readUniformly([]*process.Server{srv}, keys, n/2) }()
	var waits load.Latencies
	for ; len(done) == 0 && err == nil; time.Sleep(time.Millisecond) {
		err = timed(&waits, func() error { return other.mustGet(0) })
	}
	if err := errors.Join(err, <-done); err != nil {
		return err
	}
	printRow("GET of a hot key meanwhile: median, 99th percentile", millis(waits.At(0.5))+", "+millis(waits.At(0.99)), "")
	return nil
}

// awaitIdle waits, for a limited time, until background work such as compaction has finished.
func awaitIdle(srv *process.Server) {
	const interval, waitMax = 300 * time.Millisecond, 15 * time.Second
	for deadline := time.Now().Add(waitMax); time.Now().Before(deadline); {
		start := usageOf(srv)
		if time.Sleep(interval); usageOf(srv).since(start).cpu < interval/20 {
			return
		}
	}
}

// idle measures empty servers without clients.
func (b *bench) idle() error {
	ours, err := b.startRedoubt()
	if err != nil {
		return err
	}
	redis, err := b.startRedis()
	if err != nil {
		return err
	}
	time.Sleep(2 * time.Second) // startup is not measured
	oursStart, redisStart := usageOf(ours), usageOf(redis)
	time.Sleep(b.idleTime)
	text := func(u usage) string {
		return fmt.Sprintf("%.2f %%, %.0f", 100*u.cpu.Seconds()/b.idleTime.Seconds(), float64(u.wakeUps)/b.idleTime.Seconds())
	}
	printRow("idle single node: share of a core, wake-ups per second", text(usageOf(ours).since(oursStart)),
		text(usageOf(redis).since(redisStart)))
	return nil
}
