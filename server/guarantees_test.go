package server

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/process"
	"github.com/redoubt-db/redoubt/test/talk"
)

// These tests check sentences of SECURITY.md, docs/guarantees.md and docs/cache.md. They spell out
// the numbers of those pages, so that a changed constant makes them fail.

const etcdPutBody = `{"key": "aw==", "value": "dg=="}` // k and v

func httpSucceeds(t *testing.T, method string, port int, path, body string) bool {
	t.Helper()
	request, err := http.NewRequest(method, fmt.Sprint("http://127.0.0.1:", port, path), strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	request.Close = true
	response, err := (&http.Client{Timeout: talk.Timeout}).Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	return response.StatusCode == http.StatusOK
}

func TestWaitAOFAwaitsTheDisksOfAQuorum(t *testing.T) {
	t.Parallel()
	nodes := openThree(t, "--durability", "replicated")
	c := talk.Dial(t, nodes[0].addr())
	for _, n := range nodes {
		process.Await(t, "syncs are deferred", func() bool { return c.Run("SET k v") == "OK" && n.replica.DefersSyncs() })
	}
	syncs := func(i int) uint64 { return nodes[i].replica.SyncTimes().Count }
	for range 10 { // a periodic sync may hide a missing one
		own, others := syncs(0), syncs(1)+syncs(2)
		c.Match("INCR n", `\d+`, "WAITAOF 1 1 0", "<1 1>")
		if syncs(0) == own || syncs(1)+syncs(2) == others {
			t.Fatalf("WAITAOF replied after %d syncs here and %d at the others", syncs(0)-own, syncs(1)+syncs(2)-others)
		}
	}
}

func TestEtcdWritesAwaitTheDisk(t *testing.T) {
	t.Parallel()
	port := process.MustPort(t)
	n := startNode(t, "--durability", "replicated", "--etcd-port", fmt.Sprint(port))
	c := n.dial(t)
	process.Await(t, "syncs are deferred", func() bool { return c.Run("SET k v") == "OK" && n.replica.DefersSyncs() })
	for range 5 { // a periodic sync may hide a missing one
		for _, call := range [][2]string{
			{"kv/put", etcdPutBody}, {"kv/txn", `{"success": [{"request_put": ` + etcdPutBody + `}]}`},
			{"kv/deleterange", `{"key": "aw=="}`}, {"lease/grant", `{"ID": 7, "TTL": 1000}`}, {"lease/revoke", `{"ID": 7}`},
		} {
			before := n.replica.SyncTimes().Count
			if ok := httpSucceeds(t, "POST", port, "/v3/"+call[0], call[1]); !ok || n.replica.SyncTimes().Count == before {
				t.Fatalf("%s succeeded: %v, after %d syncs", call[0], ok, n.replica.SyncTimes().Count-before)
			}
		}
	}
}

func TestReadOnlyTransactionsAndScriptsNeedAQuorum(t *testing.T) {
	t.Parallel()
	const eval = `EVAL "return redis.call('GET', KEYS[1])" 1 k`
	nodes, _ := formGroup(t, 0, 0)
	block, script := talk.Dial(t, nodes[1].addr()), talk.Dial(t, nodes[1].addr())
	script.Match("SET k v", "OK", "READONLY", "OK", eval, "v", eval, "v")
	nodes[0].Close()
	block.Match("READONLY", "OK", "GET k", "v", "MULTI", "OK", "GET k", "QUEUED", "EXEC", "")
	script.Match(eval, "")
	for name, c := range map[string]*talk.Client{"EXEC": block, "EVAL": script} {
		c.Deadline(time.Now().Add(100 * time.Millisecond))
		if reply, err := c.Read(); !errors.Is(err, os.ErrDeadlineExceeded) && reply.Kind != '-' {
			t.Errorf("%s = %v, %v without a quorum", name, reply, err)
		}
		c.Close()
	}
}

func TestSubscribeWithoutQuorumClosesTheConnection(t *testing.T) {
	t.Parallel()
	nodes, _ := formGroup(t, 0, 0)
	c := talk.Dial(t, nodes[1].addr())
	c.Match("CONFIG SET client-scope group", "OK", "CONFIG SET write-timeout 200", "OK")
	nodes[0].Close()
	c.Send("SUBSCRIBE", "news")
	if reply, err := c.Read(); err != io.EOF {
		t.Errorf("SUBSCRIBE = %v, %v without a quorum", reply, err)
	}
}

// The sizes are those of the page divided by 10, as is large-request-changes.
func TestWhichRequestsAreLarge(t *testing.T) {
	t.Parallel()
	const (
		background, inApply = "large_requests_beside_log", "large_requests_in_apply"
		setBits             = `EVAL "for i = 1, %d do redis.call('SETBIT', 's', i, 1) end" 1 s`
	)
	text := func(kb int) string { return strings.Repeat("x", kb<<10) }
	reads := func(n int) string { return "MULTI\nINCR n\n" + strings.Repeat("LINDEX none 0\n", n) + "EXEC" }
	c := startNode(t, "--large-request-changes", "2000").dial(t)
	want := map[string]int64{}
	for _, x := range []struct{ lines, counter string }{
		{"LPUSH l " + text(1999), ""},
		{"LPUSH m " + text(2001), background},
		{reads(1000), ""},
		{reads(1001), background},
		{"SET k v\nDEL" + strings.Repeat(" k", 2100), inApply},
		{"SETRANGE s 2000000 x\n" + fmt.Sprintf(setBits, 700), background},
		{"DEL s\nSETRANGE s 2100000 x\n" + fmt.Sprintf(setBits, 700), inApply},
		{fmt.Sprintf(setBits, 3000), background}, // over a million steps
		{"CONFIG SET maxmemory 1gb maxmemory-policy allkeys-lru\nSET k " + text(2001), ""},
	} {
		for line := range strings.SplitSeq(x.lines, "\n") {
			if got := c.Run(line); strings.Contains(got, "(error)") {
				t.Fatalf("%.100s = %s", line, got)
			}
		}
		want[x.counter]++
		for _, counter := range []string{background, inApply} {
			process.Eventually(t, func() error {
				if got := c.Field("stats", counter); got != want[counter] {
					return fmt.Errorf("after %.100q, %s is %d, want %d", x.lines, counter, got, want[counter])
				}
				return nil
			})
		}
	}
}

func (n *testNode) offloadAllValues(t *testing.T) {
	t.Helper()
	process.Await(t, "the values are offloaded", func() bool {
		n.memory.offload(1 << 30)
		_, data := n.memory.used()
		return data.OffloadableBytes == 0
	})
}

func TestWhichWritesReadTheDisk(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c, value := n.dial(t), strings.Repeat("v", 500)
	for line, want := range map[string]bool{
		"DEL k": false, "SET k new": false, "SET k " + value: false, "APPEND k x": true, "GETEX k EX 100": true, "GETDEL k": true,
	} {
		c.Want("SET k "+value, "OK")
		n.offloadAllValues(t)
		before := c.Field("memory", "data_disk_reads")
		c.MustDo(t, strings.Fields(line)...)
		if got := c.Field("memory", "data_disk_reads") > before; got != want {
			t.Errorf("%.20s reads the disk: %v", line, got)
		}
	}
}

func TestLargeListReturnsToMemoryOverSeveralReads(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	c := n.dial(t)
	c.Want("RPUSH l"+strings.Repeat(" "+strings.Repeat("v", 64)+" "+strings.Repeat("v", 63), 1100), "(integer) 2200")
	n.offloadAllValues(t)
	for _, want := range []int64{1100, 1100 - 1024, 0} {
		process.Eventually(t, func() error {
			if got := c.Field("memory", "data_size_cold"); got != want*64 {
				return fmt.Errorf("%d bytes are on disk only, want those of %d values", got, want)
			}
			return nil
		})
		c.MustDo(t, "LRANGE", "l", "0", "-1")
	}
}

func TestEvictBySize(t *testing.T) {
	t.Parallel()
	for bySize, want := range map[string]string{"no": "<large>", "yes": "<small>"} {
		c := startNode(t, "--maxmemory-policy", "allkeys-lru", "--maxmemory-samples", "64", "--evict-by-size", bySize).dial(t)
		for _, k := range [][3]string{{"small", "200000", "5000"}, {"large", "2000000", "1000"}} {
			c.MustDo(t, "EVAL", "redis.call('SET', KEYS[1], string.rep('x', ARGV[1]))", "1", k[0], k[1])
			c.MustDo(t, "RESTORE", k[0], "0", c.MustDo(t, "DUMP", k[0]).Text, "REPLACE", "IDLETIME", k[2])
		}
		c.Want("CONFIG SET maxmemory 2150000", "OK")
		process.Await(t, "a key is evicted", func() bool { return c.Run("DBSIZE") != "(integer) 2" })
		c.Match("KEYS *", want)
	}
}

func TestWhatNeedsNoLogin(t *testing.T) {
	t.Parallel()
	etcd, metrics := process.MustPort(t), process.MustPort(t)
	startNode(t, "--requirepass", "secret", "--etcd-port", fmt.Sprint(etcd), "--metrics-port", fmt.Sprint(metrics))
	for _, x := range []struct {
		method     string
		port       int
		path, body string
		want       bool
	}{
		{"GET", metrics, "/livez", "", true}, {"GET", metrics, "/metrics", "", true}, {"GET", etcd, "/health", "", true},
		{"POST", etcd, "/v3/cluster/member/list", "{}", true}, {"POST", etcd, "/v3/maintenance/status", "{}", false},
		{"GET", etcd, "/version", "", true}, {"POST", etcd, "/v3/auth/status", "{}", true},
		{"POST", etcd, "/v3/kv/put", etcdPutBody, false}, {"POST", etcd, "/v3/kv/range", `{"key": "aw=="}`, false},
	} {
		if got := httpSucceeds(t, x.method, x.port, x.path, x.body); got != x.want {
			t.Errorf("%s succeeds without a login: %v", x.path, got)
		}
	}
}
