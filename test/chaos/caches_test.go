package chaos

import (
	"fmt"
	"sort"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/wire"
)

const (
	staleMax   = 5 * time.Second // see "Caches of clients" in docs/guarantees.md
	pingMax    = time.Second     // a client empties its cache when it has had no reply for so long
	cachePause = 40 * time.Millisecond

	// Writes are rare, so that a reader mostly has all keys when its node is cut off. Otherwise it
	// would wait for a GET, and drop its cache.
	pingsOfWrite = 8

	kindCached = "GET cached" // answered from the client's cache
	// incrScript makes enough changes to run in the background with -large 3.
	incrScript = "for i=1,4 do redis.call('RPUSH',KEYS[2],i) end redis.call('DEL',KEYS[2]) return redis.call('INCR',KEYS[1])"
)

// In the workload caches, clients use CLIENT TRACKING. One client of each node increments a counter
// of its own, and reads it right afterwards. Another reads all counters. A client must see its own
// writes at once, and those of others after staleMax.
func caches() workload {
	return workload{name: "caches", clientsPerNode: 2, run: useCache, check: checkCaches}
}

// cachingClient does what the docs ask of a client with a cache.
type cachingClient struct {
	*client
	values   map[string]wire.Reply
	tracking int           // the connection on which tracking is on
	lastPing time.Duration // when the last PING that was answered was sent
}

func useCache(tr *harness, h *history, c *client) {
	if forwards(c.node) { // CLIENT TRACKING needs a cluster client
		return
	}
	cc := &cachingClient{client: c, values: map[string]wire.Reply{}}
	c.onPush = cc.invalidate
	writes, own := c.id/voters%2 == 0, tr.key("cached", c.id%voters)
	for ; tr.running(); tr.wait(cachePause) {
		switch {
		case !cc.ping(tr):
		case writes && c.rng.IntN(pingsOfWrite) == 0:
			cc.write(tr, h, own)
		case !writes:
			for i := range voters {
				cc.read(tr, h, tr.key("cached", i), cc.lastPing)
			}
		}
	}
}

func (c *cachingClient) invalidate(push wire.Reply) {
	if push.Elems[1].Nil {
		clear(c.values)
	}
	for _, key := range push.Elems[1].Elems {
		delete(c.values, key.Text)
	}
}

func (c *cachingClient) connected() bool { return c.conn != nil && c.conns == c.tracking }

// ping takes the invalidations that the node has sent so far, and reports whether the cache may be
// used.
func (c *cachingClient) ping(tr *harness) bool {
	begin := tr.now()
	if !c.connected() {
		clear(c.values)
		c.close()
		if _, result := c.do([]string{"HELLO", "3"}, []string{"CLIENT", "TRACKING", "ON"}); result != done {
			return false
		}
		c.tracking = c.conns
	}
	if _, result := c.do([]string{"PING"}); result != done || tr.now()-c.lastPing > pingMax {
		clear(c.values)
	}
	c.lastPing = begin
	return c.connected()
}

// read answers from the cache if it can. asOf is the time up to which the client has taken
// invalidations.
func (c *cachingClient) read(tr *harness, h *history, key string, asOf time.Duration) {
	if !c.connected() {
		return
	}
	if value, ok := c.values[key]; ok {
		h.add(op{kind: kindCached, client: c.id, conn: c.conns, args: []string{"GET", key}, reply: value, result: done, begin: asOf,
			end: tr.now()})
	} else if o := tr.ask(h, c.client, kindGet, []string{"GET", key}); o.ok() {
		c.values[key] = o.reply
	}
}

func (c *cachingClient) write(tr *harness, h *history, key string) {
	command := []string{"INCR", key}
	if c.rng.IntN(2) == 0 {
		command = []string{"EVAL", incrScript, "2", key, key + ":padding"}
	}
	if !tr.ask(h, c.client, command[0], command).ok() {
		return
	}
	for c.conn != nil && c.conn.Buffered() > 0 { // what has come with the reply, and nothing later
		if push, err := c.conn.Read(); err != nil {
			c.close()
		} else {
			c.invalidate(push)
		}
	}
	c.read(tr, h, key, tr.now())
}

func checkCaches(ops []op) (wrong []string) {
	writes := map[string][]op{} // in the order of their values, since a key has one writer
	for _, o := range ops {
		switch {
		case !o.ok():
		case o.kind == "INCR":
			writes[o.args[1]] = append(writes[o.args[1]], o)
		case o.kind == "EVAL":
			writes[o.args[3]] = append(writes[o.args[3]], o)
		}
	}
	for _, o := range ops {
		if o.kind != kindCached {
			continue
		}
		value, _ := strconv.ParseInt(o.reply.Text, 10, 64)
		list := writes[o.args[1]]
		i := sort.Search(len(list), func(i int) bool { return list[i].reply.Int > value })
		switch {
		case i == len(list):
		case list[i].client == o.client && list[i].end <= o.begin:
			wrong = append(wrong, fmt.Sprintf("a client did not read its own write:\n%s\n%s", list[i], o))
		case list[i].end+staleMax < o.begin:
			wrong = append(wrong, fmt.Sprintf("a cache was out of date for %s:\n%s\n%s", o.begin-list[i].end, list[i], o))
		}
	}
	return wrong[:min(len(wrong), 10)]
}

func TestCacheChecker(t *testing.T) {
	for _, test := range []struct{ name, history, want string }{
		{"a value that is briefly out of date", `
			0 5 1 INCR k = (1)
			4000 4000 2 CACHED GET k = nil
			6000 6000 2 CACHED GET k = 1`, ""},
		{"one that is so for too long", `
			0 5 1 INCR k = (1)
			6 9 1 EVAL script 2 k padding = (2)
			5010 5010 2 CACHED GET k = 1`, "out of date for 5.001s"},
		{"the client's own write", `
			0 5 1 INCR k = (1)
			5 5 1 CACHED GET k = nil`, "its own write"},
	} {
		if got := strings.Join(checkCaches(parseHistory(t, test.history)), "\n"); !strings.Contains(got, test.want) || test.want == "" &&
			got != "" {
			t.Errorf("%s: said %q, want %q", test.name, got, test.want)
		}
	}
}
