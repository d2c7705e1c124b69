package clients

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/command"
	"github.com/redoubt-db/redoubt/commit"
	"github.com/redoubt-db/redoubt/replica"
	"github.com/redoubt-db/redoubt/script"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// fillScript writes only if its key is missing, and tries to hide a failure of the write.
const fillScript = "local v = redis.call('GET', KEYS[1]) if not v then pcall(redis.pcall, 'SET', KEYS[1], 'filled') end return v or 'miss'"

func (c *steppedClient) load(text string) (evalSHA string) {
	c.t.Helper()
	hash := script.Hash([]byte(text))
	c.want(fmt.Sprintf("SCRIPT LOAD %q", text), hash)
	return "EVALSHA " + hash
}

// proposes is want, and reports whether the pipeline has proposed anything.
func (c *steppedClient) proposes(pipeline string, parts ...string) bool {
	c.t.Helper()
	c.loop.stagedWrites.startedAtNanos = 0
	c.want(pipeline, parts...)
	return c.loop.stagedWrites.startedAtNanos != 0
}

func TestRequestsThatOnlyReadAreNotProposed(t *testing.T) {
	t.Parallel()
	c := startNode(t).stepped(t)
	c.want(`SET k v; SELECT 1; SET k one; SELECT 0; EVAL "for i = 1, 5000 do redis.call('RPUSH', 'long', i) end" 0`)
	c.want(`FUNCTION LOAD "#!lua name=l\nredis.register_function('f', function(keys) return redis.call('GET', keys[1]) end)"`)
	for _, row := range []struct {
		pipeline, want string
		isProposed     bool
	}{
		{"MULTI; GET k; LLEN k; PING; EXEC", "*3\r\n$1\r\nv\r\n-WRONGTYPE", false},
		{"MULTI; ECHO e; TIME; UNWATCH; GET k; EXEC", "+OK\r\n$1\r\nv", false},
		{"MULTI; SELECT 1; GET k; SELECT 0; GET k; EXEC", "one\r\n+OK\r\n$1\r\nv", false},
		{"MULTI; LRANGE long 0 -1; GET k; EXEC; ECHO z", "5000\r\n$1\r\nv\r\n$1\r\nz", false},
		{"WATCH k absent; MULTI; GET k; EXEC", "*1\r\n$1\r\nv", false},
		{"WATCHREV k 0; MULTI; SELECT 1; EXEC; GET k", "*-1\r\n$1\r\nv", false},
		{"MULTI; GET k; SET other v; EXEC", "v\r\n+OK", true},
		{"FCALL f 1 k", "$1\r\nv", false},
		{"MULTI; " + c.load(fillScript) + " 1 k; EXEC", "*1\r\n$1\r\nv", false},
		{c.load(fillScript) + " 1 new; GET new", "miss\r\n$6\r\nfilled", true},
		{c.load(fillScript) + " 1 new", "filled", false},
		{c.load("#!lua\nreturn redis.call('SCAN', 0, 'MATCH', '*ong')") + " 0", "long", false},
		{c.load("return redis.call('LLEN', 'k')") + " 0", "-WRONGTYPE", false},
		{c.load("return #redis.call('LRANGE', 'long', 0, -1)") + " 0", ":5000", false},
		{c.load("for i = 1, 3e6 do end return 7") + " 0", ":7", false},
		{c.load("return redis.pcall('PUBLISH', 'c', 'm')") + " 0", ":0", true},
		{c.load("return redis.call('TIME')[2] ~= redis.call('TIME')[2]") + " 0", ":1", true},
		{"EVAL return(5) 0", ":5", true},
		{"EVAL return(5) 0", ":5", false},
		{"CLIENT REPLY SKIP; EVAL return(5) 0; ECHO z", "z", false},
	} {
		if got := c.proposes(row.pipeline, row.want); got != row.isProposed {
			t.Errorf("%s: proposed is %v, want %v", row.pipeline, got, row.isProposed)
		}
	}
}

func TestReadOnlyTransactionChecksItsWatches(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c, other := n.stepped(t), n.dial(t)
	for writes, want := range map[string]string{"SET k v": "*-1", "SET k v; DEL k": "*-1", "SET x 1; SET x 2": "*1"} {
		c.want("DEL k; WATCH k")
		for line := range strings.SplitSeq(writes, "; ") {
			other.Run(line)
		}
		other.Want("COMPACT "+strings.TrimPrefix(other.Run("REVISION"), "(integer) "), "OK")
		if c.proposes("MULTI; GET k; EXEC", want) {
			t.Errorf("after %s, the transaction was proposed", writes)
		}
	}
}

func TestDiscardedAttemptLeavesNoTrace(t *testing.T) {
	t.Parallel()
	var log talk.Log
	n := startNodeLogging(t, &log)
	c, admin, monitor := n.stepped(t), n.dial(t), n.dial(t)
	fill := c.load("redis.log(redis.LOG_WARNING, 'one run') redis.pcall('NOSUCH') " + fillScript)
	admin.Want("CONFIG RESETSTAT", "OK")
	monitor.Send("MONITOR")
	monitor.Expect("+ OK")
	for _, reply := range []string{"miss", "filled"} { // discarded, and accepted
		c.want(fill+" 1 k", reply)
	}
	c.want("ECHO end")
	for _, want := range []string{"EVALSHA", "GET", "SET", "EVALSHA", "GET", "ECHO"} {
		if line := monitor.Next(); !strings.Contains(line, want) {
			t.Fatalf("MONITOR shows %s, want %s", line, want)
		}
	}
	admin.Contains("INFO everything", "cmdstat_evalsha:calls=2,", "cmdstat_get:calls=2,", "cmdstat_set:calls=1,",
		"keyspace_hits:1\r", "keyspace_misses:1\r", "errorstat_ERR:count=2\r")
	if runs := strings.Count(log.String(), "one run"); runs != 2 {
		t.Errorf("the log shows %d runs, want 2", runs)
	}

	c.want("HELLO 3; CLIENT TRACKING ON")
	c.receive(fill + " 1 new")
	if keys, _, _ := n.pubSub.clientCaches.Count(); keys != 0 {
		t.Errorf("%d keys are tracked before the script is applied", keys)
	}
	c.gets("miss")
	c.want(fill+" 1 k; SET k v", "filled", "invalidate")
	c.want("MULTI; GET k; EXEC; DEL k", "*1", "invalidate")
}

func TestScriptsThatWriteAreNotTriedAgain(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c := n.stepped(t)
	fill := c.load(fillScript)
	for i, step := range []struct {
		key         string
		isTriedNext bool
	}{{"a", false}, {"b", false}, {"a", true}, {"c", true}, {"d", false}} {
		c.want(fill + " 1 " + step.key)
		got, _ := n.machine.Scripting().Predict(&command.Spec{ScriptSource: command.ScriptText}, [][]byte{nil, []byte(fillScript)}, nil)
		if got != step.isTriedNext {
			t.Errorf("after call %d, an attempt is %v, want %v", i+1, got, step.isTriedNext)
		}
	}
}

func TestPipelineOfAttemptsYieldsTheLoop(t *testing.T) {
	t.Parallel()
	c := startNode(t).stepped(t)
	c.want("GET k")
	c.receive(strings.Repeat(c.load("for i = 1, 1e5 do end return 1")+" 0; ", 200) + "ECHO end")
	if replies := strings.Count(c.socket.String(), ":1"); replies > 100 {
		t.Errorf("%d scripts ran without a pause", replies)
	}
	c.gets(strings.Repeat(":1\r\n", 200), "end")
}

func TestForgottenScriptsFreeTheirMemory(t *testing.T) {
	c := startNode(t).dial(t)
	heapAfter := func(from, to int) int {
		for i := from; i < to; i++ {
			c.Send("EVAL", fmt.Sprint(strings.Repeat("tostring(ARGV[1]) ", 30), "return ", i), "0")
		}
		for i := from; i < to; i++ {
			c.Expect(fmt.Sprint(": ", i))
		}
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC() // empties the pools
		runtime.ReadMemStats(&stats)
		return int(stats.HeapAlloc)
	}
	if few, many := heapAfter(0, 700), heapAfter(700, 3000); many > few+8<<20 {
		t.Errorf("the heap has %d bytes after 700 scripts, and %d after 3,000", few, many)
	}
}

// A script without keys still depends on the group: another member may have removed it, or its
// user.
func TestAttemptsFailWithoutQuorum(t *testing.T) {
	t.Parallel()
	n, other := startTwoVoters(t)
	c := n.stepped(t)
	keyless := c.load("if ARGV[1] then redis.call('SET', 'k', 'v') end return 7") + " 0"
	get := c.load("return redis.call('GET', KEYS[1])") + " 1 k"
	c.want(keyless, ":7")
	if err := other.Close(); err != nil {
		t.Fatal(err)
	}
	for _, pipeline := range []string{keyless, get, "MULTI; PING; EXEC", "MULTI; GET k; EXEC"} {
		c.receive(pipeline + "; ECHO end")
		requests := &c.loop.readIndexRequests
		c.runUntil("a ReadIndex or a reply", func() bool {
			return len(requests.requests) > 0 || strings.Contains(c.socket.String(), "end")
		})
		requests.run(len(requests.requests), replica.ErrNoQuorum, c.loop.runReadBatch) // as its timeout would
		c.gets(string(commit.NoQuorum.Text()), "end")
	}
}

func TestDeniedReadsOfTransactionDoNotRun(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	admin := n.dial(t)
	admin.Match("SET k zero", "OK", "SELECT 1", "OK", "SET k one", "OK")
	for _, row := range []struct{ queued, rules, want, hits string }{
		{"GET k", "-get", "-NOPERM", "0"},
		{"SELECT 1; GET k", "-select", "-NOPERM zero", "1"},
		{"SELECT 1; GET k", "db=0 (db=1 +select)", "-NOPERM", "0"},
	} {
		c := n.stepped(t)
		admin.Want("ACL SETUSER app reset on nopass ~* +@all", "OK")
		c.want("AUTH app x; MULTI; "+row.queued, "+QUEUED")
		admin.Match("ACL SETUSER app "+row.rules, "OK", "CONFIG RESETSTAT", "OK")
		c.want("EXEC", strings.Fields(row.want)...)
		admin.Contains("INFO stats", "keyspace_hits:"+row.hits+"\r")
	}
}
