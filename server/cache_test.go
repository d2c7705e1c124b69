package server

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/race"
	"github.com/redoubt-db/redoubt/test/lib/talk"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

const oomReply = "(error) OOM command not allowed when used memory > 'maxmemory'."

// sendPipeline sends count commands at once, none of which may fail.
func sendPipeline(t *testing.T, addr string, count int, command func(i int) []string) {
	c, err := wire.Dial(addr, talk.Timeout)
	if err != nil {
		t.Error(err)
		return
	}
	defer c.Close()
	for i := range count {
		c.Append(command(i)...)
	}
	err = c.Flush()
	for i := 0; i < count && err == nil; i++ {
		var reply wire.Reply
		reply, err = c.Read()
		err = errors.Join(err, reply.Err())
	}
	if err != nil {
		t.Error(err)
	}
}

// After any workload with writers at all members, a full cache is nearly full and within its limit.
func TestFullCacheStaysFull(t *testing.T) {
	race.SkipSlow(t)
	t.Parallel()
	const limit, valueLen = 16 << 20, 20_000
	nodes := openThree(t, "--maxmemory", fmt.Sprint(limit), "--maxmemory-policy", "allkeys-adaptive")
	writeFlood(t, nodes[0].addr(), valueLen, limit)
	value := strings.Repeat("v", valueLen)
	kinds := []string{
		"SET OLD VALUE", "HSET hash OLD VALUE", "SET NEW VALUE XX", "EVAL return 0 VALUE", "SET NEW VALUE", "SETRANGE NEW 9000 x",
	}
	var total int64
	for round := range len(kinds) + 1 { // the last round mixes all kinds
		var writers sync.WaitGroup
		for id, n := range nodes {
			writers.Go(func() {
				rng := rand.New(rand.NewPCG(uint64(round), uint64(id)))
				sendPipeline(t, n.addr(), 150, func(i int) []string {
					kind := round
					if kind == len(kinds) {
						kind = rng.IntN(len(kinds))
					}
					words := strings.NewReplacer("OLD", fmt.Sprint(i%5), "NEW", fmt.Sprint(rng.Uint64()), "VALUE", value)
					return strings.Split(words.Replace(kinds[kind]), " ")
				})
			})
		}
		writers.Wait()
		var size int64
		process.Await(t, "the data is within the limit", func() bool {
			nodes[0].do(t, "DBSIZE") // waits until all writes are applied here
			size = infoNumber(t, nodes[0].do(t, "INFO memory").Text, "\ndata_size")
			return size <= limit
		})
		if t.Logf("round %d: %d%% full", round, size*100/limit); size < limit*80/100 {
			t.Errorf("round %d leaves %d of %d bytes", round, size, limit)
		}
		total += size
	}
	// Each member may evict a 64th in advance, and history may take another. Single rounds vary
	// with the timing.
	if percent := total * 100 / limit / int64(len(kinds)+1); percent < 93 {
		t.Errorf("the cache is %d%% full on average", percent)
	}
}

func TestOversizedKeyEvictsNoOthers(t *testing.T) {
	t.Parallel()
	const limit = 1 << 20
	n := startNode(t, "--maxmemory", fmt.Sprint(limit), "--maxmemory-policy", "allkeys-lru")
	c := n.dial(t)
	writeFlood(t, n.addr(), 1000, 100*1000)
	c.Want("SET large "+strings.Repeat("x", limit), oomReply)
	c.Want("RPUSH large"+strings.Repeat(" "+strings.Repeat("x", limit/4), 5), "(integer) 5")
	process.Await(t, "the list is evicted", func() bool { return c.Run("EXISTS large") == "(integer) 0" })
	c.Want("SET large "+strings.Repeat("x", limit/2), "OK")
	c.Want("DBSIZE", "(integer) 101")
}

func TestEvictDatabases(t *testing.T) {
	t.Parallel()
	n := startNode(t, "--maxmemory", "1mb", "--maxmemory-policy", "allkeys-lrm", "--evict-databases", "0,2")
	c := n.dial(t)
	c.Want("SELECT 1", "OK")
	c.Want("RPUSH jobs a", "(integer) 1")
	writeFlood(t, n.addr(), 4000, 3<<20)
	c.Want("LLEN jobs", "(integer) 1")
	process.Await(t, "the queue fills the memory", func() bool { return c.Run("RPUSH jobs "+strings.Repeat("x", 200_000)) == oomReply })
	c.Want("LPOP jobs", `"a"`)
	c.Contains("CONFIG SET evict-databases 0,x", "database numbers separated by commas")
}

func TestMaxMemoryPercentage(t *testing.T) {
	t.Parallel()
	n, log := newGroupNode(t), new(talk.Log)
	n.log = log
	n.open(t, "--maxmemory", "100%")
	if !strings.Contains(log.String(), "maxmemory") {
		t.Errorf("there is no warning about maxmemory: %s", log)
	}
	n.Close()
	n.open(t)
	for value, accepted := range map[string]bool{"0%": false, "101%": false, "%": false, "70%": true} {
		if reply := n.do(t, "CONFIG SET maxmemory "+value); (reply.Err() == nil) != accepted {
			t.Errorf("CONFIG SET maxmemory %s = %v", value, reply)
		}
	}
	n.Close()
	n.open(t) // the percentage comes from the log
	defer n.Close()
	if err := n.writer.Await(0, members.ConfigRequest([][2]string{{keyspace.MemberMemoryDirective(99), "100000000"}})...); err != nil {
		t.Fatal(err)
	}
	process.Await(t, "the smallest member counts", func() bool {
		return n.do(t, "CONFIG GET maxmemory").Fields()["maxmemory"] == "70000000"
	})
}

// Any member may evict, so each must learn of a use, whichever path the request takes.
func TestUseIsKnownAtAllMembers(t *testing.T) {
	t.Parallel()
	nodes := openThree(t, "--maxmemory-policy", "allkeys-lfu", "--lfu-log-factor", "0", "--lfu-decay-time", "0",
		"--large-request-changes", "100")
	c := talk.Dial(t, nodes[1].addr())
	const group = "XGROUP CREATE KEY g $ MKSTREAM"
	uses := [][2]string{
		{"SET KEY v", "SET KEY v NX"},
		{"SET KEY v", "STRLEN KEY"},
		{"SET KEY v", "MULTI; STRLEN KEY; EXEC"},
		{"SET KEY v", "MULTI; SET other v; STRLEN KEY; EXEC"},
		{"SET KEY v", `EVAL "return redis.call('SET', KEYS[1], 'v', 'NX')" 1 KEY`},
		{"SADD KEY 1", `EVAL "return redis.call('SORT_RO', KEYS[1])" 1 KEY`},
		{"SADD KEY 1", "SADD KEY" + strings.Repeat(" 1", 1000)}, // in the background
		{group, "XREAD BLOCK 1 STREAMS KEY $"},
		{group, "XREADGROUP GROUP g c BLOCK 1 STREAMS KEY >"},
	}
	for i, use := range uses {
		c.Run(strings.ReplaceAll(use[0], "KEY ", fmt.Sprint("key", i, " ")))
	}
	const frequencyMin = 30 // more than the occasional log entries of a polling consumer would reach
	process.Await(t, "all members know of the uses", func() bool {
		known := true
		for i, use := range uses {
			key := fmt.Sprint("key", i)
			for line := range strings.SplitSeq(use[1], "; ") { // a sample may be lost, so the use is repeated
				c.Run(regexp.MustCompile(`\bKEY\b`).ReplaceAllString(line, key))
			}
			for _, n := range nodes {
				known = known && n.do(t, "OBJECT FREQ "+key).Int >= frequencyMin
			}
		}
		return known
	})
}

func TestAccessStatsSurviveRestart(t *testing.T) {
	t.Parallel()
	n := newGroupNode(t)
	options := []string{"--maxmemory-policy", "allkeys-lfu", "--lfu-log-factor", "0", "--lfu-decay-time", "0"}
	n.open(t, options...)
	writeFlood(t, n.addr(), 1, 600) // several batches of records
	n.do(t, "SET hot 1")
	n.do(t, "MGET hot hot hot")
	n.Close()
	for _, want := range []int64{8, 5} { // the second startup finds a damaged file
		n.open(t, options...)
		if got := n.do(t, "OBJECT FREQ hot").Int; got != want {
			t.Errorf("OBJECT FREQ = %d, want %d", got, want)
		}
		n.Close()
		damaged := accessStatsMagic + strings.Repeat("\xff", 30)
		if err := os.WriteFile(filepath.Join(n.dir, accessStatsFile), []byte(damaged), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func TestReadElementsReturnToMemory(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c, value := n.dial(t), strings.Repeat("v", 500)
	for _, write := range []string{"HSET h f V g V", "RPUSH l V V", "XADD x 1 f V", "SET s V"} {
		c.Run(strings.ReplaceAll(write, "V", value))
	}
	read := func() string {
		return c.Run("HGETALL h") + c.Run("LRANGE l 0 -1") + c.Run("XRANGE x - +") + c.Run("GET s")
	}
	want := read()
	process.Await(t, "the values are offloaded", func() bool {
		n.memory.offload(1 << 20)
		_, data := n.memory.used()
		return data.OffloadableBytes == 0
	})
	var diskReads [2]int64
	for i := range diskReads {
		if got := read(); got != want {
			t.Errorf("read %q, want %q", got, want)
		}
		diskReads[i] = c.Field("memory", "data_disk_reads")
	}
	if cold := c.Field("memory", "data_size_cold"); diskReads[0] < 6 || diskReads[1] != diskReads[0] || cold != 0 {
		t.Errorf("disk reads after each round: %v, and %d bytes are cold; want reads in the first round only", diskReads, cold)
	}
}

// The store and the log stay within the formula of docs/cache.md, however much is written.
func TestCacheDiskFollowsItsSize(t *testing.T) {
	if testing.Short() {
		t.Skip("it writes too much for -short: use `make test LONG=1`")
	}
	const size, valueLen = 8 << 20, 100_000
	const allowed = 4*size + (600-256-64)<<20 // without free-space-reserve and ballast-size
	n := newGroupNode(t)
	n.open(t, "--maxmemory", fmt.Sprint(size), "--maxmemory-policy", "allkeys-lru", "--durability", "replicated", "--ballast-size", "0")
	defer n.Close()
	noise := make([]byte, valueLen)
	for written := 0; written < allowed; written += 50 * valueLen {
		sendPipeline(t, n.addr(), 50, func(i int) []string {
			_, _ = rand.NewChaCha8([32]byte{byte(i)}).Read(noise) // never fails
			return []string{"SET", fmt.Sprint(i), string(noise)}
		})
	}
	process.Await(t, "the directory is within the formula", func() bool {
		var used int64
		err := filepath.Walk(n.dir, func(_ string, info fs.FileInfo, err error) error {
			if err == nil {
				used += info.Size()
			}
			return err
		})
		return err == nil && used <= allowed
	})
}

// With a low large-request-changes, the same commands run in the background.
func TestDelPrefix(t *testing.T) {
	t.Parallel()
	for _, changes := range []string{"20000", "3"} {
		n := startNode(t, "--large-request-changes", changes)
		c, watcher, tracker := n.dial(t), n.dial(t), n.dial(t)
		writeFlood(t, n.addr(), 1, 1500)
		c.Want("MSET app:1 1 app:2 2 apple 3", "OK")
		watcher.Want("WATCH app:1", "OK")
		for _, line := range []string{"HELLO 3", "CLIENT TRACKING ON", "GET app:2"} {
			tracker.callLine(line)
		}
		c.Want("ACL SETUSER u on nopass +@all ~app:* ~flood* %R~apple* ~a?", "OK")
		c.Want("AUTH u any", "OK")
		for _, prefix := range []string{"app", "apple", "ap"} {
			c.Contains("DELPREFIX "+prefix, "NOPERM")
			c.Contains(`EVAL "return redis.call('DELPREFIX', ARGV[1])" 0 `+prefix, "(error)")
		}
		c.Want("DELPREFIX flood:", "(integer) 1500")
		c.Want("MULTI", "OK")
		c.Want("SET app:3 3", "QUEUED")
		c.Want("DELPREFIX app:", "QUEUED")
		c.Want("EXEC", "1) OK\n2) (integer) 3")
		watcher.Want("MULTI", "OK")
		watcher.Want("EXEC", "(nil)")
		watcher.Want("KEYS *", `1) "apple"`)
		if got := tracker.Next(); !strings.Contains(got, "invalidate") {
			t.Errorf("the tracking client got %s, want an invalidation", got)
		}
	}
}
