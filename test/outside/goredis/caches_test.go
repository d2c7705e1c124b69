package goredis

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/rueidis"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

const (
	// staleMax is how long a client's cache may have an old value after the reply to a write: see
	// docs/guarantees.md.
	staleMax = 5 * time.Second

	counters  = 12
	writeTick = 50 * time.Millisecond
	readTick  = 200 * time.Microsecond
)

// counter is a key whose value only grows, with what was acknowledged of it.
type counter struct {
	name string

	mu    sync.Mutex
	acked []ack // in order
}

type ack struct {
	value int64
	at    time.Time
}

func (c *counter) acknowledged(value int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.acked = append(c.acked, ack{value, time.Now()})
}

// staleness is for how long the newest value that a read lacks had been acknowledged when the read
// began; 0 if it lacks none.
func (c *counter) staleness(value int64, began time.Time) (d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := len(c.acked) - 1; i >= 0 && c.acked[i].value > value; i-- {
		d = max(d, began.Sub(c.acked[i].at))
	}
	return d
}

// write counts up until stop is closed. A write without a reply may be applied later and set the
// counter back, so the next counter replaces it. The last write has a reply, so that each counter
// has a value.
func write(ctx context.Context, clients []rueidis.Client, at *atomic.Pointer[counter], stop <-chan struct{}) {
	tick := time.NewTicker(writeTick)
	defer tick.Stop()
	for value := int64(1); ; value++ {
		c := at.Load()
		to := clients[rand.IntN(len(clients))]
		if err := to.Do(ctx, to.B().Set().Key(c.name).Value(fmt.Sprint(value)).Build()).Error(); err != nil {
			at.Store(&counter{name: c.name + "'"})
			<-tick.C
			continue
		}
		c.acknowledged(value)
		select {
		case <-tick.C:
		case <-stop:
			return
		}
	}
}

// TestClientCaches has clients of three nodes read from their caches while others write, and the
// leader is killed and comes back.
func TestClientCaches(t *testing.T) {
	ctx := t.Context()
	nodes, addrs := startGroup(t)
	var clients []rueidis.Client
	for _, addr := range addrs {
		c, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{addr}, ForceSingleClient: true})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		clients = append(clients, c)
	}
	var all [counters]atomic.Pointer[counter]
	var writers, readers sync.WaitGroup
	written, read := make(chan struct{}), make(chan struct{})
	for i := range all {
		all[i].Store(&counter{name: fmt.Sprint("counter", i)})
		writers.Go(func() { write(ctx, clients, &all[i], written) })
	}
	var reads, hits, worst atomic.Int64
	get := func(client rueidis.Client, c *counter) error {
		began := time.Now()
		reply := client.DoCache(ctx, client.B().Get().Key(c.name).Cache(), time.Hour)
		value, err := reply.AsInt64()
		if err != nil && !rueidis.IsRedisNil(err) {
			return nil // its node is gone
		}
		reads.Add(1)
		if reply.IsCacheHit() {
			hits.Add(1)
		}
		staleFor := c.staleness(value, began)
		for w := worst.Load(); int64(staleFor) > w && !worst.CompareAndSwap(w, int64(staleFor)); w = worst.Load() {
		}
		if staleFor > staleMax {
			return fmt.Errorf("%s = %d (from the cache: %t), %s after a later value was acknowledged",
				c.name, value, reply.IsCacheHit(), staleFor)
		}
		return nil
	}
	for _, client := range clients {
		readers.Go(func() {
			tick := time.NewTicker(readTick)
			defer tick.Stop()
			for {
				if err := get(client, all[rand.IntN(counters)].Load()); err != nil {
					t.Error(err)
					return
				}
				select {
				case <-tick.C:
				case <-read:
					return
				}
			}
		})
	}
	waits := func(d time.Duration) { time.Sleep(d) }
	waits(time.Second)
	nodes[addrs[0]].Kill() // it is the leader
	waits(3 * time.Second)
	nodes[addrs[0]].MustStart(t)
	waits(2 * time.Second)
	close(written)
	writers.Wait()
	close(read)
	readers.Wait()
	t.Logf("%d reads, %d from the cache; the latest was %s behind", reads.Load(), hits.Load(), time.Duration(worst.Load()))
	// Their share depends on the machine: if reads are slower than writes, most of them miss.
	if hits.Load() == 0 {
		t.Errorf("none of %d reads came from the cache: the clients keep nothing", reads.Load())
	}
	process.Eventually(t, func() error { // now each cache converges on the last value, and keeps it
		misses := 0
		for i := range all {
			for n, client := range clients {
				c := all[i].Load()
				reply := client.DoCache(ctx, client.B().Get().Key(c.name).Cache(), time.Hour)
				value, err := reply.AsInt64()
				if last := c.acked[len(c.acked)-1].value; err != nil || value != last {
					return fmt.Errorf("%s on node %d = %d, %v, want %d", strings.Trim(c.name, "'"), n, value, err, last)
				}
				if !reply.IsCacheHit() {
					misses++
				}
			}
		}
		if misses > 0 {
			return fmt.Errorf("%d reads of unchanged counters missed the cache", misses)
		}
		return nil
	})
}
