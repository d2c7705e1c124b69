package cluster

import (
	"crypto/sha1"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/messages"
	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// These tests have the failures of shards that are one server, and what Redis has no answer to.
// test/differential compares the rest.

var oneServerArgs = []string{"--cross-shard", "split", "--client-scope", "group"}

func hashOf(script string) string { return fmt.Sprintf("%x", sha1.Sum([]byte(script))) }

// oneServerOfFour is shardOfThree with those directives.
func oneServerOfFour(t *testing.T) (entry *Node, second *rig) {
	entry, second = shardOfThree(t, oneServerArgs...)
	second.awaitSplit()
	return entry, second
}

// awaitSplit returns when all members have adopted the directive of the first shard.
func (r *rig) awaitSplit() {
	for _, n := range r.Nodes {
		r.untilContains(n, "split", "CONFIG", "GET", "cross-shard")
	}
}

func TestMessagesOutlastStopsAndBrokenLinks(t *testing.T) {
	t.Parallel()
	entry, r := oneServerOfFour(t)
	o := messages.Options{Nodes: []func() string{entry.Addr}, Tags: []string{"{a}", "{b}"}, Channel: "{c}news"}
	for _, n := range r.Nodes {
		o.Nodes = append(o.Nodes, n.Addr)
	}
	load := messages.Start(o)
	defer load.Stop()
	r.must(load.AwaitProgress())
	load.BeStrict()
	for range 2 {
		leader, err := r.Leader()
		r.must(err)
		r.must(leader.Stop(endMax))
		r.must(leader.Start())
		r.must(load.AwaitProgress())
	}
	r.moveTo(r.Nodes[0], "7365")
	for i := range 200 {
		c := r.dial(append([]*Node{entry}, r.Nodes...)[i%4])
		for line := range strings.Lines(c.MustDo(t, "RAFT", "LOCAL", "CLIENT", "LIST").Text) {
			if strings.Contains(line, " user=(shards) ") {
				c.MustDo(t, "RAFT", "LOCAL", "CLIENT", "KILL", "ID", strings.TrimPrefix(strings.Fields(line)[0], "id="))
			}
		}
		c.Close()
	}
	if required, err := load.Finish(); err != nil || required == 0 {
		t.Errorf("of %d deliveries: %v", required, err)
	}
}

func TestFrozenShardDelaysPublishersOnce(t *testing.T) {
	t.Parallel()
	r, one, two := twoShards(t, oneServerArgs...)
	c, here, there := r.dial(one), r.dial(one), r.dial(two)
	here.Match("SUBSCRIBE news", ".*")
	there.Match("SUBSCRIBE news", ".*")
	c.Match("PUBLISH news 0", "2", "MULTI", "OK", "GET b", "QUEUED", "PUBLISH news 1", "QUEUED", "EXEC", "<2 2>")
	two.Pause()
	c.Match("PUBLISH news 2", "1")
	began := time.Now()
	c.Match("PUBLISH news 3", "1", "PUBLISH news 4", "1", "PUBLISH news 5", "1")
	if took := time.Since(began); took > need.Latency(2500*time.Millisecond) {
		t.Errorf("later messages took %v", took)
	}
	c.Match("PUBSUB NUMSUB news", "<news 1>", "INFO keyspace", ".*db0:keys=.*")
	two.Resume()
	for i := range 6 {
		here.Match("", fmt.Sprintf("<message news %d>", i))
		there.Match("", fmt.Sprintf("<message news %d>", i))
	}
}

func TestFrozenShardDelaysScriptsOnce(t *testing.T) {
	t.Parallel()
	r, one, two := twoShards(t, oneServerArgs...)
	c := r.dial(one)
	two.Pause()
	defer two.Resume()
	c.Match("EVALSHA "+hashOf("unknown")+" 1 a", "NOSCRIPT.*")
	var took time.Duration
	for range 8 { // until the shard counts as down
		c.Match("BLPOP {a}pause 0.3", "nil")
		began := time.Now()
		c.Match("EVALSHA "+hashOf("unknown")+" 1 a", "NOSCRIPT.*")
		took += time.Since(began)
	}
	if took > need.Latency(1500*time.Millisecond) {
		t.Errorf("later searches for a script took %v", took)
	}
}

func TestFrozenMemberOfOtherShardIsLeftOut(t *testing.T) {
	t.Parallel()
	entry, r := oneServerOfFour(t)
	leader, err := r.Leader()
	r.must(err)
	follower := r.Nodes[slices.IndexFunc(r.Nodes, func(n *Node) bool { return n != leader })]
	follower.Pause()
	defer follower.Resume()
	c := r.dial(entry)
	process.Await(t, "CLIENT LIST does not wait", func() bool {
		began := time.Now()
		c.MustDo(t, "CLIENT", "LIST")
		return time.Since(began) < 500*time.Millisecond
	})
}

func TestWatchDoesNotWaitForFrozenLeader(t *testing.T) {
	t.Parallel()
	entry, r := shardOfThree(t, append(oneServerArgs, "--write-timeout", "600000")...)
	leader, err := r.Leader()
	r.must(err)
	r.untilContains(entry, "OK", "SET", "b", "1")
	c := r.dial(entry)
	c.Match("WATCH b", "OK")
	leader.Pause()
	defer leader.Resume()
	r.untilContains(entry, "1", "GET", "b")
	c.Match("GET b", "1", "MULTI", "OK", "INCR b", "QUEUED")
	switch reply := c.Run("EXEC"); reply { // the watch may be lost with its leader
	case "(nil)":
		c.Match("GET b", "1")
	case "[(integer) 2]":
		c.Match("GET b", "2")
	default:
		t.Errorf("EXEC: %s", reply)
	}
}

func TestShardChannelsEndWithTheDirectives(t *testing.T) {
	t.Parallel()
	r, one, _ := twoShards(t, oneServerArgs...)
	listener := r.dial(one)
	listener.Match("SSUBSCRIBE a b", "<ssubscribe a 1>", "", "<ssubscribe b 2>")
	r.dial(one).Match("SPUBLISH b 1", "1", "BLPOP {a}pause 1.1", "nil", "CONFIG SET cross-shard refuse", "OK")
	listener.Match("", "<smessage b 1>", "", "<sunsubscribe b 1>")
}

func TestScriptThatWalksIsRolledBack(t *testing.T) {
	t.Parallel()
	r, one, two := shardsWithQueue(t, append(oneServerArgs, "--large-request-changes", "3")...)
	r.dial(one).Match("ACL SETUSER ada on nopass ~* +@all -lcs", "OK",
		`FUNCTION LOAD "#!lua name=lib\nredis.register_function('size', function() return redis.call('DBSIZE') end)"`, "lib")
	for i, n := range []*Node{one, two, one, two} {
		c := r.dial(n)
		if i > 1 {
			c.Match("AUTH ada x", "OK")
		}
		for _, call := range []string{"'KEYS', '*'", "'keys', '*{a}'", "'KEYS', '{b*'", "'SCAN', 0", "'SCAN', 0, 'MATCH', '{a}*'",
			"'DBSIZE'", "'FLUSHDB'", "'FLUSHALL'", "'DELPREFIX', 'b'", "'DB' .. 'SIZE'"} {
			for _, writes := range []int{0, 1, 9} { // the last runs in the background
				line := fmt.Sprintf(`EVAL "for i = 1, %d do redis.call('SET', '{b}' .. i, 0) end redis.pcall(%s)" 1 b`, writes, call)
				c.Match(line, "ERR .*only one shard.*", "MULTI", "OK", line, "QUEUED", "EXEC", "<ERR .*only one shard.*>",
					"GET {b}1", "nil")
			}
		}
		c.Match(`EVAL_RO "return redis.call('DBSIZE')" 0`, "ERR .*only one shard.*", "FCALL size 0", "ERR .*only one shard.*",
			"SET {b}k 1", "OK", `EVAL "return redis.call('KEYS', '{b}k*')" 1 b`, "<{b}k>",
			`EVAL "return redis.call('KEYS', 'b')" 1 b`, "<b>",
			"SELECT 1", "OK", "FCALL size 0", "2", `EVAL "redis.call('FLUSHALL')" 0`, "ERR .*only one shard.*")
	}
	r, one, _ = twoShards(t, append(oneServerArgs, "--cluster-enabled", "yes")...)
	r.dial(one).Match(`EVAL "redis.call('SET', 'a', 1) return redis.call('DBSIZE')" 0`, "1")
}

// The counter of a group predicts what two shards refuse.
func TestCrossSlotCounterPredictsFailures(t *testing.T) {
	t.Parallel()
	args := append(oneServerArgs, "--cluster-slot-stats-enabled", "yes")
	r, one, two := shardsWithQueue(t, args...)
	single := r.dial(form(t, 1, append(args, "--shard-databases", "0,2")...).Nodes[0])
	for _, db := range []string{"SELECT 0", "SELECT 1"} {
		for _, request := range []string{"MGET a b", "MSETNX a 1 b 2", "SINTER {a}s {b}s", "SINTER {a}s {a}t", "KEYS *", "SWAPDB 4 5",
			"WATCH a b;UNWATCH", "MULTI;DEL a b;EXEC", "MULTI;DEL a b;PUBLISH c m;EXEC", "MULTI;DBSIZE;EXEC",
			"MULTI;GET a;CLIENT ID;EXEC", "MULTI;SINTER {a}s {b}s;EXEC", "MULTI;INCR a;INCR b;EXEC", "MULTI;INCR a;GET b;EXEC",
			"EVAL return 2 a b", "EVAL return 0", `EVAL "redis.call('GET', 'a')" 0`, `EVAL "redis.call('GET', 'a')" 1 a`,
			`EVAL "redis.call('DEL', 'a')" 1 b`, `EVAL "redis.call('DBSIZE')" 1 a`, `EVAL "redis.call('KEYS', '{a}*')" 1 a`,
		} {
			fails := false
			for _, c := range []*talk.Client{r.dial(one), r.dial(two)} {
				for line := range strings.SplitSeq(db+";"+request, ";") {
					fails = strings.Contains(c.Run(line), "(error)") || fails
				}
			}
			before := single.Field("cluster", "cluster_crossslot_requests")
			for line := range strings.SplitSeq(db+";"+request, ";") {
				single.Run(line)
			}
			if counted := single.Field("cluster", "cluster_crossslot_requests") - before; counted > 1 || (counted == 1) != fails {
				t.Errorf("%s;%s is counted %d times; it fails: %v", db, request, counted, fails)
			}
		}
	}
}

func TestScriptsOutlastAShard(t *testing.T) {
	t.Parallel()
	r, one, two := shardsWithQueue(t, oneServerArgs...)
	c, queue := r.dial(two), r.dial(one)
	c.Match(`SCRIPT LOAD "return 1"`, hashOf("return 1"))
	two.Kill()
	queue.Match("EVALSHA "+hashOf("return 1")+" 1 a", "1", "SELECT 1", "OK", "SCRIPT FLUSH", "OK",
		`SCRIPT LOAD "return 2"`, hashOf("return 2"), `SCRIPT LOAD "return 4"`, hashOf("return 4"),
		"SCRIPT EXISTS "+hashOf("return 2")+" "+hashOf("return 3"), "<1 0>")
	r.must(two.Start())
	r.untilContains(one, "2", "EVALSHA", hashOf("return 2"), "1", "b")
	r.untilContains(two, "<1>", "SCRIPT", "EXISTS", hashOf("return 4"))
}

// A script may release a lock after a write, or publish.
func TestScriptsAndTransactionsPassNothing(t *testing.T) {
	t.Parallel()
	r, one, two := twoShards(t, append(oneServerArgs, "--write-timeout", "600000")...)
	const incr, other, publish = "return redis.call('INCR', KEYS[1])", "return redis.call('INCRBY', KEYS[1], 1)",
		"redis.call('PUBLISH', 'c', 1) return redis.call('INCR', KEYS[1])"
	c := r.dial(one)
	for _, script := range []string{incr, other, publish} {
		c.MustDo(t, "SCRIPT", "LOAD", script)
	}
	r.dial(two).Match("RAFT LOCAL CLIENT PAUSE 600000 WRITE", "OK")
	eval := func(script, key string) []string { return []string{"EVALSHA", hashOf(script), "1", key} }
	for _, pipeline := range [][][]string{
		{{"SET", "b", "1"}, eval(incr, "{a}0")}, {eval(incr, "b"), {"INCR", "{a}1"}}, {eval(other, "b"), eval(incr, "{a}2")},
		{eval(publish, "b"), eval(publish, "{a}3")}, {{"MULTI"}, {"SET", "b", "1"}, {"EXEC"}, {"MULTI"}, {"INCR", "{a}4"}, {"EXEC"}},
		{eval(incr, "b"), eval(incr, "{a}5")}, {{"MULTI"}, {"INCR", "b"}, {"EXEC"}, {"MULTI"}, {"INCR", "{a}6"}, {"EXEC"}},
		{{"INCR", "b"}, {"INCR", "{a}passes"}},
	} {
		d := r.dial(one)
		for _, args := range pipeline {
			d.Append(args...)
		}
		r.must(d.Flush())
	}
	r.untilContains(one, "1", "GET", "{a}passes")
	c.Match("BLPOP {a}pause 0.3", "nil", "EXISTS {a}0 {a}1 {a}2 {a}3 {a}4 {a}5 {a}6", "0", "CLIENT UNPAUSE", "OK")
	r.untilContains(one, "7", "EXISTS", "{a}0", "{a}1", "{a}2", "{a}3", "{a}4", "{a}5", "{a}6")
}

func TestConnectionsOfShardsCountOnce(t *testing.T) {
	t.Parallel()
	r, one, two := twoShards(t, append(oneServerArgs, "--rename-command", "GETDEL", "TAKE")...)
	worker, c := r.dial(one), r.dial(two)
	worker.Match("CLIENT SETNAME worker", "OK", "SET {b}t x EX 100", "OK", "WAIT 0 0", "0", "INFO keyspace", ".*db0:keys=3,expires=1,.*",
		"TAKE {b}t", "x", "GETDEL b", "ERR unknown command.*", "BLPOP {b}jobs 0", "")
	r.untilBlocked(one, "1")
	c.Match("INFO clients", ".*blocked_clients:0.*", "CLIENT KILL USER default MAXAGE 9999", "0")
	if list := c.MustDo(t, "CLIENT", "LIST").Text; strings.Count(list, "name=worker") != 1 || strings.Contains(list, "(shards)") {
		t.Errorf("the clients are\n%s", list)
	}
	c.Match("CLIENT KILL TYPE normal", `[1-9]\d*`)
	r.untilBlocked(one, "0")
	c.Match("RPUSH {b}jobs j", "1", "LLEN {b}jobs", "1")
}

// WAIT asks the members of the shards that have the client's writes.
func TestWaitCoversWrittenShards(t *testing.T) {
	t.Parallel()
	entry, r := oneServerOfFour(t)
	r.dial(entry).Match("SET b 1", "OK", "WAIT 2 0", "2", "SET b 2", "OK", "WAITAOF 1 2 0", "<1 2>",
		"MSET a 1 b 1", "OK", "WAITAOF 1 2 100", "<1 0>")

	c, d := r.dial(entry), r.dial(entry)
	c.Match("SET b 1", "OK")
	d.Match("SET b 1", "OK")
	for _, n := range r.Nodes {
		n.Kill()
	}
	r.untilContains(entry, "cluster_state:fail", "CLUSTER", "INFO")
	c.Match("SET a 2", "OK", "WAIT 0 100", "0")
	d.Match("WAITAOF 0 0 100", "<0 0>")
}

func TestWaitForgetsRemovedShard(t *testing.T) {
	t.Parallel()
	r, one, two := twoShards(t, oneServerArgs...)
	c := r.dial(one)
	c.Match("SET b 1", "OK", "RAFT SHARD REMOVE "+two.Addr(), "OK")
	process.Await(t, "the shard is removed", func() bool { return len(c.MustDo(t, "RAFT", "SHARD", "LIST").Elems) == 1 })
	two.Kill()
	c.Match("WAIT 0 0", "0")
}

// A stall shorter than write-timeout aborts no transaction, and a large message is sent once.
func TestStalledShardOnlyDelays(t *testing.T) {
	t.Parallel()
	r, one, two := twoShards(t, append(oneServerArgs, "--write-timeout", "60000")...)
	c, publisher, listener := r.dial(one), r.dial(one), r.dial(two)
	c.Match("WATCH b", "OK")
	listener.Match("SUBSCRIBE news", ".*")
	publisher.Match("PUBLISH news 0", "1")
	before := r.dial(two).Field("stats", "total_net_input_bytes")
	two.Pause()
	publisher.Match("PUBLISH news "+strings.Repeat("x", 1<<20), "0", "PUBLISH news 2", "0")
	two.Resume()
	c.Match("MULTI", "OK", "INCR b", "QUEUED", "EXEC", "<3>")
	listener.Match("", "<message news 0>", "", "<message news x+>", "", "<message news 2>")
	if n := r.dial(two).Field("stats", "total_net_input_bytes") - before; n > 2<<20 {
		t.Errorf("a message of 1 MB took %d bytes", n)
	}
}

func TestForwardedTransactionNamesWhyItFails(t *testing.T) {
	t.Parallel()
	r, one, _ := twoShards(t, oneServerArgs...)
	c := r.dial(one)
	c.Match("MULTI", "OK", "SET b 1", "QUEUED", "CLIENT PAUSE 600000", "ERR .*forwarded.*", "DISCARD", "OK",
		"MULTI", "OK", "SELECT 1", "QUEUED", "SET b 1", "QUEUED")
	r.dial(one).Match("CONFIG SET maxmemory 1", "OK")
	r.untilContains(one, "OOM", "SET", "{b}probe", "1")
	c.Match("EXEC", "EXECABORT .*OOM.*", "GET b", "2")
}

func TestForwardedWatchFailsWithItsStream(t *testing.T) {
	t.Parallel()
	r, one, two := twoShards(t)
	c := r.dial(one)
	c.Match("WATCH b", "OK", "UNWATCH", "OK", "WATCH {b}other", "OK", "INCR b", "3",
		"MULTI", "OK", "INCR b", "QUEUED", "EXEC", "<4>", "WATCH b", "OK")
	two.Kill()
	r.must(two.Start())
	r.untilContains(one, "5", "INCR", "b")
	c.Match("WATCH {b}other", "OK", "MULTI", "OK", "INCR b", "QUEUED", "EXEC", "nil", "GET b", "5")
}

// A blocked worker outlasts a loss of the quorum. READONLY reads go on, at the same member.
func TestForwardedClientsWithoutQuorum(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		// With the scope node, INFO counts a worker at the member that serves it.
		entry, r := shardOfThree(t, "--write-timeout", "2000", "--cross-shard", "split", "--client-scope", "node")
		worker, reader := r.dial(entry), r.dial(entry)
		reader.Match("SET b 1", "OK", "READONLY", "OK", "GET b", "1")
		worker.Match("BLPOP {b}jobs 0", "")
		serving := r.blockedAt(1)
		others := slices.DeleteFunc(slices.Clone(r.Nodes), func(n *Node) bool { return n == serving })
		others[0].Kill()
		others[1].Kill()
		r.untilContains(entry, "cluster_state:fail", "CLUSTER", "INFO")
		reader.Match("GET b", "1")
		serving.Kill()
		r.must(others[0].Launch())
		reader.Match("GET b", "(CLUSTERDOWN|LOADING|NOQUORUM).*")
		r.must(serving.Start())
		r.untilContains(entry, "1", "RPUSH", "{b}jobs", "j")
		worker.Match("", "<{b}jobs j>")
	})
}

func TestUnreadRepliesStayOutOfOtherShard(t *testing.T) {
	t.Parallel()
	r, one, two := twoShards(t)
	admin := r.dial(two)
	admin.Match("SETRANGE {b}page 60000 x", "60001")
	for range 10 {
		c := r.dial(one)
		for range 1000 {
			c.Append("GETRANGE", "{b}page", "0", "-1")
		}
		r.must(c.Flush())
	}
	process.Await(t, "the replies wait for their clients", func() bool {
		return r.dial(one).Field("memory", "mem_clients_normal") > 100<<20
	})
	if n := admin.Field("memory", "mem_clients_normal"); n > 20<<20 {
		t.Errorf("the other shard has %d MB of replies", n>>20)
	}
}

// dialAsBalancer returns a connection that sees one server.
func (r *rig) dialAsBalancer(n *Node) *talk.Client {
	conn, err := net.Dial("tcp", n.Addr())
	r.must(err)
	r.t.Cleanup(func() { conn.Close() })
	_, err = io.WriteString(conn, proxyHeader)
	r.must(err)
	return talk.New(r.t, conn)
}

func TestOneAddressShowsAllNodes(t *testing.T) {
	t.Parallel()
	entry, r := shardOfThree(t, "--cross-shard", "split")
	r.awaitSplit()
	monitor, direct, admin := r.dialAsBalancer(r.Nodes[1]), r.dial(r.Nodes[2]), r.dialAsBalancer(r.Nodes[2])
	admin.Match("ACL SETUSER ada on nopass ~* +@all -lcs", "OK", "CONFIG SET slowlog-log-slower-than 0", "OK")
	monitor.Match("MONITOR", "OK")
	direct.Match("MONITOR", "OK")
	long := strings.Repeat("x", 1<<20)
	for i, n := range append([]*Node{entry}, r.Nodes...) {
		c := r.dial(n)
		c.Match("MSET a 1 b 2", "OK", "MULTI", "OK", "GET b", "QUEUED", "EXEC", "<2>", "DBSIZE", "2", "ECHO "+long, "x+")
		for _, want := range []string{`"MSET" "a" "1" "b" "2"`, `"MULTI"`, `"GET" "b"`, `"EXEC"`, `"DBSIZE"`, `"ECHO" "x+"`} {
			monitor.Match("", `[^"]*`+want)
		}
		c.Match(`EVAL "redis.call('DEL', '{b}x')" 1 b`, "nil")
		if lines := monitor.Next() + monitor.Next(); !strings.Contains(lines, "EVAL") || !strings.Contains(lines, "lua]") {
			t.Errorf("a script is shown as %s", lines)
		}
		c.Match("AUTH ada x", "OK", "LCS a a", "NOPERM.*", fmt.Sprint("ECHO node", i), ".*")
		monitor.Match("", `.*"AUTH".*`, "", fmt.Sprintf(`.*"node%d"`, i))
	}
	admin.Match("ACL LOG", "<<count 4 reason command context toplevel object lcs [^<]*>>",
		"SLOWLOG GET -1", ".*node3.*node2.*node1.*node0.*",
		"ACL LOG RESET", "OK", "SLOWLOG RESET", "OK")
	r.dial(entry).Match("ACL LOG", "<>", "SLOWLOG GET -1", "<(<[^<]*<ACL LOG>[^<]*>)?>")
	for line := ""; !strings.Contains(line, "node3"); line = direct.Next() {
		if strings.Contains(line, "node") {
			t.Errorf("a direct connection sees %s", line)
		}
	}
}
