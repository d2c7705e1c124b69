package main

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redoubt-db/redoubt/test/process"
	"github.com/redoubt-db/redoubt/test/wire"
)

// The workload follows the published summary of cluster 4 in Twitter's cache traces: Zipf keys,
// log-normal sizes, and a few overwrites. Values cannot be compressed. Every key has a TTL, but a
// long one, so that the hit ratio does not depend on the server's speed.
const (
	valueBytesMean   = 2480 // of valueSize
	valueBytesMax    = 100 << 10
	overwritePercent = 7
	ttlSeconds       = "86400"

	connectionsPerServer = 6
	fillDepth            = 16 // SETs per pipeline while a cache is filled
	noiseBytes           = 8 * mb
	runMax               = 30 * time.Minute // a connection fails after this, so that a stuck server ends the run
)

// workload generates requests and counts their outcome.
type workload struct {
	noise string // values are random substrings of it

	gets, misses, sets, bytesStored atomic.Int64
}

func newWorkload() *workload {
	noise := make([]byte, noiseBytes)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise) // never fails
	return &workload{noise: string(noise)}
}

func keyName(key int) string { return fmt.Sprintf("app:cache:object:v2:%020d", key) }

// valueSize returns the size of a key's values.
func valueSize(key int) int {
	return min(valueBytesMax, 16+int(1200*math.Exp(1.2*rand.New(rand.NewPCG(uint64(key), 4)).NormFloat64())))
}

// client is one connection of a workload.
type client struct {
	*wire.Conn
	*workload
	rng *rand.Rand
}

func (w *workload) dial(srv *process.Server, seed int) (*client, error) {
	conn, err := wire.Dial(srv.Addr, startMax)
	if err != nil {
		return nil, err
	}
	conn.Deadline(time.Now().Add(runMax))
	return &client{conn, w, rand.New(rand.NewPCG(uint64(seed), uint64(w.sets.Load())))}, nil
}

func (c *client) get(key int) (hit bool, err error) {
	reply, err := c.Do("GET", keyName(key))
	if c.gets.Add(1); reply.Nil {
		c.misses.Add(1)
	}
	return !reply.Nil, err
}

// set writes the keys from first up to end in one pipeline.
func (c *client) set(first, end int, size func(key int) int) error {
	for key := first; key < end; key++ {
		c.appendSet(key, size(key))
	}
	return c.awaitReplies(end - first)
}

func (c *client) appendSet(key, size int) {
	name := keyName(key)
	c.Append("SET", name, c.noise[c.rng.IntN(noiseBytes-size):][:size], "EX", ttlSeconds)
	c.bytesStored.Add(int64(len(name) + size))
	c.sets.Add(1)
}

// awaitReplies sends the pipeline, and reads n replies that must not be errors.
func (c *client) awaitReplies(n int) error {
	if err := c.Flush(); err != nil {
		return err
	}
	for range n {
		reply, err := c.Read()
		if err := errors.Join(err, reply.Err()); err != nil {
			return err
		}
	}
	return nil
}

// drive calls step for 0 to n-1, on connections that are spread over the servers.
func (w *workload) drive(servers []*process.Server, n int, step func(c *client, i int) error) error {
	var all sync.WaitGroup
	connections := connectionsPerServer * len(servers)
	errs := make([]error, connections)
	for id := range connections {
		all.Go(func() {
			c, err := w.dial(servers[id%len(servers)], id)
			if err == nil {
				defer c.Close()
			}
			for i := id; i < n && err == nil; i += connections {
				err = step(c, i)
			}
			errs[id] = err
		})
	}
	all.Wait()
	return errors.Join(errs...)
}

// fill writes count keys from first on. It goes downward, so that the popular keys are the newest.
func (w *workload) fill(srv *process.Server, first, count int, size func(key int) int) error {
	return w.drive([]*process.Server{srv}, (count+fillDepth-1)/fillDepth, func(c *client, i int) error {
		end := first + count - i*fillDepth
		return c.set(max(first, end-fillDepth), end, size)
	})
}

// cacheAside makes n accesses: a GET, and a SET after a miss.
func (w *workload) cacheAside(srv *process.Server, keys, n int) error {
	popularity := newZipf(keys)
	return w.drive([]*process.Server{srv}, n, func(c *client, _ int) error {
		key := popularity.pick(c.rng)
		if c.rng.IntN(100) >= overwritePercent {
			if hit, err := c.get(key); hit || err != nil {
				return err
			}
		}
		return c.set(key, key+1, valueSize)
	})
}

// readUniformly makes n GETs of random keys, all of which must exist.
func (w *workload) readUniformly(servers []*process.Server, keys, n int) error {
	return w.drive(servers, n, func(c *client, _ int) error { return c.mustGet(c.rng.IntN(keys)) })
}

func (c *client) mustGet(key int) error {
	hit, err := c.get(key)
	if err == nil && !hit {
		return fmt.Errorf("%s is missing", keyName(key))
	}
	return err
}

func fixedSize(bytes int) func(int) int { return func(int) int { return bytes } }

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
