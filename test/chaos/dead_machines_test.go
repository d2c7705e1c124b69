package chaos

import (
	"errors"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/process"
)

// This file has the machines that never return, for -memory.

const (
	promiseMax = 30 * time.Second // until a cache serves, when most of its voters run
)

// restartWithOneDead loses no write, since the leader keeps running. The dead member's successor
// has its address, but only after the group has served without it.
func (l *lane) restartWithOneDead() error {
	if err := errors.Join(l.removeExtra(), l.rig.AwaitVoters(voters)); err != nil {
		return err
	}
	dead := l.any()
	dead.Kill()
	others := slices.DeleteFunc(slices.Clone(l.voters()), func(n *cluster.Node) bool { return n == dead })
	for range 1 + l.rng.IntN(2) {
		if err := l.awaitWrites(others); err != nil {
			return err
		}
		l.sleepUpTo(l.faultMax)
		follower := others[0]
		if l.leader() == follower {
			follower = others[1]
		}
		if err := l.kill(follower); err != nil {
			return err
		}
	}
	err := process.Until(startMax, func() error {
		r, err := others[0].Do("RAFT", "REMOVE", dead.Addr())
		if err != nil && !named(r.Text, "no member") {
			return err
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err := l.join(dead, others[0]); err != nil {
		return err
	}
	return l.rig.AwaitVoters(voters)
}

func (l *lane) awaitWrites(nodes []*cluster.Node) (err error) {
	for _, n := range nodes {
		err = errors.Join(err, process.Until(startMax, func() error { _, err := n.Do("SET", l.tag+"settled", n.Name); return err }))
	}
	return err
}

// deadMachineFaults each end with a replacement at a new address, or with a very late return.
func (c *ephemeralCache) deadMachineFaults() []cacheFault {
	withLeader := func(inject func(leader, a, b *cluster.Node)) func(_, _, _ *cluster.Node) {
		return func(_, _, _ *cluster.Node) {
			c.eventually(c.putLeaderFirst)
			inject(c.members[0], c.members[1], c.members[2])
		}
	}
	replaced := func(dead *cluster.Node, restarted ...*cluster.Node) {
		c.outlive(dead, restarted...)
		c.replace(c.wipe(dead)[0])
	}
	return []cacheFault{
		{"the leader is dead", losesNothing, withLeader(func(leader, _, _ *cluster.Node) { replaced(leader) })},
		{"a follower is dead, and one restarts", losesNothing, withLeader(func(_, a, b *cluster.Node) { replaced(a, b) })},
		{"the leader is dead, and one restarts", mayLoseQuorum, withLeader(func(leader, a, _ *cluster.Node) { replaced(leader, a) })},
		{"one is dead, and two restart", losesQuorum, func(x, y, z *cluster.Node) { replaced(x, y, z) }},
		{"a leader that seemed dead returns", mayLoseQuorum, withLeader(func(leader, a, _ *cluster.Node) {
			leader.Pause() // it keeps its keys, which become old
			a.Kill()
			c.launch(a)
			c.expectService(leader)
			c.wait(time.Second)
			leader.Resume()
			c.lastStart = time.Now()
		})},
	}
}

func (c *ephemeralCache) putLeaderFirst() error {
	for i, n := range c.members {
		if info := c.mustAsk(n, "RAFT", "INFO").Fields(); info["leader"] == info["node"] {
			c.members[0], c.members[i] = n, c.members[0]
			return nil
		}
	}
	return errors.New("no member leads")
}

// outlive kills a machine and restarts others, and returns when those that run serve.
func (c *ephemeralCache) outlive(dead *cluster.Node, restarted ...*cluster.Node) {
	dead.Kill()
	c.lastStart = time.Now()
	for _, n := range restarted {
		n.Kill()
	}
	c.launch(restarted...)
	c.expectService(dead)
}

func (c *ephemeralCache) expectService(dead *cluster.Node) {
	for _, n := range c.members {
		if n != dead {
			c.awaitWrite(n)
		}
	}
	took := time.Since(c.lastStart).Round(100 * time.Millisecond)
	c.Logf("the others serve after %s", took)
	if took > promiseMax {
		c.Errorf("a majority has served after %s, want %s", took, promiseMax)
	}
}

// freshness has what clients know about the keys with which they look for stale reads and lost
// writes.
type freshness struct {
	mu       sync.Mutex
	replaced []string         // keys whose value "old" is replaced, the latest last
	counts   map[string]int64 // the highest reply to INCR, by group
	keyCount int
	reads    int
}

// watchFreshness starts a client on each machine.
func (c *ephemeralCache) watchFreshness() {
	c.fresh.counts = map[string]int64{}
	for _, n := range c.rig.Nodes[:machineCount] {
		oldKey := ""
		c.clients.Go(func() {
			c.keepUsing(n, func() {
				c.readReplaced(n)
				c.count(n)
				oldKey = c.replaceValue(n, oldKey)
			})
		})
	}
}

// replaceValue gives one key its second value, and returns another that has its first, or "".
func (c *ephemeralCache) replaceValue(n *cluster.Node, oldKey string) string {
	f := &c.fresh
	if oldKey != "" {
		if _, err := askCache(n, []string{"SET", oldKey, "new"}); err != nil {
			return oldKey
		}
	}
	f.mu.Lock()
	if oldKey != "" {
		f.replaced = append(f.replaced, oldKey)
	}
	f.keyCount++
	next := cacheTag + "fresh:" + strconv.Itoa(f.keyCount)
	f.mu.Unlock()
	if _, err := askCache(n, []string{"SET", next, "old"}); err != nil {
		return ""
	}
	return next
}

// readReplaced accepts a miss, since the keys are evictable.
func (c *ephemeralCache) readReplaced(n *cluster.Node) {
	const keysMax = 500
	f := &c.fresh
	f.mu.Lock()
	keys := slices.Clone(f.replaced[max(0, len(f.replaced)-keysMax):])
	f.mu.Unlock()
	replies, err := askCache(n, append([]string{"MGET", cacheTag}, keys...))
	if err != nil { // the node may be down
		return
	}
	if i := slices.Index(replies[0].Texts(), "old"); i > 0 {
		c.Errorf("%s has the replaced value of %s", n.Name, keys[i-1])
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.reads++
}

// count increments a protected key, which loses nothing while the group keeps its ID. Shards have
// only one database here.
func (c *ephemeralCache) count(n *cluster.Node) {
	if *sharded {
		return
	}
	f := &c.fresh
	f.mu.Lock()
	earlier := maps.Clone(f.counts)
	f.mu.Unlock()
	replies, err := askCache(n, []string{"SELECT", "1"}, []string{"RAFT", "INFO"}, []string{"INCR", "counter"})
	if err != nil {
		return
	}
	group := replies[1].Fields()["cluster"]
	count := replies[2].Int
	if count <= earlier[group] {
		c.Errorf("a write is lost: %s counts %d after %d, in the group %s", n.Name, count, earlier[group], group)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.counts[group] = max(f.counts[group], count)
}

func (c *ephemeralCache) logFreshness() {
	f := &c.fresh
	f.mu.Lock()
	defer f.mu.Unlock()
	if *inMemory {
		c.Logf("%d reads of replaced values, and counters in %d groups", f.reads, len(f.counts))
	}
}
