package goredis

import (
	"flag"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

var (
	shardKeys    = flag.Int("shard-keys", 10_000, "keys of the group that TestGrowAndShrink divides")
	shardWriters = flag.Int("shard-writers", 5, "clients that write meanwhile")
)

// TestGrowAndShrink: a group becomes three shards, and then two, while clients write. They get no
// error, and each of their writes counts once.
func TestGrowAndShrink(t *testing.T) {
	var nodes []*redis.Client
	for range 3 {
		n := redis.NewClient(&redis.Options{
			Addr: process.MustServe(t, process.Command(program), "--cluster-enabled", "yes").Addr, Protocol: 2, ReadTimeout: time.Minute,
		})
		defer n.Close()
		nodes = append(nodes, n)
	}
	do := func(args ...any) {
		if err := nodes[0].Do(t.Context(), args...).Err(); err != nil {
			t.Fatal(args, err)
		}
	}
	for from := 0; from < *shardKeys; from += 1000 {
		do("EVAL", "for i=ARGV[1],ARGV[2] do redis.call('SET','key:'..i,string.rep('v',i%100)) end return 1",
			0, from+1, min(from+1000, *shardKeys))
	}
	c := redis.NewClusterClient(&redis.ClusterOptions{
		Addrs: []string{nodes[0].Options().Addr}, PoolSize: *shardWriters, ReadTimeout: time.Minute,
	})
	defer c.Close()
	w := startWriters(t, c)
	defer w.stop()
	w.phase("before", func() {
		process.Await(t, "the first writes", func() bool { return w.writes.Load() >= int64(*shardKeys/50) || t.Failed() })
	})
	w.phase("one to three", func() {
		do("RAFT", "SHARD", "ADD", nodes[1].Options().Addr)
		do("RAFT", "SHARD", "ADD", nodes[2].Options().Addr)
		do("RAFT", "SHARD", "BALANCE")
		awaitShards(t, nodes[0], 3)
	})
	all := int64(*shardKeys + *shardWriters)
	w.phase("compaction", func() {
		do("COMPACT", nodes[0].Do(t.Context(), "REVISION").Val())
		process.Eventually(t, func() error { return holdThirds(t, nodes[0]) })
	})
	w.phase("three to two", func() {
		do("RAFT", "SHARD", "REMOVE", nodes[1].Options().Addr)
		awaitShards(t, nodes[0], 2)
	})
	if keys := nodes[0].DBSize(t.Context()).Val() + nodes[2].DBSize(t.Context()).Val(); keys != all {
		t.Errorf("%d keys are left of %d", keys, all)
	}
}

// awaitShards returns when there are this many shards, and no slots move. It fails if nothing
// changes for a long time.
func awaitShards(t *testing.T, c *redis.Client, count int) {
	tick := time.Tick(200 * time.Millisecond)
	for last := ""; strings.Count(last, "state ok") != count || strings.Count(last, "state ") != count; <-tick {
		process.Eventually(t, func() error {
			list, err := c.Do(t.Context(), "RAFT", "SHARD", "LIST").Result()
			if err != nil || fmt.Sprint(list) == last {
				return fmt.Errorf("RAFT SHARD LIST = %v, %v", list, err)
			}
			last = fmt.Sprint(list)
			return nil
		})
	}
}

// holdThirds returns an error unless each shard has a third of the bytes, give or take a tenth.
func holdThirds(t *testing.T, c *redis.Client) error {
	list, err := c.Do(t.Context(), "RAFT", "SHARD", "LIST").Slice()
	if err != nil {
		return err
	}
	var sizes []int64
	for _, row := range list {
		fields := row.([]any)
		sizes = append(sizes, fields[slices.Index(fields, "bytes")+1].(int64))
	}
	if all := sizes[0] + sizes[1] + sizes[2]; 30*slices.Min(sizes) < 9*all || 30*slices.Max(sizes) > 11*all {
		return fmt.Errorf("the shards have %v bytes, want a third each", sizes)
	}
	t.Log("bytes of the shards:", sizes)
	return nil
}

const writePause = 10 * time.Millisecond

// writers each raise a counter of their own.
type writers struct {
	t       *testing.T
	running sync.WaitGroup
	ended   atomic.Bool
	writes  atomic.Int64
	mu      sync.Mutex
	longest time.Duration
}

func startWriters(t *testing.T, c *redis.ClusterClient) *writers {
	w := &writers{t: t}
	for i := range *shardWriters {
		w.running.Go(func() {
			for want := int64(1); !w.ended.Load(); want++ {
				began := time.Now()
				if got, err := c.Incr(t.Context(), "counter:"+strconv.Itoa(i)).Result(); got != want {
					t.Errorf("INCR = %d, %v, want %d", got, err, want)
					return
				}
				w.writes.Add(1)
				w.mu.Lock()
				w.longest = max(w.longest, time.Since(began))
				w.mu.Unlock()
				time.Sleep(writePause)
			}
		})
	}
	return w
}

// phase logs what the writers have noticed of some work.
func (w *writers) phase(name string, work func()) {
	began := time.Now()
	work()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.t.Logf("%s: %v, %d writes, the longest %v", name, time.Since(began), w.writes.Swap(0), w.longest)
	w.longest = 0
}

func (w *writers) stop() {
	w.ended.Store(true)
	w.running.Wait()
}
