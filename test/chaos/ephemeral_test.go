package chaos

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/certs"
	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

var (
	ephemeral   = flag.Bool("cache", false, "run TestEphemeralCache")
	secure      = flag.Bool("secure", false, "with -cache: members use TLS and a password")
	comebackMax = flag.Duration("comeback", 15*time.Second, "with -cache: from the last start until all members serve")
	cacheLoad   = flag.Int("load", 1, "with -cache: clients of each machine that read and write up to 400 pages a second")
)

const (
	machineCount  = voters + 3       // that become members
	hostCount     = machineCount + 4 // one more for another shard, two for a neighbor, and one for a local member
	cachePassword = "secret"
	cacheTag      = "{cache}"
	cacheReplyMax = 2 * time.Second
)

// ephemeralCache is a group with dist/cache.conf whose disks and machines vanish.
type ephemeralCache struct {
	*harness
	random          *rand.Rand
	members, spares []*cluster.Node
	lastStart       time.Time // or the end of a partition
	// Clients hold the read lock while they use a machine. A fault takes the write lock to keep
	// them away.
	inUse map[*cluster.Node]*sync.RWMutex
	hits  atomic.Int64
	fresh freshness

	mu     sync.Mutex
	groups []string   // that have acknowledged writes, in order
	newest cacheWrite // the acknowledged write with the highest revision in the last of them
	writes int
}

type cacheWrite struct {
	group    string
	revision int64
}

// TestEphemeralCache runs each chosen fault once, and then again until the time is over.
func TestEphemeralCache(t *testing.T) {
	if !*ephemeral {
		t.Skip("it is a campaign of its own: make chaos CACHE=true")
	}
	chosen := *seed
	if chosen == 0 {
		chosen = uint64(time.Now().UnixNano())
	}
	c := &ephemeralCache{harness: &harness{T: t, stop: make(chan struct{}), began: time.Now(), faults: tally{}},
		random: rand.New(rand.NewPCG(chosen, 0)), inUse: map[*cluster.Node]*sync.RWMutex{}}
	faults := slices.DeleteFunc(c.inMemoryFaults(c.cacheFaults()), func(f cacheFault) bool { return !named(f.name, *only) })
	if len(faults) == 0 {
		t.Fatalf("-only: %q matches no fault", *only)
	}
	c.formCache()
	t.Logf("seed %d, in %s", chosen, c.dir)
	defer c.clients.Wait()
	defer close(c.stop)
	for _, n := range c.rig.Nodes[:machineCount] {
		c.clients.Go(func() { c.keepUsing(n, func() { _, _ = c.write(n) }) }) // the node may be down
		for range *cacheLoad {
			c.clients.Go(func() { c.keepUsing(n, func() { c.usePages(n) }) })
		}
	}
	if *inMemory {
		c.watchFreshness()
	}
	c.startLocal()
	var times []time.Duration
	for i := 0; (i < len(faults) || c.now() < *duration) && !t.Failed(); i++ {
		if i%len(faults) == 0 {
			c.random.Shuffle(len(faults), func(a, b int) { faults[a], faults[b] = faults[b], faults[a] })
		}
		times = append(times, c.survive(faults[i%len(faults)]))
	}
	slices.Sort(times)
	c.logFreshness()
	c.mu.Lock()
	defer c.mu.Unlock()
	t.Logf("seed %d, %s, %d checked writes, %d cache hits\n%d faults: %s\nall members served after %s in the median, and %s at most",
		chosen, c.now().Round(time.Second), c.writes, c.hits.Load(), len(times), c.faults, times[len(times)/2], times[len(times)-1])
}

// survive injects a fault, and returns how long after the last start all members served.
func (c *ephemeralCache) survive(f cacheFault) time.Duration {
	c.wait(time.Duration(c.random.Int64N(int64(*interval) + 1)))
	c.random.Shuffle(voters, func(a, b int) { c.members[a], c.members[b] = c.members[b], c.members[a] })
	before := c.awaitWrite(c.members[0])
	c.Logf("%s %s: %s %s %s", time.Now().Format(time.TimeOnly), f.name, c.members[0].Name, c.members[1].Name, c.members[2].Name)
	c.faults[f.name]++
	f.inject(c.members[0], c.members[1], c.members[2])
	var after cacheWrite
	for _, n := range c.members {
		after = c.awaitWrite(n)
	}
	took := time.Since(c.lastStart).Round(100 * time.Millisecond)
	c.Logf("all serve after %s", took)
	c.awaitVoters()
	c.checkLocal()
	switch alarms := c.mustAsk(c.members[0], "RAFT", "ALARM", "LIST").String(); {
	case took > *comebackMax:
		c.Errorf("the cache has served %s after the last start, want %s", took, *comebackMax)
	case f.loss == losesNothing && after.group != before.group:
		c.Errorf("a quorum had its data, and the group %s has become %s", before.group, after.group)
	case f.loss != losesAll && after.revision <= before.revision:
		c.Errorf("the revision has gone from %d to %d", before.revision, after.revision)
	case f.loss == losesQuorum && !strings.Contains(alarms, "may be lost"):
		c.Errorf("the alarms do not say what may be lost: %s", alarms)
	case c.mustAsk(c.members[0], "EXISTS", deletedKey).Int != 0:
		c.Error("a deleted key is back")
	}
	return took
}

func (c *ephemeralCache) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

// formCache starts three of the machines. With -shards their group is the second shard.
func (c *ephemeralCache) formCache() {
	c.makeFolder()
	file, err := filepath.Abs("../../dist/cache.conf")
	c.must(err)
	// The cache is soon full, and a replacement takes seconds.
	options := strings.Fields("--protected-mode no --maxmemory 16mb --ballast-size 0 --replace-lost-voters 5 " +
		withDurability(*extraOptions))
	if *inMemory {
		options = append(options, "--evict-databases", "0")
	}
	c.rig, err = cluster.NewRig(c.dir, *program, options...)
	c.must(err)
	if c.net, err = newNetwork(hostCount); err != nil {
		need.Missing(c, "the fixed ports of dist/cache.conf need network namespaces: %v", err)
	}
	c.Cleanup(c.net.close)
	c.Cleanup(c.rig.Close)
	authority := certs.NewAuthority(c)
	for i := range hostCount {
		n, err := c.rig.Add()
		c.must(err)
		log, err := os.Create(filepath.Join(c.dir, n.Name+".log"))
		c.must(err)
		c.Cleanup(func() { log.Close() })
		c.inUse[n] = &sync.RWMutex{}
		n.Host, n.Port, n.Log = c.net.host(i), 6379, log
		n.Prefix, n.Binary = "nsenter --net=/run/netns/"+c.net.space(i), c.rig.Binary+" "+file
		if n.Args = []string{"--bind", n.Host, "--raft-bind", n.Host}; *secure {
			id := authority.Issue(c, n.Host)
			n.Args = append(n.Args, "--requirepass", cachePassword, "--masterauth", cachePassword, "--tls-cluster", "yes",
				"--tls-port", "6380", "--tls-ca-cert-file", authority.File, "--tls-cert-file", id.CertFile, "--tls-key-file", id.KeyFile)
		}
	}
	c.members, c.spares = slices.Clone(c.rig.Nodes[:voters]), slices.Clone(c.rig.Nodes[voters:machineCount])
	c.launch(c.members...)
	c.awaitVoters()
	if first := c.rig.Nodes[machineCount]; *sharded {
		c.must(first.Start())
		c.mustAsk(first, "RAFT", "SHARD", "ADD", memberAddress(c.members[0]))
		c.mustAsk(first, "RAFT", "SHARD", "STOP")
		c.mustAsk(first, "RAFT", "SHARD", "MOVE", "0-16383", memberAddress(c.members[0]))
		c.eventually(func() error { // until then, writes are forwarded
			if shards := c.mustAsk(first, "RAFT", "SHARD", "LIST").Elems; !slices.Contains(shards[1].Texts(), "0-16383") ||
				shards[1].Fields()["state"] != "ok" {
				return fmt.Errorf("the slots have not moved: %v", shards)
			}
			return nil
		})
	}
}

func memberAddress(n *cluster.Node) string {
	if *secure {
		return n.Host + ":6380"
	}
	return n.Addr()
}

// launch starts nodes in random order, with the addresses of the current machines.
func (c *ephemeralCache) launch(nodes ...*cluster.Node) { c.launchInto(c.members, nodes...) }

func (c *ephemeralCache) launchInto(group []*cluster.Node, nodes ...*cluster.Node) {
	var addresses []string
	for _, n := range group {
		addresses = append(addresses, memberAddress(n))
	}
	for _, i := range c.random.Perm(len(nodes)) {
		c.wait(time.Duration(c.random.Int64N(int64(*interval) + 1)))
		c.must(nodes[i].Launch("--initial-cluster", strings.Join(addresses, ",")))
		c.lastStart = time.Now()
	}
}

// askCache sends commands over one connection, and so to one process.
func askCache(n *cluster.Node, commands ...[]string) (replies []wire.Reply, err error) {
	conn, err := wire.Dial(n.Addr(), cacheReplyMax)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	if conn.Deadline(time.Now().Add(cacheReplyMax)); *secure {
		_, err = conn.Do("AUTH", cachePassword)
	}
	replies = make([]wire.Reply, len(commands))
	for i := 0; i < len(commands) && err == nil; i++ {
		replies[i], err = conn.Do(commands[i]...)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", n.Name, err)
	}
	return replies, nil
}

// eventually is process.Eventually at a pace that leaves the CPU to the nodes.
func (c *ephemeralCache) eventually(condition func() error) {
	c.Helper()
	process.Eventually(c, func() error {
		err := condition()
		if err != nil {
			c.wait(50 * time.Millisecond)
		}
		return err
	})
}

// mustAsk repeats a command until it succeeds.
func (c *ephemeralCache) mustAsk(n *cluster.Node, args ...string) wire.Reply {
	c.Helper()
	var replies []wire.Reply
	c.eventually(func() (err error) { replies, err = askCache(n, args); return err })
	return replies[0]
}

func (c *ephemeralCache) awaitWrite(n *cluster.Node) (w cacheWrite) {
	c.Helper()
	c.eventually(func() (err error) { w, err = c.write(n); return err })
	return w
}

// awaitVoters returns when the running machines, and only they, vote.
func (c *ephemeralCache) awaitVoters() {
	c.Helper()
	for _, n := range c.members {
		c.eventually(func() error {
			list := c.mustAsk(n, "RAFT", "MEMBERS")
			list.Elems = slices.DeleteFunc(list.Elems, func(m wire.Reply) bool { return m.Fields()["role"] == "local" })
			if len(list.Elems) != len(c.members) || slices.ContainsFunc(list.Elems, func(m wire.Reply) bool {
				return m.Fields()["role"] != "voter" || m.Fields()["heard-ms"] == "-1"
			}) {
				return errors.New(n.Name + " lists " + list.String())
			}
			return nil
		})
	}
}

func (c *ephemeralCache) keepUsing(n *cluster.Node, use func()) {
	for ; c.running(); c.wait(100 * time.Millisecond) {
		c.inUse[n].RLock()
		use()
		c.inUse[n].RUnlock()
	}
}

// keepClientsAway returns the function that lets them back.
func (c *ephemeralCache) keepClientsAway(nodes ...*cluster.Node) func() {
	for _, n := range nodes {
		c.inUse[n].Lock()
	}
	return sync.OnceFunc(func() {
		for _, n := range nodes {
			c.inUse[n].Unlock()
		}
	})
}

// usePages reads and writes pages, which together are twice as large as the cache.
func (c *ephemeralCache) usePages(n *cluster.Node) {
	const pageCount, pageBytes, pairs = 4096, 8 << 10, 20
	key := func() string { return fmt.Sprintf("%spage:%04d", cacheTag, rand.IntN(pageCount)) }
	page := func(key string) string { return strings.Repeat(key, pageBytes/len(key)) }
	var commands [][]string
	for range pairs {
		written := key()
		commands = append(commands, []string{"GET", key()}, []string{"SET", written, page(written)})
	}
	replies, _ := askCache(n, commands...) // the node may be down
	for i := 0; i < len(replies); i += 2 {
		if read, got := commands[i][1], replies[i].Text; got == page(read) {
			c.hits.Add(1)
		} else if got != "" {
			c.Errorf("%s: GET %s = %.40q", n.Name, read, got)
		}
	}
}

// write checks that a write comes after all that were acknowledged before it was sent: with a
// higher revision, or in a later group.
func (c *ephemeralCache) write(n *cluster.Node) (cacheWrite, error) {
	c.mu.Lock()
	earlier := c.newest
	c.mu.Unlock()
	set := []string{"SET", cacheTag + strconv.Itoa(rand.IntN(1e6)), strings.Repeat("v", 32<<10)}
	replies, err := askCache(n, []string{"RAFT", "INFO"}, set, []string{"REVISION"})
	if err != nil {
		return cacheWrite{}, err
	}
	w := cacheWrite{replies[0].Fields()["cluster"], replies[2].Int}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.writes++; !slices.Contains(c.groups, w.group) {
		c.groups, c.newest = append(c.groups, w.group), w
	}
	if w.group == c.newest.group {
		c.newest.revision = max(c.newest.revision, w.revision)
	}
	if slices.Index(c.groups, w.group) < slices.Index(c.groups, earlier.group) ||
		w.group == earlier.group && w.revision <= earlier.revision {
		c.Errorf("%s has acknowledged %+v after %+v", n.Name, w, earlier)
	}
	return w, nil
}
