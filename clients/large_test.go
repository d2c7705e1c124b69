package clients

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/mvcc"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// startWithLowThreshold starts a node on which four changes are a large request.
func startWithLowThreshold(t *testing.T, options ...string) *testNode {
	return startNode(t, append([]string{"--large-request-changes", "3"}, options...)...)
}

func (n *testNode) ranInBackground(t *testing.T, want int64) {
	t.Helper()
	process.Await(t, fmt.Sprint(want, " requests have run beside the log"), func() bool {
		return n.largeWriteRunner.JobsRunInBackground.Load() == want
	})
}

func (c *testClient) sendAll(lines ...string) {
	for _, line := range lines[:len(lines)-1] {
		c.Append(strings.Fields(line)...)
	}
	c.Send(strings.Fields(lines[len(lines)-1])...)
}

func TestLargeKeepsPipelineOrder(t *testing.T) {
	n := startWithLowThreshold(t)
	c := n.dial(t)
	c.sendAll("RPUSH l a", "RPUSH l b c d e", "RPUSH l f", "COPY l m", "LPOP l", "LRANGE m 0 -1", "CLIENT REPLY SKIP", "COPY l o",
		"MULTI", "COPY o p DB 1", "PING", "SELECT 1", "RPOP p", "EXEC", "LRANGE p 0 -1")
	for range 4 {
		c.Next()
	}
	c.Expect("$ a", "* a b c d e f", "+ OK", "+ QUEUED", "+ QUEUED", "+ QUEUED", "+ QUEUED", "* 1 PONG OK f", "* b c d e")
	for range 2 {
		c.sendAll("SET n 0", "EVAL repeat(redis.call)('INCR','n')until(redis.call('GET','n')=='9')return'done' 0", "GETDEL n")
		c.Expect("+ OK", "$ done", "$ 9")
	}
	n.ranInBackground(t, 6)
}

func TestLargeIsSeenByOtherClients(t *testing.T) {
	n := startWithLowThreshold(t, "--notify-keyspace-events", "KA")
	c, watcher, blocked, cache, events := n.dial(t), n.dial(t), n.dial(t), n.dial(t), n.dial(t)
	c.Run("RPUSH l a b c d")
	cache.sendAll("HELLO 3", "CLIENT TRACKING ON BCAST")
	cache.Next()
	cache.Expect("+ OK")
	events.sendAll("PSUBSCRIBE *")
	events.Next()
	watcher.Run("WATCH m")
	blocked.sendAll("BLPOP m 0")
	process.Await(t, "the client waits", func() bool { return n.Count().BlockedClients == 1 })

	c.Want("COPY l m", "(integer) 1")
	blocked.Expect("* m a")
	cache.ExpectPlain("invalidate m")
	events.Expect("* pmessage * __keyspace@0__:m copy_to", "* pmessage * __keyspace@0__:m lpop")
	watcher.Run("MULTI")
	watcher.Want("EXEC", "(nil)")
	n.ranInBackground(t, 2)
}

func TestLargeInChangeFeed(t *testing.T) {
	n := startWithLowThreshold(t)
	c, follower := n.dial(t), n.dial(t)
	ask := func(line string) string {
		follower.sendAll(line)
		r, err := follower.Read()
		if err != nil {
			t.Fatal(err)
		}
		return talk.Plain(r)
	}
	c.Run("HSET h a 1 b 2 c 3 d 4")
	c.Run("HDEL h a")
	n.ranInBackground(t, 1)
	all := ask("XRANGE __changes__ - +")
	ids := regexp.MustCompile(`\d+-\d+`).FindAllString(all, -1)
	if got := strings.Join(ids, " "); got != "2-1 2-2 2-3 2-4 2-5 3-0" || strings.Contains(all, "from") {
		t.Fatalf("the log has %s", all)
	}
	for _, want := range []string{"create", "field a value 1", "field b value 2", "field c value 3", "field d value 4"} {
		if !strings.Contains(all, want) {
			t.Errorf("no %q in %s", want, all)
		}
	}
	if got := ask("XRANGE __changes__ 2-4 +"); got != all[strings.Index(all, "2-4"):] {
		t.Errorf("from 2-4 on the log has %s", got)
	}
	if last, err := n.changeFeed.Last(2); err != nil || last.Sub != 5 {
		t.Errorf("the last change of revision 2 is %v, %v", last, err)
	}
}

func TestLargeScriptKeepsRightsAndCaches(t *testing.T) {
	n := startWithLowThreshold(t)
	c, user := n.dial(t), n.dial(t)
	c.Run("ACL SETUSER u on nopass +@all ~a*")
	user.sendAll("HELLO 3 AUTH u x", "CLIENT TRACKING ON")
	user.Next()
	user.Expect("+ OK")
	user.Send("EVAL", "for i=1,9 do redis.call('INCR','an') end redis.call('GET',KEYS[1]) return redis.pcall('SET','b',1).err and 'no'",
		"1", "a")
	user.Expect("$ no")
	n.ranInBackground(t, 1)
	c.Want("GET an", `"9"`)
	c.Contains("ACL LOG", `"b"`)
	c.Run("SET a 1")
	user.ExpectPlain("invalidate a")
}

func TestScriptThatHasWrittenIsKilled(t *testing.T) {
	n := startWithLowThreshold(t, "--script-steps-max", "100000000000")
	c, script, writer := n.dial(t), n.dial(t), n.dial(t)
	const endless = "redis.call('SET',KEYS[1],'lost') while true do end"
	kill := func() { process.Await(t, "the script is killed", func() bool { return c.Run("SCRIPT KILL") == "OK" }) }
	script.Send("EVAL", endless, "1", "k")
	process.Await(t, "its key is held", n.keyLocks.Any)
	writer.sendAll("SET k kept GET")
	c.Want("SET other 1", "OK")
	c.Want("GET k", "(nil)")
	kill()
	script.Expect("- ERR Script killed by user with SCRIPT KILL...")
	writer.Next()

	script.sendAll("MULTI", "DEL other")
	script.Send("EVAL", endless, "1", "k")
	script.sendAll("EXEC")
	kill()
	script.Expect("+ OK", "+ QUEUED", "+ QUEUED", "- EXECABORT Transaction discarded because of: Script killed by user with SCRIPT KILL...")
	writer.sendAll("MGET k other")
	writer.Expect("* kept 1")

	script.Send("EVAL", endless, "1", "k")
	process.Await(t, "its key is held", n.keyLocks.Any)
	if err := n.Close(); err != nil {
		t.Errorf("the node ends beside the script: %v", err)
	}
}

func TestLargeFallsBackToApply(t *testing.T) {
	n := startWithLowThreshold(t)
	c := n.dial(t)
	c.Run("LEASE GRANT 100000 ID 7")
	c.Want(`EVAL "for i=1,9 do redis.call('INCR','n') end return redis.call('SET','k','v','LEASE',7)" 0`, "OK")
	c.Want("GET n", `"9"`)
	if got := n.largeWriteRunner.JobsRunInApply.Load(); got != 1 {
		t.Errorf("%d requests ran in apply, want 1", got)
	}
}

func TestLocksOfLostJobAreReleased(t *testing.T) {
	t.Parallel()
	n := startWithLowThreshold(t)
	n.keyLocks.Set(1, []mvcc.ReadSetKey{{Key: []byte("k")}}, true)
	n.dial(t).Want("SET k 1", "OK")
	if n.keyLocks.Any() {
		t.Error("the write did not wait")
	}
}

// TestBusyReplies: other clients get BUSY during a long script only with busy-replies.
func TestBusyReplies(t *testing.T) {
	n := startWithLowThreshold(t, "--script-steps-max", "100000000000", "--busy-reply-threshold", "1", "--busy-replies", "yes")
	c, script := n.dial(t), n.dial(t)
	script.Send("EVAL", "while true do end", "0")
	process.Await(t, "others are refused", func() bool { return strings.Contains(c.Run("GET k"), "BUSY Redis is busy running a script") })
	c.Want("SCRIPT KILL", "OK")
	script.Expect("- ERR Script killed by user with SCRIPT KILL...")
	c.Want("CONFIG SET busy-replies no", "OK")
	script.Send("EVAL", "while true do end", "0")
	process.Await(t, "the script is killed", func() bool {
		c.Want("GET k", "(nil)")
		return c.Run("SCRIPT KILL") == "OK"
	})
}

func TestSlowLogCountsArgumentsOfLarge(t *testing.T) {
	n := startWithLowThreshold(t, "--slowlog-log-slower-than", "0")
	c := n.dial(t)
	c.Want("RPUSH l"+strings.Repeat(" x", 100), "(integer) 100")
	n.ranInBackground(t, 1)
	c.Contains("SLOWLOG GET 1", "... (71 more arguments)")
}

// A blocking command runs in the background if it takes much data: at once, or when its elements
// arrive.
func TestLargeBlockingCommands(t *testing.T) {
	n := startWithLowThreshold(t)
	c, w := n.dial(t), n.dial(t)
	hears := func(want string) {
		t.Helper()
		if r, err := w.Read(); err != nil || talk.Plain(r) != want {
			t.Fatalf("%.100s, %v; want %.100s", talk.Plain(r), err, want)
		}
	}
	waits := func() { process.Await(t, "the client waits", func() bool { return n.Count().BlockedClients == 1 }) }
	c.Run("ZADD z 1 a 2 b 3 c")
	c.Run("ZADD z 4 d 5 e 6 f")
	w.sendAll("BZMPOP 0 2 none z MIN COUNT 5", "ZCARD z")
	hears("z a 1 b 2 c 3 d 4 e 5")
	hears("1")
	n.ranInBackground(t, 1)

	item := strings.Repeat("x", 300_000) // so that the reply has pieces
	c.Run("RPUSH from a b c")
	for range 5 {
		w.Send("RPUSH", "from", item)
		w.Next()
	}
	w.sendAll("BLMPOP 0 1 l RIGHT COUNT 6", "PING")
	waits()
	c.Run("RENAME from l")
	hears("l " + strings.Repeat(item+" ", 5) + "c")
	hears("PONG")
	n.ranInBackground(t, 7) // with the five long pushes

	c.Run("XGROUP CREATE x g 0 MKSTREAM")
	w.sendAll("XREADGROUP GROUP g c BLOCK 0 STREAMS x >")
	waits()
	c.Run(`EVAL "for i=1,30 do redis.call('XADD','x',i,'f','v') end" 0`)
	if r, err := w.Read(); err != nil || strings.Count(talk.Plain(r), "f v") != 30 {
		t.Fatalf("%s, %v", talk.Plain(r), err)
	}
	n.ranInBackground(t, 9)

	// Searching the pending entries is a large request, although none is idle. The result then
	// registers the client.
	w.sendAll("SET pending write", "XREADGROUP GROUP g d CLAIM 999999 BLOCK 0 STREAMS x >")
	w.Next()
	waits()
	n.ranInBackground(t, 10)
	c.Run("XADD x 31 f v")
	hears("x 31-0 f v 0 0")
}

// A client whose retry has become a job is served before those that started waiting later.
func TestLargeRetryKeepsQueuePosition(t *testing.T) {
	n := startWithLowThreshold(t)
	c := n.dial(t)
	var waiting []*testClient
	for i, line := range []string{"BLPOP l 0", "BLMPOP 0 1 l LEFT COUNT 5", "BLPOP l 0"} {
		waiting = append(waiting, n.dial(t))
		waiting[i].sendAll(line)
		process.Await(t, "the client waits", func() bool { return int(n.Count().BlockedClients) == i+1 })
	}
	c.Run("RPUSH from a b c d e f g h")
	c.Run("RENAME from l")
	waiting[0].ExpectPlain("l a")
	waiting[1].ExpectPlain("l b c d e f")
	waiting[2].ExpectPlain("l g")
}

// The old value of a long string is sent after the write, at its position in a pipeline or a
// transaction.
func TestWritesReplyWithLongStrings(t *testing.T) {
	n := startNode(t)
	c, value := n.dial(t), strings.Repeat("0123456789", 300_000)
	for _, block := range [][]string{
		{"GETDEL k", "EXISTS k"}, {"GETEX k", "DEL none"}, {"GETEX k EX 0", "GETEX k PXAT 1", "GET k"}, {"GETSET k a", "GETSET k b"},
		{"SET k a GET", "SET k b"},
		{"MULTI", "GETEX k EX 9", "SETRANGE k 1 x", "GETDEL k", "EXEC"}, {"CLIENT REPLY SKIP", "GETDEL k", "PING"},
	} {
		replies := func(value string) (all string) {
			c.Send("SET", "k", value)
			c.Next()
			hits, _ := n.machine.Lookups.Load()
			c.sendAll(append(block, "ECHO end")...)
			for !strings.HasSuffix(all, "end\n") {
				all += c.Next() + "\n"
			}
			after, _ := n.machine.Lookups.Load()
			return fmt.Sprint(all, "hits ", after-hits)
		}
		short := strings.NewReplacer(value[2:], "23456789", "3000000", "10").Replace(replies(value))
		if want := replies(value[:10]); short != want {
			t.Errorf("%s = %.200q, want %q", block, short, want)
		}
		process.Await(t, "no value is kept", func() bool { return n.machine.Space().PinnedReads() == 0 })
	}
}

func TestLongSetRunsInBackground(t *testing.T) {
	n := startNode(t, "--large-request-changes", "3000")
	c, value := n.dial(t), strings.Repeat("0123456789", 80_000)
	c.Append("SETEX", "k", "100", value)
	c.Append("SET", "k", value[1:], "KEEPTTL", "GET")
	c.Append("SETNX", "k", value)
	c.sendAll("GET k", "PERSIST k")
	c.Expect("+ OK", "$ "+value, ": 0", "$ "+value[1:], ": 1")
	n.ranInBackground(t, 3)
}

// A command that owns the input buffer is not overwritten by what the client sends after it.
func TestLongCommandsKeepTheirArguments(t *testing.T) {
	c := startNode(t).dial(t)
	members := make([]string, 40_000)
	for i := range members {
		members[i] = fmt.Sprint("member", i)
	}
	c.Append(append([]string{"SADD", "s"}, members[:30_000]...)...)
	for range 3 {
		c.Append(append([]string{"SMISMEMBER", "s"}, members...)...)
		c.Append("ECHO", strings.Repeat("x", 1000))
	}
	c.sendAll("PING")
	c.Next()
	for range 3 {
		if got := c.Next(); got != "*"+strings.Repeat(" 1", 30_000)+strings.Repeat(" 0", 10_000) {
			t.Fatalf("%d are members", strings.Count(got, "1"))
		}
		c.Next()
	}
}

// A reply in pieces is sent even if no later reply follows it.
func TestLongReplyNeedsNoOther(t *testing.T) {
	n := startWithLowThreshold(t)
	c, item := n.dial(t), strings.Repeat("x", 700)
	items := slices.Repeat([]string{item}, 3500)
	for line, want := range map[string]string{
		"BLMPOP 0 1 l LEFT COUNT 3500": "l " + strings.Join(items, " "), "LPOP l 3500": strings.Join(items, " "),
		"GETDEL k": strings.Join(items, ""),
	} {
		c.Send(append([]string{"RPUSH", "l"}, items...)...)
		c.Next()
		c.Send("SET", "k", strings.Join(items, ""))
		c.Next()
		c.Deadline(time.Now().Add(20 * time.Second))
		c.sendAll(line)
		if r, err := c.Read(); err != nil || talk.Plain(r) != want {
			t.Fatalf("%s = %.40s, %v", line, talk.Plain(r), err)
		}
	}
}

func TestLongReplyOfBlockingCommandIsSkipped(t *testing.T) {
	t.Parallel()
	n := startWithLowThreshold(t)
	n.write(t, "RPUSH l"+strings.Repeat(" "+strings.Repeat("x", 64<<10), 40))
	c := n.dial(t)
	c.sendAll("CLIENT REPLY SKIP", "BLMPOP 0 1 l LEFT COUNT 30", "PING")
	c.Expect("+ PONG")
	n.ranInBackground(t, 1)
}

func TestUnauthenticatedWriteWaitsForNoLock(t *testing.T) {
	t.Parallel()
	n := startNode(t, "--requirepass", "secret")
	n.keyLocks.Set(1, []mvcc.ReadSetKey{{Key: []byte("k")}}, true)
	c := n.stepped(t)
	if c.receive("SET k v"); c.mustWait() {
		t.Fatal("the client waits")
	}
	c.gets("-NOAUTH")
}

func TestOldMembersGetNoChains(t *testing.T) {
	t.Parallel()
	n := stoppedNode(t)
	for version, want := range map[keyspace.SemanticsVersion]bool{keyspace.SemanticsOfLongPops: false, keyspace.SemanticsOfRelease4: true} {
		n.setSemantics(version)
		c := n.stepped(t)
		c.receive("COPY a b; DEL a")
		if ops := c.loop.stagedWrites.ops; ops[0].IsBoundedAttempt != want || ops[1].InWriteChain != want {
			t.Errorf("version %d: attempt %v, chain %v", version, ops[0].IsBoundedAttempt, ops[1].InWriteChain)
		}
	}
}

func TestClientClosedByItsReplyIsUnblockedOnce(t *testing.T) {
	t.Parallel()
	n := startWithLowThreshold(t, "--client-output-buffer-limit", "normal 4mb 0 0")
	c := n.stepped(t)
	c.blockIn("BLMPOP 0 1 l LEFT COUNT 30")
	c.socket.unsentBytes = 4 << 20
	n.write(t, "RPUSH l"+strings.Repeat(" "+strings.Repeat("x", 64<<10), 40))
	c.gets()
	if blocked := n.blockedClients.blockedCount.Load(); !c.closed || blocked != 0 {
		t.Errorf("closed is %v, and %d clients are blocked", c.closed, blocked)
	}
}

// A transaction runs in the background if it has many commands, or if its attempt is rolled back.
func TestSlowLogNamesTheSlowCommandOfLargeTransaction(t *testing.T) {
	n := startWithLowThreshold(t, "--slowlog-log-slower-than", "0", "--slowlog-max-len", "1000")
	c := n.dial(t)
	for _, gets := range []int{2, 9, 200} {
		c.Match("SLOWLOG RESET", "OK", "MULTI", "OK")
		for range gets {
			c.Want("GET k", "QUEUED")
		}
		c.MustDo(t, "EVAL", "for i = 1, 5e6 do end return redis.call('SET', 'k', 1)", "0")
		c.MustDo(t, "EXEC")
		micros := map[string][]int64{}
		for _, e := range c.MustDo(t, "SLOWLOG", "GET", "-1").Elems {
			name := e.Elems[3].Elems[0].Text
			micros[name] = append(micros[name], e.Elems[2].Int)
		}
		if slices.Max(append(micros["EVAL"], 0)) <= 10*slices.Min(micros["GET"]) { // a busy machine may delay any one GET
			t.Errorf("with %d GETs, the microseconds are %v", gets, micros)
		}
	}
}
