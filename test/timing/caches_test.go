package timing

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/simnode"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

const (
	staleMax      = 5 * time.Second // see docs/guarantees.md
	counters      = 3
	writeInterval = 100 * time.Millisecond
	readInterval  = 10 * time.Millisecond
)

// cachedCounters has keys whose values only grow, and what the client of each member has cached.
type cachedCounters struct {
	w       *simnode.World
	ctx     context.Context
	clients sync.WaitGroup

	mu      sync.Mutex
	ackedAt map[string]map[int64]time.Time // by key and value
	caches  map[*simnode.Node]map[string]int64
}

func counterKey(i int) string { return fmt.Sprint("counter", i) }

func (s *cachedCounters) write(n *simnode.Node, key string) {
	for ; s.ctx.Err() == nil; s.w.Advance(writeInterval) {
		if reply, err := n.Do("INCR", key); err == nil {
			s.mu.Lock()
			s.ackedAt[key][reply.Int] = time.Now()
			s.mu.Unlock()
		}
	}
}

// keepCache drops the cache whenever its connection ends. It sends no PING, so only the member can
// tell it that it is cut off.
func (s *cachedCounters) keepCache(n *simnode.Node) {
	for ; s.ctx.Err() == nil; s.w.Advance(writeInterval) {
		c, err := s.w.Connect(n.Address())
		if err != nil {
			continue
		}
		stop := context.AfterFunc(s.ctx, func() { c.Close() })
		s.fillCache(n, c)
		stop()
		c.Close()
		s.drop(n)
	}
}

func (s *cachedCounters) drop(n *simnode.Node) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.caches[n] = map[string]int64{}
}

// fillCache reads each key that is not cached. It returns at the first error.
func (s *cachedCounters) fillCache(n *simnode.Node, c *wire.Conn) {
	for _, args := range [][]string{{"HELLO", "3"}, {"CLIENT", "TRACKING", "ON"}} {
		if _, err := c.Do(args...); err != nil {
			return
		}
	}
	for requested := ""; ; {
		s.mu.Lock()
		for i := 0; i < counters && requested == ""; i++ {
			if _, isCached := s.caches[n][counterKey(i)]; !isCached {
				requested = counterKey(i)
				c.Append("GET", requested)
			}
		}
		s.mu.Unlock()
		_ = c.Flush() // the read fails too
		reply, err := c.Read()
		if err != nil || reply.Err() != nil {
			return
		}
		s.mu.Lock()
		switch {
		case reply.Kind != '>':
			s.caches[n][requested], _ = strconv.ParseInt(reply.Text, 10, 64)
			requested = ""
		case reply.Elems[1].Nil:
			clear(s.caches[n])
		default:
			for _, key := range reply.Elems[1].Texts() {
				delete(s.caches[n], key)
			}
		}
		s.mu.Unlock()
	}
}

// read looks into the caches of the running nodes for some time. It fails if a value has been old
// for longer than limit, or if less than a share of the keys were cached.
func (s *cachedCounters) read(during, limit time.Duration, hitsMin float64) {
	s.w.T.Helper()
	var reads, hits float64
	var worst time.Duration
	for end := time.Now().Add(during); time.Now().Before(end); s.w.Advance(readInterval) {
		s.mu.Lock()
		for n, cache := range s.caches {
			reads += counters
			for key, value := range cache {
				hits++
				// A client cannot know that a machine has lost power, except by PING.
				if at, isOld := s.ackedAt[key][value+1]; isOld && n.IsRunning() {
					worst = max(worst, time.Since(at))
				}
			}
		}
		s.mu.Unlock()
	}
	if worst > limit || hits < hitsMin*reads {
		s.w.T.Errorf("%v of %v reads came from a cache, with values up to %v old; want %v of them, and %v",
			hits, reads, worst, hitsMin, limit)
	}
}

// TestClientCaches has a client of each member read from its cache while others write, and one
// member fails and comes back.
func TestClientCaches(t *testing.T) {
	forEachFault(t, func(w *simnode.World, victim int, fail func(*simnode.World, *simnode.Node)) {
		nodes := startGroup(w)
		ctx, cancel := context.WithCancel(w.T.Context())
		s := &cachedCounters{w: w, ctx: ctx, ackedAt: map[string]map[int64]time.Time{}, caches: map[*simnode.Node]map[string]int64{}}
		defer s.clients.Wait()
		defer cancel()
		for i := range counters {
			s.ackedAt[counterKey(i)] = map[int64]time.Time{}
		}
		for i, n := range nodes {
			s.drop(n)
			s.clients.Go(func() { s.keepCache(n) })
			s.clients.Go(func() { s.write(nodes[2], counterKey(i)) })
		}
		s.read(time.Second, slack, 0.9)
		fail(w, nodes[victim])
		s.read(staleMax+2*time.Second, staleMax, 0.25)
		w.Network.Heal()
		nodes[victim].Kill() // after a loss of power, its client gives up the connection
		s.drop(nodes[victim])
		nodes[victim].Start()
		nodes[victim].AwaitReady()
		s.read(time.Second, staleMax, 0.25)
		s.read(time.Second, slack, 0.6)
	})
}
