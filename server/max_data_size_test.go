package server

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/conf"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/sm"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/race"
)

// writeFlood writes new keys of a total size, and fails the test if any write is refused.
func writeFlood(t *testing.T, addr string, valueLen, total int) {
	t.Helper()
	var f flood
	if err := f.client(addr, total, 50, total/valueLen, strings.Repeat("v", valueLen)); err != nil || f.oom > 0 || len(f.others) > 0 {
		t.Fatalf("%v; %d writes were refused; other replies: %.1q", err, f.oom, f.others)
	}
}

// Keys are evicted at max-data-size, and memory stays within maxmemory. A restart, which leaves the
// values on disk, changes neither.
func TestDataLargerThanMemory(t *testing.T) {
	t.Parallel()
	const memory, size, valueLen = 2 << 20, 12 << 20, 4000
	n := newGroupNode(t)
	for round := range 2 {
		n.open(t, "--maxmemory", fmt.Sprint(memory), "--max-data-size", fmt.Sprint(size), "--maxmemory-policy", "allkeys-lru")
		writeFlood(t, n.addr(), valueLen, size*5/4+round)
		process.Await(t, "memory within maxmemory", func() bool {
			_, data := n.memory.used()
			return data.UsedBytes <= memory
		})
		if got := infoNumber(t, n.do(t, "INFO memory").Text, "\ndata_size"); got < size*9/10 || got > size*102/100 {
			t.Errorf("round %d: the data have %d bytes, want about %d", round, got, size)
		}
		keys := int(n.do(t, "DBSIZE").Int)
		if keys < size/valueLen*8/10 || keys > size/valueLen {
			t.Errorf("round %d: %d keys of %d bytes are kept in %d bytes", round, keys, valueLen, size)
		}
		for range 20 {
			if got := n.do(t, "GET "+n.do(t, "RANDOMKEY").Text).Text; got != strings.Repeat("v", valueLen) {
				t.Errorf("round %d: a value is %.20q", round, got)
			}
		}
		n.Close()
	}
}

// Without max-data-size, the values that a restart leaves on disk count toward maxmemory.
func TestEvictionAfterRestart(t *testing.T) {
	t.Parallel()
	const memory, valueLen = 4 << 20, 4000
	n := newGroupNode(t)
	for round := range 2 {
		n.open(t, "--maxmemory", fmt.Sprint(memory), "--maxmemory-policy", "allkeys-lru")
		writeFlood(t, n.addr(), valueLen, memory*3/4+round)
		if keys := n.do(t, "DBSIZE").Int; keys < memory/valueLen*7/10 || keys > memory/valueLen {
			t.Errorf("round %d: %d keys of %d bytes are kept in %d bytes", round, keys, valueLen, memory)
		}
		n.Close()
	}
}

// A limit from CONFIG SET is in the data, not in the configuration. Startup has to find it there.
func TestStartupKeepsTheLimitOfTheGroup(t *testing.T) {
	race.SkipSlow(t)
	t.Parallel()
	const memory, valueLen = 4 << 20, 1000
	n := newGroupNode(t)
	n.open(t)
	n.do(t, fmt.Sprint("CONFIG SET maxmemory ", memory))
	for i := range 100 {
		var fields strings.Builder
		for j := range 5 * memory / 100 / valueLen {
			fmt.Fprint(&fields, " ", j, " ", strings.Repeat("v", valueLen))
		}
		if reply := n.do(t, fmt.Sprint("HSET h", i, fields.String())); reply.Int == 0 {
			t.Fatal(reply)
		}
	}
	n.Close()
	// A state machine without maintenance, which would offload an excess at once.
	srv := &Server{conf: conf.Default(), readiness: &readiness{}}
	srv.machine = sm.New(sm.Options{CommandTable: command.NewTable(command.Families()...), StoreOptions: mvcc.Options{
		StartupLoadLimit: srv.limitStartup,
	}})
	if _, err := srv.machine.Open(filepath.Join(n.dir, "data")); err != nil {
		t.Fatal(err)
	}
	defer srv.machine.Close()
	// Startup checks the limit after each 2 MB.
	if _, data := (&memoryGovernor{machine: srv.machine}).used(); data.UsedBytes > 3*memory || data.Size() < 4*memory {
		t.Errorf("startup has loaded %d of %d bytes under a maxmemory of %d", data.UsedBytes, data.Size(), memory)
	}
}

// Names of keys cannot leave memory. If they fill it, keys are evicted below max-data-size.
func TestSmallKeysAreEvictedAtMaxMemory(t *testing.T) {
	t.Parallel()
	const memory = 1 << 20
	n := startNode(t, "--maxmemory", fmt.Sprint(memory), "--max-data-size", "1gb", "--maxmemory-policy", "allkeys-lru")
	c := n.dial(t)
	writeFlood(t, n.addr(), 4, 4*15_000)
	if got := c.Field("memory", "data_size"); got < memory/2 || got > memory {
		t.Errorf("the data have %d bytes under a maxmemory of %d", got, memory)
	}
}

func TestMaxDataSizeWithoutEviction(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c := n.dial(t)
	writeFlood(t, n.addr(), 4000, 2<<20)
	c.Want("CONFIG SET max-data-size 1mb", "OK")
	c.Want("SET a b", "(error) OOM command not allowed when used memory > 'maxmemory'.")
	c.Want("FLUSHALL", "OK")
	process.Await(t, "writes are accepted", func() bool { return c.Run("SET a b") == "OK" })
}

// Reads that follow a write of their connection give the same replies for cold and for resident
// values.
func TestPipelinedReadsOfColdValues(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c, info := n.dial(t), n.dial(t)
	long := strings.Repeat("0123456789", 50)
	for _, line := range []string{
		"SET short " + long[:100], "SET s " + long + " PXAT 9999999999999", "SET patched " + long + long, "APPEND patched tail",
		"PFADD p " + strings.Join(strings.Split("abcdefghijklmnopqrstuvwxyz", ""), " "), "HSET h f " + long + " g " + long[:80],
		"RPUSH l " + long + " " + long[:80], "XADD x 1-1 f " + long, "SET other 1",
		"VADD v FP32 " + long + " a SETATTR '{\"n\":1}'", "VADD v FP32 " + long[1:] + "0 b",
	} {
		c.callLine(line)
	}
	reads := strings.Split("GET s,GET short,GET patched,MGET s none short h s,GETRANGE s 3 30,GETBIT s 10,BITCOUNT s,BITPOS s 1,"+
		"BITFIELD_RO s GET u8 8,LCS s short LEN,DUMP s,PFCOUNT p,PFCOUNT p none,HGET h f,HMGET h f none g,HGETALL h,HVALS h,HSCAN h 0,"+
		"HSTRLEN h f,DUMP h,LINDEX l 0,LRANGE l 0 -1,LPOS l "+long+",DUMP l,XRANGE x - +,XREVRANGE x + -,XREAD STREAMS x 0,"+
		"XINFO STREAM x,SORT_RO l ALPHA,SORT_RO l BY nosort GET s,VEMB v a,VGETATTR v a,VINFO v,DUMP v,VLINKS v a,"+
		"VSIM v ELE b WITHSCORES WITHATTRIBS,VSIM v FP32 "+long+" FILTER .n", ",")
	const renewal = "PEXPIRE other 9999999" // a write that is not refused when memory is full
	run := func() (replies []string) {
		for _, read := range reads {
			for _, lines := range [][]string{{renewal, read}, {"MULTI", renewal, read, "EXEC"}} {
				for _, line := range lines {
					c.Append(strings.Fields(line)...)
				}
				if err := c.Flush(); err != nil {
					t.Fatal(err)
				}
				var reply string
				for range lines {
					reply = c.Next()
				}
				replies = append(replies, reply)
			}
		}
		return replies
	}
	want := run()
	size := info.Field("memory", "data_size")
	info.Want("CONFIG SET maxmemory 1", "OK") // nothing stays in memory
	process.Await(t, "the values are offloaded", func() bool {
		_, data := n.memory.used()
		return data.OffloadableBytes == 0 && data.ColdBytes > size/4
	})
	for i, got := range run() {
		if got != want[i] {
			t.Errorf("%.30s (in MULTI: %v) = %.80q, want %.80q", reads[i/2], i%2 == 1, got, want[i])
		}
	}
}

// A member learns of the reads that another member answers, also without a maxmemory.
func TestMembersShareReads(t *testing.T) {
	t.Parallel()
	nodes := openThree(t, "--maxmemory-policy", "allkeys-lfu", "--lfu-log-factor", "0", "--lfu-decay-time", "0")
	nodes[0].do(t, "MSET hot 1 unread 1")
	for range 10 {
		nodes[1].do(t, "GET hot")
	}
	want, readAt := int64(15), time.Now()
	for _, n := range nodes {
		process.Await(t, "the reads are counted", func() bool {
			if time.Since(readAt) > 3*time.Second { // a sample may be lost; the next one has the whole count
				nodes[1].do(t, "GET hot")
				want, readAt = want+1, time.Now()
			}
			return n.do(t, "OBJECT FREQ hot").Int == want
		})
		if got := n.do(t, "OBJECT FREQ unread").Int; got != 5 {
			t.Errorf("a key that nobody has read has the counter %d", got)
		}
	}
}
