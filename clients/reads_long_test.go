package clients

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/clients/internal/catalog"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
	"github.com/redoubt-db/redoubt/test/lib/wire"
)

// longKeys returns commands that fill keys which are too long for a loop.
func longKeys() []string {
	var names, pairs strings.Builder
	for i := range 4200 {
		fmt.Fprint(&names, " m", i)
		fmt.Fprint(&pairs, " ", i, " m", i)
	}
	return []string{
		"RPUSH list" + names.String(), "SADD set" + names.String(), "HSET hash" + pairs.String(), "ZADD zset" + pairs.String(),
		"RPUSH wide" + strings.Repeat(" "+strings.Repeat("w", 100_000), 30), "SET bits a", "SETRANGE bits 4300000 z", "SET small x",
	}
}

func pipelined(t *testing.T, c *wire.Conn, lines ...[]string) (replies []wire.Reply) {
	t.Helper()
	all := slices.Concat(lines...)
	for _, line := range all {
		c.Append(strings.Fields(line)...)
	}
	if err := c.Flush(); err != nil {
		t.Fatal(err)
	}
	for _, line := range all {
		r, err := c.Read()
		if err != nil || r.Err() != nil {
			t.Fatalf("%.40s: %v, %v", line, r, err)
		}
		replies = append(replies, r)
	}
	return replies
}

func dialPlain(t *testing.T, node *testNode) *wire.Conn {
	c := wire.MustDial(t, node.addr)
	c.Deadline(time.Now().Add(talk.ConnTimeout))
	t.Cleanup(func() { c.Close() })
	return c
}

func sameReply(a, b wire.Reply) bool {
	return a.Kind == b.Kind && a.Nil == b.Nil && a.Int == b.Int && a.Text == b.Text && slices.EqualFunc(a.Elems, b.Elems, sameReply)
}

// A long read sees the writes before it and none after it, in a pipeline and in a transaction,
// although it runs after all of them.
func TestLongReadsKeepTheirPosition(t *testing.T) {
	reads := []string{
		"LRANGE list 0 -1", "LRANGE wide 0 -1", "LPOS list m9", "SUNION set none", "GET small", "SSCAN set 0 COUNT 9999", "HGETALL hash",
		"DUMP hash",
		"ZUNION 2 zset set WITHSCORES", "GET bits", "MGET small bits none list", "GETRANGE bits 1 -1", "BITCOUNT bits", "BITPOS bits 1 1",
		"DIGEST bits",
	}
	changes := []string{"LPOP list", "LSET wide 9 x", "SADD none x", "SREM set m1", "ZADD zset -1 m5", "SETBIT bits 900000 1",
		"SET small y", "FLUSHDB"}
	c, fill := dialPlain(t, startNode(t)), longKeys()
	pipelined(t, c, []string{"HELLO 3"}, fill)
	want := pipelined(t, c, reads)
	if got := fmt.Sprint(len(want[0].Elems), want[9].Text[4300000:], want[12].Int, want[13].Int); got != "4200z8 34400001" {
		t.Errorf("the length of LRANGE, the end of GET, BITCOUNT and BITPOS are %s", got)
	}
	script := []string{"EVAL_RO return{redis.call('LRANGE','list',0,-1),redis.call('BITCOUNT','bits')} 0"}
	if got := pipelined(t, c, script)[0].Elems; !sameReply(got[0], want[0]) || !sameReply(got[1], want[12]) {
		t.Error("a script gets other replies")
	}
	if got := pipelined(t, c, []string{"SET small x", "GETEX bits EX 999", "GETEX small EX 999"}); !sameReply(got[1], want[9]) ||
		got[2].Text != "x" {
		t.Error("writes have other replies")
	}
	riding := pipelined(t, c, []string{"SET small x"}, reads, changes)[1:]
	exec := pipelined(t, c, []string{"MULTI"}, fill, reads, changes, []string{"EXEC"})
	for i, line := range reads {
		if !sameReply(riding[i], want[i]) {
			t.Errorf("%s has another reply between writes", line)
		}
		if !sameReply(exec[len(exec)-1].Elems[len(fill)+i], want[i]) {
			t.Errorf("%s has another reply in a transaction", line)
		}
	}
}

// Apply does not run long reads, and their keys are released if the client leaves without the
// replies.
func TestLongReadsOfClientThatLeaves(t *testing.T) {
	node := startNode(t)
	pipelined(t, dialPlain(t, node), []string{"SET bits a", "SETRANGE bits 3000000 z"})
	for _, around := range [][2]string{{"MULTI", "EXEC"}, {"INCR n", "INCR n"}} {
		c := dialPlain(t, node)
		for _, line := range slices.Concat(around[:1], slices.Repeat([]string{"GET bits"}, 40), around[1:]) {
			c.Append(strings.Fields(line)...)
		}
		if err := c.Flush(); err != nil {
			t.Fatal(err)
		}
		process.Await(t, "reads wait with their keys", func() bool { return node.machine.Space().PinnedReads() > 0 })
		c.Close()
		process.Await(t, "the keys are released", func() bool { return node.machine.Space().PinnedReads() == 0 })
	}
}

// A read of very many keys sees one state, though writes go on between its steps.
func TestManyKeysAreReadAtOnce(t *testing.T) {
	node := startNode(t)
	reader, writer, keys := dialPlain(t, node), dialPlain(t, node), strings.Repeat(" n", 3*catalog.ShortReadArgsMax)
	pipelined(t, writer, []string{"SET n 0"})
	var done atomic.Bool
	var writes sync.WaitGroup
	defer writes.Wait()
	defer done.Store(true)
	writes.Go(func() {
		for err := error(nil); err == nil && !done.Load(); {
			_, err = writer.Do("INCR", "n")
		}
	})
	for range 5 {
		r := pipelined(t, reader, []string{"MGET" + keys, "EXISTS none" + keys})
		if n, states := len(r[0].Elems), len(slices.CompactFunc(r[0].Elems, sameReply)); n != 3*catalog.ShortReadArgsMax || states != 1 ||
			r[1].Int != int64(n) {
			t.Fatalf("MGET has %d values of %d states, and EXISTS counts %d", n, states, r[1].Int)
		}
	}
}

func TestScriptOnThePoolWaitsForTheLimiter(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.write(t, "SET k v") // startup has set the limits
	n.scriptLimiter.SetLimit(2, 1)
	n.scriptLimiter.Acquire()
	n.scriptLimiter.Acquire()
	c := dialPlain(t, n)
	c.Append("EVAL_RO", "local n for i = 1, 1e5 do n = tostring(i) end return 7", "0")
	if err := c.Flush(); err != nil {
		t.Fatal(err)
	}
	var isReleased atomic.Bool
	time.AfterFunc(500*time.Millisecond, func() {
		isReleased.Store(true)
		n.scriptLimiter.Release()
	})
	if r, err := c.Read(); err != nil || r.Int != 7 || !isReleased.Load() {
		t.Errorf("got %v, %v; another script had ended: %v", r, err, isReleased.Load())
	}
}

func TestReadsAfterALongOneShareSocketWrites(t *testing.T) {
	const reads = 600
	node := startNode(t)
	c := dialPlain(t, node)
	pipelined(t, c, longKeys())
	lines := []string{"LPOS list m4199"}
	for i := range reads {
		lines = append(lines, fmt.Sprint("HGET hash ", i))
	}
	before := node.stats.SocketWrites.Load()
	for i, r := range pipelined(t, c, lines)[1:] {
		if r.Text != fmt.Sprint("m", i) {
			t.Fatalf("%s = %v", lines[i+1], r)
		}
	}
	if writes := node.stats.SocketWrites.Load() - before; writes > reads/10 {
		t.Errorf("%d replies took %d writes", reads, writes)
	}
}
