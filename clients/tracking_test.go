package clients

import (
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/clients/internal/waits"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/resp"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// cachingClient caches what it reads until it gets an invalidation, as client libraries do.
type cachingClient struct {
	*testClient
	cached map[string]string
}

func (n *testNode) caching(t *testing.T, options ...string) *cachingClient {
	c := &cachingClient{n.dial(t), map[string]string{}}
	c.Send("HELLO", "3")
	c.Next()
	c.Send(append([]string{"CLIENT", "TRACKING", "ON"}, options...)...)
	c.Expect("+ OK")
	return c
}

// reply returns the next reply. Invalidations before it are processed.
func (c *cachingClient) reply() wire.Reply {
	c.T.Helper()
	for {
		r, err := c.Read()
		switch {
		case err != nil:
			c.T.Fatal(err)
		case r.Kind != '>':
			return r
		case r.Elems[0].Text != "invalidate":
			c.T.Fatalf("heard %s", r)
		case r.Elems[1].Nil:
			clear(c.cached)
		}
		for _, key := range r.Elems[1].Elems {
			delete(c.cached, key.Text)
		}
	}
}

// reads requests a key through one of the read paths: on the loop, inline in a write batch, in a
// transaction, or on the pool. The returned function reads the replies.
func (c *cachingClient) reads(way int, key string) (take func() string) {
	last := func(n int) func() string {
		return func() string {
			for range n - 1 {
				c.reply()
			}
			return c.reply().String()
		}
	}
	switch way {
	case 0:
		c.Append("GET", key)
		return last(1)
	case 1:
		c.Append("INCR", "own")
		c.Append("GET", key)
		return last(2)
	case 2:
		c.Append("MULTI")
		c.Append("INCR", "own")
		c.Append("GET", key)
		c.Append("EXEC")
		return func() string {
			last(3)()
			return c.reply().Elems[1].String()
		}
	case 3:
		// other clients are served before it finishes
		c.Append("EVAL_RO", "local v = redis.call('GET', KEYS[1]) for i = 1, 1e5 do end return v", "1", key)
	default:
		c.Append("EVAL", "return redis.call('GET', KEYS[1])", "1", key)
	}
	return last(1)
}

// TestCachesAreInvalidated: however a client reads while others write, it caches no stale value:
// the invalidation arrives after the reply that contained the old value.
func TestCachesAreInvalidated(t *testing.T) {
	t.Parallel()
	rounds := 150
	if testing.Short() {
		rounds = 30
	}
	for _, threads := range []string{"1", "3"} {
		t.Run(threads+" loops", func(t *testing.T) {
			n := startNode(t, "--io-threads", threads)
			c, writer := n.caching(t), n.dial(t)
			rng := rand.New(rand.NewPCG(1, 1))
			for round := range rounds {
				written := make(chan error)
				go func() { written <- writeSome(writer, round) }()
				c.readSome(rng)
				if err := <-written; err != nil {
					t.Fatal(err)
				}
				process.Await(t, "the client to drop what has changed", func() bool {
					c.Send("PING")
					c.reply()
					for k, v := range c.cached {
						if now, err := writer.Do("GET", k); err != nil || now.String() != v {
							return false
						}
					}
					return true
				})
			}
		})
	}
}

// writeSome changes each of five keys a few times.
func writeSome(w *testClient, round int) error {
	for i := range 20 {
		args := []string{"SET", "k" + strconv.Itoa(i%5), fmt.Sprint(round, "-", i)}
		switch (20*round + i) % 100 {
		case 17:
			args = []string{"DEL", "k1"}
		case 71:
			args = []string{"FLUSHALL"}
		}
		if _, err := w.Do(args...); err != nil {
			return err
		}
	}
	return nil
}

// readSome reads some of them in a pipeline.
func (c *cachingClient) readSome(rng *rand.Rand) {
	var takes []func() string
	var keys []string
	for range 1 + rng.IntN(6) {
		keys = append(keys, "k"+strconv.Itoa(rng.IntN(5)))
		takes = append(takes, c.reads(rng.IntN(5), keys[len(keys)-1]))
	}
	c.Send("PING")
	for i, take := range takes {
		c.cached[keys[i]] = take()
	}
	c.reply()
}

// TestCachesOfOthers: changes that no client's command made also invalidate caches.
func TestCachesOfOthers(t *testing.T) {
	n := startNode(t)
	c, w := n.caching(t), n.dial(t)
	received := func(want string) {
		t.Helper()
		if r, err := c.Read(); err != nil || r.String() != want {
			t.Errorf("heard %s, %v, want %s", r, err, want)
		}
	}
	get := func() {
		c.Send("EXISTS", "a")
		c.reply()
	}
	w.Want("SET a 1 PX 30", "OK")
	get()
	received(`["invalidate" ["a"]]`) // the key has expired
	w.Want("SET b 1", "OK")
	get()
	w.Want("RENAME b a", "OK")
	received(`["invalidate" ["a"]]`)
	get()
	w.Want("SWAPDB 0 1", "OK")
	received(`["invalidate" (nil)]`)
	get()
	n.pubSub.clientCaches.InvalidateAll() // as a snapshot does
	received(`["invalidate" (nil)]`)
	n.pubSub.clientCaches.quorumSeenAtNanos.Store(n.mono() - 2*int64(quorumSilenceMax))
	n.flushCachesIfCutOff() // no quorum has answered for long
	received(`["invalidate" (nil)]`)
	n.applyNotifications.setApplying(true) // apply is stuck as well
	n.pubSub.clientCaches.quorumSeenAtNanos.Store(n.mono() - 2*int64(quorumSilenceMax))
	n.flushCachesIfCutOff()
	received(`["invalidate" (nil)]`)
	n.applyNotifications.setApplying(false)
	get()
	n.pubSub.clientCaches.quorumSeenAtNanos.Store(n.mono() - 2*int64(quorumSilenceMax))
	n.CheckCaches() // the process was paused, but a single node misses no write
	w.Want("SET a 2", "OK")
	received(`["invalidate" ["a"]]`)
	w.Contains("CLIENT LIST", "flags=t", "redir=0")
}

// TestSlowCache: a client that does not read uses no more memory with each changed key, and flushes
// its cache when it resumes.
func TestSlowCache(t *testing.T) {
	n := startNode(t)
	c := n.caching(t, "BCAST")
	c.cached["k"] = "old"
	const messages = 2 * unsentMax >> 20
	all, long := &n.pubSub.clientCaches, strings.Repeat("x", 1<<20)
	for range messages {
		all.Changed([]mvcc.Change{{Kind: mvcc.ChangePut, Key: []byte(long)}}, nil, 0)
		all.SendNotices()
	}
	received := 0
	for len(c.cached) > 0 {
		r, err := c.Read()
		if err != nil {
			t.Fatal(err)
		}
		if received++; r.Elems[1].Nil {
			clear(c.cached)
		}
	}
	if received >= messages {
		t.Errorf("%d messages waited for the client", received)
	}
}

// TestMissedMessages: a client is told to flush its cache only if it has missed an invalidation
// that was meant for it.
func TestMissedMessages(t *testing.T) {
	for _, c := range []struct {
		proto         resp.Protocol
		ofOther, want bool
	}{{resp.RESP2, false, false}, {resp.RESP2, true, true}, {resp.RESP3, false, true}} {
		s := &Session{proto: c.proto}
		s.waits.Begin(waits.UnreadOutput)
		if s.sendInvalidation(nil, c.ofOther); s.output.missedInvalidation != c.want {
			t.Errorf("RESP%d, redirected %t: missed %t", c.proto, c.ofOther, s.output.missedInvalidation)
		}
	}
}

// TestCachesAreBounded: a key beyond tracking-table-max-keys is dropped, and its client is
// notified.
func TestCachesAreBounded(t *testing.T) {
	const limit = 100
	n := startNode(t, "--tracking-table-max-keys", strconv.Itoa(limit))
	c, w := n.caching(t), n.dial(t)
	for i := range 3 * limit {
		key := fmt.Sprint(i)
		c.Send("GET", key)
		c.cached[key] = c.reply().String()
	}
	until := func(keys int) {
		t.Helper()
		process.Await(t, fmt.Sprint("the client to keep ", keys), func() bool {
			c.Send("PING")
			c.reply()
			return len(c.cached) == keys
		})
		if got := w.Field("stats", "tracking_total_keys"); got != int64(keys) {
			t.Errorf("tracking_total_keys is %d, want %d", got, keys)
		}
	}
	until(limit)
	w.Want("CONFIG SET tracking-table-max-keys 7", "OK")
	until(7)
	c.Send("CLIENT", "TRACKING", "OFF")
	c.reply()
	if got := w.Field("stats", "tracking_total_keys"); got != 0 {
		t.Errorf("%d keys are left without a client", got)
	}
}

func TestManyPrefixes(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	options := []string{"BCAST"}
	for i := range prefixesMax - 1 {
		options = append(options, "PREFIX", fmt.Sprintf("p%06d", i))
	}
	c := n.caching(t, options...)
	c.lines("CLIENT TRACKING ON BCAST PREFIX p0000071", "CLIENT TRACKING ON BCAST PREFIX q", "CLIENT TRACKING ON BCAST PREFIX r")
	c.gets("existing prefix 'p000007'", "OK", "prefixes at most")
	n.dial(t).Want("SET p000123x v", "OK")
	c.gets("p000123x")
	c.lines("CLIENT TRACKING OFF")
	c.gets("OK")
}

// invalidated returns the keys that are invalidated until a later write of the client is answered.
func (c *cachingClient) invalidated() (keys string) {
	c.T.Helper()
	for range 2 { // a message may wait for the reply to a pending write
		c.Send("SET", "unrelated", "v")
		for r, err := c.Read(); r.Kind != '+'; r, err = c.Read() {
			if err != nil {
				c.T.Fatal(err)
			}
			keys += r.Elems[1].String()
		}
	}
	return keys
}

// TestNoLoopIsNotifiedOfExpiry: a key that the client's own command finds expired was not changed
// by that client.
func TestNoLoopIsNotifiedOfExpiry(t *testing.T) {
	n := startNode(t)
	c, w := n.caching(t, "NOLOOP"), n.dial(t)
	w.Want("DEBUG SET-ACTIVE-EXPIRE 0", "OK")
	c.lines("SET a 1 PX 20", "GET a")
	c.reply()
	c.cached["a"] = c.reply().String()
	due := n.clock.Estimate() + 25
	process.Await(t, "it is due", func() bool { return n.clock.Estimate() > due })
	c.lines("INCR a")
	c.reply()
	if keys := c.invalidated(); len(c.cached) > 0 && keys != `["a"]` {
		t.Errorf("the client heard of %q, and keeps the expired key", keys)
	}
}

func TestCachingCoversATransaction(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c := n.caching(t, "OPTIN")
	c.lines("CLIENT CACHING YES", "MULTI", "GET a", "GET b", "EXEC", "GET c")
	c.gets("OK", "OK", "QUEUED", "QUEUED", "nil", "nil")
	n.dial(t).Want("MSET a 1 b 1 c 1", "OK")
	if got := c.invalidated(); got != `["a"]["b"]` {
		t.Errorf("the client heard of %s, want a and b", got)
	}
}

// TestReadsAfterOwnWrites: a client is notified of its own write only if it read the key before,
// and of another client's later write if it read the key last.
func TestReadsAfterOwnWrites(t *testing.T) {
	t.Parallel()
	t.Run("in apply", func(t *testing.T) { testReadsAfterOwnWrites(t, startNode(t)) })
	t.Run("in the background", func(t *testing.T) {
		n := startWithLowThreshold(t)
		testReadsAfterOwnWrites(t, n)
		if n.largeWriteRunner.JobsRunInBackground.Load() == 0 {
			t.Error("no request ran in the background")
		}
	})
}

func testReadsAfterOwnWrites(t *testing.T, n *testNode) {
	w := n.dial(t)
	w.Want("ACL SETUSER u on nopass ~* +@all -del", "OK")
	const k = `["k"]`
	for _, x := range []struct{ steps, own, later string }{
		{"INCR GET", "", k}, {"GET INCR", k, ""}, {"GET INCR GET", k, k}, {"INCR", "", ""},
	} {
		script, multi := "", []string{"MULTI"}
		for step := range strings.FieldsSeq(x.steps) {
			script, multi = script+"redis.call('"+step+"', KEYS[1]) ", append(multi, step+" k")
		}
		eval := `EVAL "` + script + `for i=1,9 do redis.call('RPUSH', 'l', i) end" 1 k`
		for _, lines := range [][]string{{eval}, {"AUTH u any", eval}, append(multi, "RPUSH l 1 2 3 4 5", "EXEC")} {
			c := n.caching(t)
			c.lines(lines...)
			for range lines {
				c.reply()
			}
			own := c.invalidated()
			w.Run("INCR k")
			if later := c.invalidated(); own != x.own || later != x.later {
				t.Errorf("%q: heard of %q and later of %q, want %q and %q", lines, own, later, x.own, x.later)
			}
		}
	}
}

// TestInvalidationLeavesWithOwnWrite: when a client has the reply to its write, it has the
// invalidation too, without another read from its socket.
func TestInvalidationLeavesWithOwnWrite(t *testing.T) {
	t.Parallel()
	const invalidation = "invalidate\r\n*1\r\n$1\r\nk\r\n"
	for _, options := range [][]string{{"--io-threads", "1"}, {"--io-threads", "3", "--large-request-changes", "3"}} {
		n := startNode(t, options...)
		for _, mode := range []string{"", "BCAST PREFIX k"} {
			conn, err := net.Dial("tcp", n.addr)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			conn.SetDeadline(time.Now().Add(talk.Timeout))
			buffer := make([]byte, 64<<10)
			exchange := func(request, reply string) (got string) {
				_, err := conn.Write([]byte(request + "\r\n"))
				for size := 0; err == nil && !strings.Contains(got, reply); got += string(buffer[:size]) {
					size, err = conn.Read(buffer)
				}
				if err != nil {
					t.Fatalf("%q: %v after %q", request, err, got)
				}
				return got
			}
			exchange("HELLO 3\r\nCLIENT TRACKING ON "+mode+"\r\nPING", "PONG")
			for range 10 {
				for _, write := range [][2]string{
					{"SET k 1", "+OK"},
					{"DEL k", ":1"},
					{"MULTI\r\nSADD k 1 2 3 4 5\r\nEXEC", ":5"},
					{`EVAL "redis.call('SREM','k',1,2,3,4,5) return 'done'" 1 k`, "done"},
					{"RPUSH k 1 2 3 4 5 6", ":6"},
					{"BLPOP k 0", "$1\r\n1"},
				} {
					exchange("EXISTS k\r\nPING", "PONG")
					if got := exchange(write[0], write[1]); !strings.Contains(got, invalidation) {
						t.Fatalf("%v %s: the reply to %q came without the invalidation: %q", options, mode, write[0], got)
					}
				}
			}
		}
	}
}
