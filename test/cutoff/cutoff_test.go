package cutoff

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/cluster"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

var program string

func TestMain(m *testing.M) { os.Exit(process.BuildAndRun(m, &program)) }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newRig(t *testing.T, args ...string) *cluster.Rig {
	r := must(cluster.NewRig(t.TempDir(), program, append(args, "--bind", "127.0.0.1")...))
	t.Cleanup(r.Close)
	return r
}

func form(t *testing.T, size int, args ...string) []*cluster.Node {
	r := newRig(t, args...)
	require(t, r.Form(size))
	return r.Nodes
}

func require(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// untilReply repeats commands on new connections, until the last reply contains want.
func untilReply(t *testing.T, n *cluster.Node, commands, want string) {
	t.Helper()
	require(t, process.Until(talk.Timeout, func() error {
		if got := send(t, n, commands)(); !strings.Contains(got, want) {
			return fmt.Errorf("%s = %s, want %s", commands, got, want)
		}
		return nil
	}))
}

// send pipelines commands that are separated by semicolons. The result waits for the last reply.
func send(t *testing.T, n *cluster.Node, commands string) func() string {
	c, lines := talk.Dial(t, n.Addr()), strings.Split(commands, ";")
	for _, line := range lines {
		c.Send(strings.Fields(line)...)
	}
	return func() (last string) {
		defer c.Close()
		for range lines {
			last = c.Next()
		}
		return last
	}
}

// keyReads have replies that depend on one slot. The last ones are writes that change nothing.
var keyReads = []string{
	"GET b", "GET {b}none", "MGET b {b}none", "EXISTS b", "TTL b", "DUMP b", "SMEMBERS {b}s", "SORT_RO {b}s", "JSON.GET {b}j",
	"XREAD STREAMS {b}x 0", "EVAL_RO return(redis.call('GET',KEYS[1])) 1 b", "MULTI; GET b; EXEC", "WATCH b", "HISTORY b",
	"READONLY; READWRITE; GET b", "DBSIZE", "KEYS *",
	"SETNX b other", "DEL {b}none", "LPOP {b}none", "SREM {b}none x",
}

func wantRefused(t *testing.T, n *cluster.Node, reads []string) {
	var replies []func() string
	for _, commands := range reads {
		replies = append(replies, send(t, n, commands))
	}
	for i, reply := range replies {
		if got := reply(); !slices.Contains([]string{"NOQUORUM", "TIMEOUT", "CLUSTERDOWN"}, strings.Split(got, " ")[1]) {
			t.Errorf("%s = %s without a quorum", reads[i], got)
		}
	}
}

func TestReadsAfterLeaseHasExpired(t *testing.T) {
	t.Parallel()
	nodes := form(t, 2, "--read-consistency", "lease", "--large-request-changes", "100")
	n := nodes[1]
	untilReply(t, n, "SET b old", "OK")
	untilReply(t, n, "INFO raft", "read_lease:1")
	cache := talk.Dial(t, n.Addr())
	cache.Send("HELLO", "3")
	cache.Next()
	cache.Send("CLIENT", "TRACKING", "ON")
	cache.Expect("+ OK")
	nodes[0].Kill()
	cache.ExpectPlain("invalidate")
	untilReply(t, n, "INFO raft", "read_lease:0")
	wantRefused(t, n, slices.Concat(keyReads, []string{
		"SCAN 0", "RANDOMKEY", "CLIENT TRACKING ON; GET b", "REVISION RANGE a z", "LEASE LIST", "XRANGE __changes__ - +", "TXN THEN GET b",
		"MIGRATE " + strings.Replace(n.Addr(), ":", " ", 1) + " none 1 0", "RPUSH l" + strings.Repeat(" x", 101), // a large request
	}))
	untilReply(t, n, "READONLY; GET b", "$ old")
}

func TestForwardedReads(t *testing.T) {
	t.Parallel()
	entry, shard := form(t, 1)[0], form(t, 2)
	untilReply(t, entry, "RAFT SHARD ADD "+shard[0].Addr(), "OK")
	untilReply(t, entry, "RAFT SHARD MOVE 3300 "+shard[0].Addr(), "OK") // the slot of b
	require(t, entry.AwaitShards(2))
	untilReply(t, shard[0], "SET b old", "OK")
	shard[1].Kill()
	untilReply(t, entry, "READONLY; GET b", "$ old")
	wantRefused(t, entry, keyReads)
}

// A follower with a lease has a write that cannot be committed. A client with a cache waits if it
// reads that key.
func TestTrackedReadWaitsUnderLease(t *testing.T) {
	t.Parallel()
	nodes := form(t, 3, "--read-consistency", "lease", "--election-timeout", "50000", "--heartbeat-interval", "1000")
	leader, reader := nodes[0], nodes[1]
	lastIndex := func(n *cluster.Node) int {
		_, rest, _ := strings.Cut(send(t, n, "INFO raft")(), "\nlog_last:")
		return must(strconv.Atoi(strings.Fields(rest)[0]))
	}
	untilReply(t, leader, "SET a old", "OK")
	untilReply(t, reader, "INFO raft", "read_lease:1")
	untilReply(t, nodes[2], "INFO raft", "read_lease:1")
	cache := talk.Dial(t, reader.Addr())
	cache.Send("CLIENT", "TRACKING", "ON")
	cache.Send("GET", "a")
	cache.Expect("+ OK", "$ old")

	nodes[2].Pause()
	before := lastIndex(leader)
	send(t, leader, "SET a new")
	process.Await(t, "the follower has a new entry", func() bool { return lastIndex(reader) > before })
	leader.Pause()
	cache.Send("GET", "a")
	cache.Deadline(time.Now().Add(300 * time.Millisecond))
	if reply, err := cache.Read(); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("the reply %v, %v has come before the write was applied", reply, err)
	}
	leader.Resume()
	nodes[2].Resume()
	cache.Deadline(time.Now().Add(talk.Timeout))
	if got := cache.Next(); got != "$ old" && got != "$ new" { // the write was not acknowledged
		t.Errorf("GET a = %s", got)
	}
}

func TestEtcdReads(t *testing.T) {
	t.Parallel()
	r, port := newRig(t), strconv.Itoa(must(process.FreePort()))
	n, other := must(r.Add()), must(r.Add())
	require(t, n.Start("--etcd-port", port))
	require(t, other.Start("--join", n.Addr()))
	require(t, r.AwaitVoters(2))
	untilReply(t, n, "SET b old", "OK")
	other.Kill()

	expand := strings.NewReplacer(
		"COMPARE", `"compare":[{"key":"Yg==","result":"GREATER"}]`,
		"CURRENT", `{"request_range":{"key":"Yg=="}}`,
		"STALE", `{"request_range":{"key":"Yg==","serializable":true}}`,
	)
	const served, refused = http.StatusOK, http.StatusServiceUnavailable
	client := http.Client{Timeout: 2 * talk.Timeout}
	var all sync.WaitGroup
	for call, want := range map[string]int{
		`kv/range {"key":"Yg==","serializable":true}`:              served,
		`kv/txn {COMPARE,"success":[STALE],"failure":[STALE]}`:     served,
		`kv/txn {"success":[{"request_txn":{"success":[STALE]}}]}`: served,

		`kv/range {"key":"Yg=="}`:                                      refused,
		`kv/range {"key":"Yg==","revision":1}`:                         refused,
		`kv/range {"key":"AA==","range_end":"AA==","count_only":true}`: refused,
		`kv/txn {}`:                          refused,
		`kv/txn {COMPARE}`:                   refused,
		`kv/txn {"success":[CURRENT]}`:       refused,
		`kv/txn {"success":[STALE,CURRENT]}`: refused,
		`kv/txn {COMPARE,"success":[STALE],"failure":[CURRENT]}`:                refused,
		`kv/txn {"success":[{"request_txn":{COMPARE}}]}`:                        refused,
		`kv/txn {"success":[STALE,{"request_txn":{"success":[CURRENT]}}]}`:      refused,
		`kv/txn {"success":[STALE],"failure":[{"request_put":{"key":"Yg=="}}]}`: refused,
		`kv/deleterange {"key":"YQ=="}`:                                         refused,
		`lease/timetolive {"ID":7}`:                                             refused,
		`maintenance/alarm {}`:                                                  refused,
		`lease/leases {}`:                                                       refused,
		`auth/authenticate {"name":"default"}`:                                  refused,
	} {
		all.Go(func() {
			path, body, _ := strings.Cut(expand.Replace(call), " ")
			reply, err := client.Post("http://127.0.0.1:"+port+"/v3/"+path, "application/json", strings.NewReader(body))
			if err != nil {
				t.Error(err)
				return
			}
			defer reply.Body.Close()
			if text, _ := io.ReadAll(reply.Body); reply.StatusCode != want {
				t.Errorf("%s = %s %s, want status %d", call, reply.Status, text, want)
			}
		})
	}
	all.Wait()
}
