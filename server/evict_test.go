package server

import (
	"bufio"
	"cmp"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/race"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// infoNumber is a field of an INFO.
func infoNumber(t *testing.T, info, name string) int64 {
	t.Helper()
	_, rest, ok := strings.Cut(info, name+":")
	if !ok {
		t.Fatalf("INFO has no %s", name)
	}
	end := strings.IndexFunc(rest, func(r rune) bool { return (r < '0' || r > '9') && r != '-' })
	n, err := strconv.ParseInt(rest[:end], 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// countedMemory returns the memory that is compared with maxmemory, computed as for Redis.
func (c *testClient) countedMemory() int64 {
	c.T.Helper()
	info := c.Run("INFO memory")
	return infoNumber(c.T, info, "used_memory") - infoNumber(c.T, info, "mem_not_counted_for_evict")
}

// flood collects the replies to a flood of writes.
type flood struct {
	verb   string // SET if there is none
	mu     sync.Mutex
	oom    int
	others []string
}

// run sends total bytes of SETs of fresh keys on clients connections, depth at a time, and calls
// during meanwhile, again and again.
func (f *flood) run(t *testing.T, addr string, clients, depth, valueLen, total int, suffix string, during func()) {
	t.Helper()
	stop := make(chan struct{})
	var all, watcher sync.WaitGroup
	watcher.Go(func() {
		for {
			select {
			case <-stop:
				return
			default:
				during()
			}
		}
	})
	value := strings.Repeat("v", valueLen)
	for id := range clients {
		all.Go(func() {
			if err := f.client(addr, id, depth, total/clients/valueLen, value+suffix); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	close(stop)
	watcher.Wait()
}

func (f *flood) client(addr string, id, depth, count int, rest string) error {
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(10 * time.Minute)); err != nil {
		return err
	}
	in := bufio.NewReader(conn)
	var out []byte
	for sent := 0; sent < count; sent += depth {
		out = out[:0]
		for i := range depth {
			out = fmt.Appendf(out, "%s flood:%d:%d %s\r\n", cmp.Or(f.verb, "SET"), id, sent+i, rest)
		}
		if _, err := conn.Write(out); err != nil {
			return err
		}
		for range depth {
			line, err := in.ReadString('\n')
			if err != nil {
				return err
			}
			f.note(strings.TrimSpace(line))
		}
	}
	return nil
}

func (f *flood) note(reply string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case strings.HasPrefix(reply, "-OOM"):
		f.oom++
	case reply != "+OK":
		f.others = append(f.others, reply)
	}
}

const (
	floodMemory = 25 << 20
	floodBytes  = 80 << 20
)

// TestFloodStaysInBounds writes up to three times maxmemory as fast as possible. The counted memory
// must stay near the limit all the time, not only at the end.
func TestFloodStaysInBounds(t *testing.T) {
	race.SkipSlow(t)
	t.Parallel()
	for _, c := range []struct {
		policy, suffix string
		valueLen       int
		oom            bool
	}{
		{"allkeys-lru", "", 1000, false},
		{"allkeys-lfu", "", 10_000, false},
		{"allkeys-random", "", 200, false},
		{"volatile-lru", " EX 1000", 1000, false},
		{"volatile-ttl", " EX 1000", 1000, false},
		{"volatile-lru", "", 1000, true},
		{"volatile-ttl", "", 10_000, true},
	} {
		t.Run(fmt.Sprint(c.policy, c.suffix, " ", c.valueLen), func(t *testing.T) {
			if testing.Short() && c.valueLen != 10_000 {
				t.Skip("it writes too much for -short: use `make test LONG=1`")
			}
			n := startNode(t, "--maxmemory", strconv.Itoa(floodMemory), "--maxmemory-policy", c.policy)
			watch := n.dial(t)
			var top int64
			var f flood
			total := floodBytes
			if c.valueLen != 1000 || c.policy != "allkeys-lru" {
				total /= 2
			}
			f.run(t, n.addr(), 20, 16, c.valueLen, total, c.suffix, func() { top = max(top, watch.countedMemory()) })
			if len(f.others) > 0 || (f.oom > 0) != c.oom {
				t.Errorf("%d times -OOM, %d other errors %.1q", f.oom, len(f.others), f.others)
			}
			end, evicted := watch.countedMemory(), watch.Field("stats", "evicted_keys")
			t.Logf("top %d, end %d, evicted %d, keys %s", top, end, evicted, watch.Run("DBSIZE"))
			if limit := int64(floodMemory + floodMemory/10); top > limit {
				t.Errorf("%d bytes at the top, more than %d", top, limit)
			}
			if end < floodMemory*8/10 {
				t.Errorf("%d bytes in the end: too much was evicted", end)
			}
			if (evicted == 0) != c.oom {
				t.Errorf("%d keys were evicted", evicted)
			}
		})
	}
}

// TestFloodOfCollections: the garbage of evicted and flushed collections is freed as fast as new
// ones arrive. It causes neither evictions nor refused writes.
func TestFloodOfCollections(t *testing.T) {
	race.SkipSlow(t)
	t.Parallel()
	const limit, depth = 10 << 20, 300
	n := startNode(t, "--maxmemory", strconv.Itoa(limit), "--maxmemory-policy", "allkeys-lru")
	watch := n.dial(t)
	var fields string
	for i := range 100 {
		fields += fmt.Sprintf(" %d v", i)
	}
	f := flood{verb: "HMSET"}
	var top int64
	for round := range 40 {
		if round == 30 {
			watch.Want("FLUSHALL", "OK")
		}
		if err := f.client(n.addr(), round, depth, depth, fields); err != nil {
			t.Fatal(err)
		}
		if top = max(top, watch.countedMemory()); top > limit*4/3 {
			t.Fatalf("%d bytes after round %d, where maxmemory is %d", top, round, limit)
		}
	}
	t.Logf("%d bytes at the top, where maxmemory is %d", top, limit)
	if f.oom > 0 || len(f.others) > 0 {
		t.Errorf("%d times -OOM, %d other errors %.1q", f.oom, len(f.others), f.others)
	}
}

// fill sets maxmemory to that many bytes above the counted memory, writes keys until it is nearly
// reached, and returns their number.
func (c *testClient) fill(policy, suffix string, bytes int64) (keys int) {
	c.T.Helper()
	limit := c.countedMemory() + bytes
	c.Run("CONFIG SET maxmemory-policy " + policy + " maxmemory " + strconv.FormatInt(limit, 10))
	for ; keys%16 != 0 || c.countedMemory()+4096 < limit; keys++ {
		if got := c.Run(fmt.Sprintf("SET key:%d x%s", keys, suffix)); got != "OK" {
			c.T.Fatalf("%s: SET of key %d below the bound = %s", policy, keys, got)
		}
	}
	return keys
}

// TestBoundOfSmallKeys follows unit/maxmemory of Redis' suite: the limit holds after as many
// one-byte keys again, and keys without a deadline are evicted only if the policy allows it.
func TestBoundOfSmallKeys(t *testing.T) {
	race.SkipSlow(t)
	t.Parallel()
	for _, policy := range []string{
		"allkeys-lru", "allkeys-lfu", "allkeys-random", "volatile-lru", "volatile-lfu", "volatile-random", "volatile-ttl",
	} {
		t.Run(policy, func(t *testing.T) {
			if testing.Short() && policy != "volatile-lru" {
				t.Skip("it writes too much for -short: use `make test LONG=1`")
			}
			t.Parallel()
			c := startNode(t).dial(t)
			n := c.fill(policy, " EX 10000", 40<<10)
			if n < 10 {
				t.Fatalf("%s: %d keys are 40 KiB", policy, n)
			}
			for i := range n {
				if got := c.Run(fmt.Sprintf("SET again:%d x EX 10000", i)); got != "OK" {
					t.Fatalf("%s: %s", policy, got)
				}
			}
			limit, _ := strconv.ParseInt(strings.Fields(strings.ReplaceAll(c.Run("CONFIG GET maxmemory"), `"`, ""))[3], 10, 64)
			if used := c.countedMemory(); used > limit+4096 {
				t.Errorf("%s: %d bytes after as many keys again, more than %d", policy, used, limit)
			}
			if evicted := c.Field("stats", "evicted_keys"); evicted == 0 {
				t.Errorf("%s: nothing was evicted", policy)
			}
			if strings.HasPrefix(policy, "allkeys") {
				return
			}
			c = startNode(t).dial(t)
			n = c.fill(policy, "", 40<<10)
			refused := 0
			for i := range n {
				if c.Run(fmt.Sprintf("SET again:%d x", i)) == "(error) OOM command not allowed when used memory > 'maxmemory'." {
					refused++
				}
			}
			if evicted := c.Field("stats", "evicted_keys"); refused == 0 || evicted > 0 {
				t.Errorf("%s: without volatile keys %d of %d SETs were refused, %d keys evicted", policy, refused, n, evicted)
			}
		})
	}
}

// A lowered limit is reached without a write, and a transaction is checked against the limit as a
// whole.
func TestLowerBound(t *testing.T) {
	t.Parallel()
	c := startNode(t, "--maxmemory-policy", "allkeys-lru").dial(t)
	for from := 0; from < 2000; from += 20 {
		line := "MSET"
		for i := from; i < from+20; i++ {
			line += fmt.Sprintf(" key:%d %0500d", i, i)
		}
		c.Want(line, "OK")
	}
	half := c.countedMemory() / 2
	c.Run("CONFIG SET maxmemory " + strconv.FormatInt(half, 10))
	deadline := time.Now().Add(talk.Timeout)
	for c.countedMemory() > half+half/100 {
		if time.Now().After(deadline) {
			t.Fatalf("%d bytes are kept, more than %d", c.countedMemory(), half)
		}
	}
	if n, err := strconv.Atoi(strings.TrimPrefix(c.Run("DBSIZE"), "(integer) ")); err != nil || n < 800 || n > 1100 {
		t.Errorf("half of the memory keeps %d of 2000 keys (%v)", n, err)
	}
	c.Run("CONFIG SET maxmemory-policy volatile-lru")
	c.Run("CONFIG SET maxmemory 1")
	left := strings.Trim(c.Run("RANDOMKEY"), `"`) // all are equally old by a clock of seconds, so any may be gone
	for _, line := range []struct{ line, want string }{
		{"SET a b", "(error) OOM command not allowed when used memory > 'maxmemory'."},
		{"DEL " + left, "(integer) 1"},
		{"MULTI", "OK"},
		{"SET a b", "(error) OOM command not allowed when used memory > 'maxmemory'."},
		{"EXEC", "(error) EXECABORT Transaction discarded because of previous errors."},
		{"CONFIG SET maxmemory 0", "OK"},
		{"MULTI", "OK"},
		{"SET a b", "QUEUED"},
		{"EXEC", "1) OK"},
	} {
		if got := c.Run(line.line); got != line.want {
			t.Errorf("%s = %s, want %s", line.line, got, line.want)
		}
	}
}

// TestObjectByPolicy compares what OBJECT says of uses, with a real redis-server.
func TestObjectByPolicy(t *testing.T) {
	real, ours := startRedis(t), startNode(t).dial(t)
	for _, line := range []string{
		"SET n 7", "OBJECT FREQ n", "OBJECT IDLETIME n", "OBJECT REFCOUNT n", "OBJECT FREQ none",
		"CONFIG SET maxmemory 1gb maxmemory-policy allkeys-lru", "SET n 7", "OBJECT REFCOUNT n", "OBJECT IDLETIME n", "OBJECT FREQ n",
		"CONFIG SET maxmemory-policy allkeys-random", "SET n 7", "OBJECT REFCOUNT n",
		"CONFIG SET maxmemory-policy volatile-lfu lfu-log-factor 0 lfu-decay-time 0", "OBJECT IDLETIME n", "OBJECT IDLETIME none",
		"OBJECT FREQ none",
		"SET fresh v", "OBJECT FREQ fresh", "GET fresh", "OBJECT FREQ fresh", "APPEND fresh w", "OBJECT FREQ fresh",
		"OBJECT ENCODING fresh", "OBJECT FREQ fresh",
		"DEL fresh", "SET fresh v", "OBJECT FREQ fresh", "TOUCH fresh", "OBJECT FREQ fresh", "EXPIRE fresh 100", "OBJECT FREQ fresh",
	} {
		want, got := real.Run(line), ours.Run(line)
		if strings.HasPrefix(line, "OBJECT IDLETIME") && strings.HasPrefix(want, "(integer) ") && strings.HasPrefix(got, "(integer) ") {
			continue // seconds since the SET, which differ between the servers
		}
		if got != want {
			t.Errorf("%s = %s, want %s", line, got, want)
		}
	}
}

// TestNoTouch counts the uses of a key, each of which adds one.
func TestNoTouch(t *testing.T) {
	n := startNode(t, "--enable-debug-command", "yes", "--maxmemory-policy", "allkeys-lfu", "--lfu-log-factor", "0", "--lfu-decay-time",
		"0")
	c := n.dial(t)
	c.Want("SET k v", "OK")
	for _, step := range []struct{ line, uses string }{
		{"GET k", "6"},
		{"DEBUG OBJECT k", "6"},
		{"DEBUG DIGEST-VALUE k", "6"},
		{"CLIENT NO-TOUCH ON", "6"},
		{"GET k", "6"},
		{"LCS k k", "6"},
		{"TOUCH k", "7"},
		{"CLIENT NO-TOUCH OFF", "7"},
		{"GET k", "8"},
	} {
		c.Run(step.line)
		if got := c.Run("OBJECT FREQ k"); got != "(integer) "+step.uses {
			t.Errorf("after %s the key has %s uses, want %s", step.line, got, step.uses)
		}
	}
	w := n.dial(t)
	for _, command := range []string{"CLIENT NO-TOUCH ON", "SET other v", "GET k"} { // which runs in the write's batch
		w.Append(strings.Fields(command)...)
	}
	if err := w.Flush(); err != nil {
		t.Fatal(err)
	}
	for range 3 {
		if r, err := w.Read(); err != nil || r.Err() != nil {
			t.Fatal(r, err)
		}
	}
	c.Want("OBJECT FREQ k", "(integer) 8")
}

// redis-cli --hotkeys ranks the keys by OBJECT FREQ.
func TestAdaptivePolicyShowsFrequency(t *testing.T) {
	t.Parallel()
	c := startNode(t, "--maxmemory-policy", "allkeys-adaptive").dial(t)
	c.Match("MSET hot 1 cold 1", "OK", "OBJECT FREQ cold", "5", "OBJECT IDLETIME cold", `\d+`)
	process.Await(t, "the counter rises", func() bool { return c.Run("GET hot") != "" && c.Run("OBJECT FREQ hot") != "(integer) 5" })
	c.Match("OBJECT FREQ cold", "5")
}

// TestHistoryUnderMaxmemory overwrites one key until its old versions alone would fill maxmemory.
// No write is refused, and history is compacted although it is far below its own limits.
func TestHistoryUnderMaxmemory(t *testing.T) {
	t.Parallel()
	n := startNode(t, "--maxmemory", "2mb", "--maxmemory-policy", "noeviction")
	w := n.dial(t)
	const writes, step = 60_000, 500
	for done := 0; done < writes; done += step {
		for i := range step {
			w.Append("SET", "key", strconv.Itoa(done+i))
		}
		if err := w.Flush(); err != nil {
			t.Fatal(err)
		}
		for range step {
			if r, err := w.Read(); err != nil || r.Text != "OK" {
				t.Fatalf("after %d writes: %s, %v", done, r, err)
			}
		}
	}
	c, deadline := n.dial(t), time.Now().Add(talk.Timeout)
	for strings.Contains(c.Run("AT 2 GET key"), `"1"`) {
		if time.Now().After(deadline) {
			t.Fatal("nothing of history is compacted")
		}
	}
}

// TestHistoryWithoutLimits: 0 sets no limit, and retains all history.
func TestHistoryWithoutLimits(t *testing.T) {
	n := startNode(t, "--history-max-age", "0", "--history-max-changes", "0", "--history-max-bytes", "0")
	c := n.dial(t)
	for i := range 50 {
		c.Want("SET key "+strconv.Itoa(i), "OK")
	}
	before := n.machine.Space().Store.Revision()
	for range 3 { // what housekeeping does each second
		n.maintenance.runHousekeeping()
	}
	c.Want("SET key last", "OK")
	c.Want("AT "+strconv.FormatUint(before-20, 10)+" GET key", `"29"`)
	n.machine.RLock()
	defer n.machine.RUnlock()
	if compacted := n.machine.Space().Store.Compacted(); compacted > 0 {
		t.Errorf("compacted up to %d", compacted)
	}
}
