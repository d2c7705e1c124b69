package cluster

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

func TestSplitCommands(t *testing.T) {
	t.Parallel()
	r, one, two := twoShards(t, "--cross-shard", "split")
	c := r.dial(two)
	for _, mode := range []string{"READONLY", "READWRITE"} {
		c.Match(mode, "OK", "MSET a 1 b 2 c 3", "OK", "MGET c none b a", "<3 nil 2 1>", "DEL c b c", "2",
			"MULTI", "OK", "INCR b", "QUEUED", "PING", "QUEUED", "MGET a b", "QUEUED", "EXEC", "<1 PONG <1 1>>")
	}
	for _, line := range []string{"MSETNX a 1 c 1", "MSETEX 2 a 1 c 1 nx", "RENAME a c", "WATCH a c", "EVAL return 2 a c", "BLPOP a c 1"} {
		c.Match(line, "CROSSSLOT.*") // although one shard has both
	}
	c.Match("WATCH a", "OK", "MGET a b", "<1 1>", "MULTI", "OK", "SET b 9", "QUEUED", "EXEC", "CROSSSLOT.*",
		"MULTI", "OK", "DEL a b", "QUEUED", "PUBLISH x y", "QUEUED", "EXEC", "CROSSSLOT.*",
		"CLIENT REPLY SKIP", "", "MSET a 5 b 6", "", "ACL SETUSER ada on nopass ~a ~b +@all", "OK",
		"AUTH ada x", "OK", "MSET a 9 b 9 c 9", "NOPERM.*", "MULTI", "OK", "SET a 9", "QUEUED", "SET b 9", "QUEUED")
	other := r.dial(one)
	other.Match("ACL SETUSER ada resetkeys ~a", "OK")
	c.Match("EXEC", "EXECABORT.*NOPERM.*")
	other.Match("MGET a b", "<5 6>", "CONFIG SET cross-shard refuse", "OK", "MGET a b", "CROSSSLOT.*")
}

func TestClientsShareLinksAndCommits(t *testing.T) {
	t.Parallel()
	r, one, two := twoShards(t, "--cross-shard", "split")
	for range 50 {
		r.dial(one).Match("MGET a b", "<1 2>")
	}
	owner, leaving := r.dial(two), r.dial(one)
	if n := owner.Field("clients", "connected_clients"); n > 20 {
		t.Errorf("the other shard has %d connections", n)
	}
	before := owner.Field("raft", "applied_index")
	for range 1000 {
		leaving.Append("INCR", "a")
		leaving.Append("INCR", "b")
	}
	r.must(leaving.Flush())
	leaving.Close()
	r.untilContains(two, "1002", "GET", "b")
	if n := owner.Field("raft", "applied_index") - before; n > 200 {
		t.Errorf("1000 writes have taken %d entries", n)
	}
}

func TestShardListsTheClientsOfOthers(t *testing.T) {
	t.Parallel()
	r, one, two := twoShards(t)
	c := r.dial(one)
	c.Match("CLIENT SETNAME shop", "OK", "INCR a", "2", "INCR b", "3")
	listedAt := func(n *Node) int { return strings.Count(r.dial(n).MustDo(t, "CLIENT", "LIST").Text, "name=shop") }
	if here, there := listedAt(one), listedAt(two); here != 1 || there != 1 {
		t.Errorf("the shards list the client %d and %d times", here, there)
	}
	c.Close()
	process.Await(t, "the client is gone", func() bool { return listedAt(two) == 0 })
}

func TestSlowClientDelaysNoOther(t *testing.T) {
	t.Parallel()
	r, one, two := twoShards(t, "--cross-shard", "split")
	c, slow, writer := r.dial(one), r.dial(one), r.dial(one)
	const size, count = 4 << 20, 50
	c.Match(fmt.Sprint("SETRANGE {b}long ", size-1, " x"), fmt.Sprint(size))
	for range count {
		slow.Append("GET", "{b}long")
	}
	r.must(slow.Flush())
	r.dial(two).Match("RAFT LOCAL CLIENT PAUSE 600000 WRITE", "OK")
	writer.Match("SET b 3", "")
	for range 1000 {
		c.Match("GET b", "2")
	}
	c.Match("SET a 3", "OK")
	if n := c.Field("memory", "mem_clients_normal"); n > size*count/3 {
		t.Errorf("unread replies take %d MB", n>>20)
	}
	r.dial(two).Match("RAFT LOCAL CLIENT UNPAUSE", "OK")
	writer.Match("", "OK")
	for range count {
		if reply, err := slow.Read(); len(reply.Text) != size {
			t.Fatalf("a reply has %d bytes: %v", len(reply.Text), err)
		}
	}
}

// Clients give up while their shard reads nothing. Stores may be lost, but no counters.
func TestAbandonedWritesForSlowShard(t *testing.T) {
	t.Parallel()
	r, one, two := twoShards(t, "--cross-shard", "split", "--maxmemory", "64mb", "--maxmemory-policy", "allkeys-lru",
		"--drop-abandoned-after", "50", "--write-timeout", "600000")
	c, page := r.dial(one), strings.Repeat("x", 50_000)
	writers := make([]*talk.Client, 40)
	for i := range writers {
		writers[i] = r.dial(one)
		c.MustDo(t, "SET", fmt.Sprint("{b}", i), "old")
	}
	two.Pause()
	for i, w := range writers {
		if w.Append("SET", fmt.Sprint("{b}", i), page); i%2 == 0 {
			w.Append("INCR", "{b}count")
		}
		r.must(w.Flush())
	}
	c.Match("INCR a", "2", "BLPOP {a}pause 0.15", "nil") // half a second would be a standstill, with other rules
	for _, w := range writers {
		w.Close()
	}
	two.Resume()
	r.untilContains(two, "20", "GET", "{b}count")
	for i := range writers {
		process.Await(t, "the old value is gone", func() bool { return c.MustDo(t, "GET", fmt.Sprint("{b}", i)).Text != "old" })
	}
	t.Logf("%d pipelines were dropped", c.Field("stats", "abandoned_pipelines"))
}

// The retry of an abandoned write may come after a newer one, so its keys are evicted instead.
func TestAbandonedStoreIsNotRepeated(t *testing.T) {
	t.Parallel()
	r, one, two := twoShards(t, "--maxmemory", "64mb", "--maxmemory-policy", "allkeys-lru", "--drop-abandoned-after", "50",
		"--write-timeout", "600000")
	c, writer := r.dial(one), r.dial(one)
	r.must(two.Stop(endMax))
	writer.Append("PING")
	writer.Append("SET", "{b}count", "5")
	writer.Append("INCR", "{b}count")
	writer.Match("SET b abandoned", "PONG")
	c.Match("BLPOP {a}pause 0.3", "nil")
	writer.Close()
	c.Match("BLPOP {a}pause 0.5", "nil")
	r.must(two.Start())
	r.untilContains(two, "nil", "GET", "b")
	c.Match("GET {b}count", "nil")
}

// So may a store that follows a command for a stalled shard.
func TestStoreBehindStalledShardOverwritesNothing(t *testing.T) {
	t.Parallel()
	for _, crossShard := range []string{"refuse", "split"} {
		r, one, two := twoShards(t, "--maxmemory", "64mb", "--maxmemory-policy", "allkeys-lru", "--drop-abandoned-after", "50",
			"--write-timeout", "600000", "--cross-shard", crossShard)
		c, active, fresh := r.dial(one), r.dial(one), r.dial(one)
		active.Match("GET b", "2")
		two.Pause()
		for i, writer := range []*talk.Client{active, fresh} {
			writer.Match("CLIENT SETNAME writer", "OK")
			writer.Append("EVAL", "return redis.call('INCR', KEYS[1])", "1", "b")
			writer.Append("SET", fmt.Sprint("{a}", i), "old")
			writer.Append("EVAL", "return redis.call('INCR', KEYS[1])", "1", "b")
			r.must(writer.Flush())
			c.Match("BLPOP {a}pause 0.5", "nil")
			writer.Close()
		}
		c.Match("BLPOP {a}pause 0.2", "nil", "MSET {a}0 new {a}1 new", "OK")
		two.Resume()
		process.Await(t, "both writers have gone", func() bool { return !strings.Contains(c.Run("CLIENT LIST"), "name=writer") })
		c.Match("GET {a}0", "new|nil", "GET {a}1", "new|nil")
	}
}

func TestLimitsSpareForwardedClients(t *testing.T) {
	t.Parallel()
	r, one, two := twoShards(t)
	c := r.dial(one)
	c.MustDo(t, "SET", "{b}long", strings.Repeat("x", 2500_000))
	c.Close()
	r.dial(one).Match("CONFIG SET maxmemory-clients 2mb", "OK", "LLEN b", "WRONGTYPE.*", "INFO errorstats", ".*WRONGTYPE:count=1.*",
		"CONFIG SET maxmemory-clients 0", "OK", "SETRANGE {b}page 100000 x", "100001")
	r.dial(two).Match(`CONFIG SET maxmemory-clients 2mb client-output-buffer-limit "normal 1mb 0 0"`, "OK")
	c = r.dial(one)
	for range 100 {
		c.Append("INCR", "{b}n")
		c.Append("GET", "{b}page")
	}
	r.must(c.Flush())
	for i := range 100 {
		c.Match("", fmt.Sprint(i+1), "", `\x00+x`)
	}
}

func TestManyForwardedReadersAreNotEvicted(t *testing.T) {
	t.Parallel()
	r, one, _ := twoShards(t)
	admin := r.dial(one)
	admin.Match("SETRANGE {a}page 200000 x", "200001", "SETRANGE {b}page 200000 x", "200001", "CONFIG SET maxmemory-clients 8mb", "OK")
	var readers []*talk.Client
	for range 100 {
		readers = append(readers, r.dial(one))
	}
	for i := range 8 {
		for _, c := range readers {
			c.Append("GET", []string{"{a}page", "{b}page"}[i%2])
			r.must(c.Flush())
		}
		for _, c := range readers {
			_, err := c.Read()
			r.must(err)
		}
	}
	admin.Match("INFO stats", ".*evicted_clients:0.*")
}

func TestOutputLimitOfForwardedClients(t *testing.T) {
	t.Parallel()
	r, one, _ := twoShards(t)
	admin := r.dial(one)
	admin.Match("SETRANGE a 100000 x", "100001", `CONFIG SET client-output-buffer-limit "normal 2mb 0 0"`, "OK")
	const count = 300
	send := func() *talk.Client {
		c := r.dial(one)
		for range count {
			c.Append("GET", "a")
		}
		r.must(c.Flush())
		return c
	}
	reader := send()
	for i := range count {
		if _, err := reader.Read(); err != nil {
			t.Fatalf("reply %d: %v", i, err)
		}
	}
	send()
	process.Await(t, "a client that does not read is disconnected", func() bool {
		return admin.Field("stats", "client_output_buffer_limit_disconnections") == 1
	})
}

func TestReadsKeepWatchFromIdling(t *testing.T) {
	t.Parallel()
	r, one, two := twoShards(t)
	c, idle := r.dial(one), r.dial(two)
	c.Match("WATCH b", "OK")
	idle.Match("CLIENT SETNAME idler", "OK", "CONFIG SET timeout 3", "OK")
	process.Await(t, "an idle client is closed", func() bool {
		c.Match("GET b", "2")
		list, err := two.Do("CLIENT", "LIST")
		return err == nil && !strings.Contains(list.Text, "idler")
	})
	c.Match("MULTI", "OK", "INCR b", "QUEUED", "EXEC", "<3>")
}

func TestDeadShardFailsAtOnce(t *testing.T) {
	t.Parallel()
	r, one, two := twoShards(t, "--cross-shard", "split", "--write-timeout", "3600000")
	c := r.dial(one)
	c.Match("GET b", "2")
	two.Kill()
	c.Match("MGET a b", "CLUSTERDOWN .*not applied.*", "MSET a 5 b 5", "CLUSTERDOWN .*other parts.*",
		"DBSIZE", "CLUSTERDOWN.*", "GET a", "5")
	r.must(two.Start())
	process.Await(t, "the shard serves again", func() bool { return c.Run("GET b") == `"2"` })
}

// awaitPush skips the flushes that a busy machine may cause, unless a flush is wanted.
func awaitPush(c *talk.Client, want string) {
	c.T.Helper()
	c.Deadline(time.Now().Add(talk.Timeout))
	for got := ""; got != want; {
		reply, err := c.Read()
		if got = talk.Plain(reply); err != nil || got != want && !strings.HasSuffix(got, "invalidate") {
			c.T.Fatalf("got %q, %v; want %q", got, err, want)
		}
	}
}

func TestTrackingAcrossShards(t *testing.T) {
	r, one, two := twoShards(t, "--cross-shard", "split")
	writer, optIn, broadcast, reader, listener := r.dial(two), r.dial(one), r.dial(one), r.dial(one), r.dial(one)
	reader.Match(fmt.Sprint("CLIENT TRACKING ON REDIRECT ", listener.MustDo(t, "CLIENT", "ID").Int), "OK", "GET b", "2")
	listener.Match("SUBSCRIBE __redis__:invalidate", ".*")
	optIn.Match("HELLO 3", ".*", "CLIENT TRACKING ON OPTIN", "OK", "GET {b}other", "nil",
		"CLIENT CACHING YES", "OK", "MULTI", "OK", "MGET a b", "QUEUED", "EXEC", "<<1 2>>")
	broadcast.Match("HELLO 3", ".*", "CLIENT TRACKING ON BCAST NOLOOP", "OK", "MSET {a}own 1 {b}other 1", "OK")
	for _, key := range []string{"a", "b"} {
		writer.Match("SET "+key+" 7", "OK")
		awaitPush(optIn, "invalidate "+key)
		awaitPush(broadcast, "invalidate "+key)
	}
	awaitPush(listener, "message __redis__:invalidate b")

	reader.Match("WATCH b", "OK", "MULTI", "OK", "GET {b}watched", "QUEUED", "EXEC", "<nil>")
	writer.Match("SET {b}watched 1", "OK")
	awaitPush(listener, "message __redis__:invalidate {b}watched")
	awaitPush(broadcast, "invalidate {b}watched")

	two.Kill()
	awaitPush(optIn, "invalidate")
	awaitPush(broadcast, "invalidate")
	r.must(two.Start())
	awaitPush(broadcast, "invalidate")
	r.dial(two).Match("DEL b", "1")
	awaitPush(broadcast, "invalidate b")
}

func TestBroadcastIsConfirmedPromptly(t *testing.T) {
	t.Parallel()
	r, one, _ := twoShards(t)
	for range 10 { // the machine may be busy
		c, start := r.dial(one), time.Now()
		if c.Match("HELLO 3", ".*", "CLIENT TRACKING ON BCAST", "OK"); time.Since(start) < 900*time.Millisecond {
			return
		}
	}
	t.Error("CLIENT TRACKING waits for its timeout")
}

func TestTrackingOutlastsNewShard(t *testing.T) {
	t.Parallel()
	r, other := form(t, 1), form(t, 1).Nodes[0]
	cache := r.dial(r.Nodes[0])
	cache.Match("HELLO 3", ".*", "CLIENT TRACKING ON", "OK", "GET {b}x", "nil", "RAFT SHARD STOP", "ERR this group is no shard.*")
	r.expect(r.Nodes[0], "OK", "RAFT", "SHARD", "ADD", other.Addr())
	r.moveTo(other, "3300")
	awaitPush(cache, "invalidate")
	cache.Match("GET b", "nil")
	r.expect(other, "OK", "SET", "b", "1")
	awaitPush(cache, "invalidate b")
}

// Such a write waits until the member has answered a ping.
func TestFirstWriteOnAQuietLink(t *testing.T) {
	t.Parallel()
	r, one, _ := twoShards(t)
	r.dial(one).Match("SET b 0", "OK")
	for n := 1; n <= 5; n++ {
		c := r.dial(one)
		c.MustDo(t, "BLPOP", "{a}none", "0.15") // in its own shard, so the link falls quiet
		c.Match("INCR b", strconv.Itoa(n))
	}
}
