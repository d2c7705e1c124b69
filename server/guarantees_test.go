package server

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redoubt-db/redoubt/internal/slot"
	"github.com/redoubt-db/redoubt/members"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/race"
	"github.com/redoubt-db/redoubt/test/lib/simulate"
	"github.com/redoubt-db/redoubt/test/lib/talk"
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

func TestSingleVoterWithLearnerSyncsEveryWrite(t *testing.T) {
	t.Parallel()
	voter, learner := newGroupNode(t), newGroupNode(t)
	voter.open(t, "--durability", "replicated")
	defer voter.Close()
	learner.open(t, "--durability", "replicated", "--join", voter.addr(), "--join-as", "learner")
	defer learner.Close()
	c := talk.Dial(t, voter.addr())
	for range 50 {
		before := voter.replica.SyncTimes().Count
		if c.MustDo(t, "INCR", "n"); voter.replica.SyncTimes().Count == before {
			t.Fatal("a write was acknowledged without a sync")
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

// A move outlasts the periodic sync, so counting syncs would prove nothing. The test looks for an
// entry that every member syncs, together with all entries before it.
func TestSlotMovesAwaitTheDisk(t *testing.T) {
	t.Parallel()
	const value = "moved-value"
	durableMark := binary.AppendUvarint(nil, 0x64757261626c6521) // raftmsg.DurableClient, as it is stored
	source, target := startNode(t, "--durability", "replicated"), startNode(t, "--durability", "replicated")
	source.dial(t).Match("RAFT SHARD ADD "+target.addr(), "OK", "SET k "+value, "OK",
		fmt.Sprintf("RAFT SHARD MOVE %d %s", slot.Of([]byte("k")), target.addr()), "OK")
	for name, n := range map[string]*groupNode{"source": source, "target": target} {
		process.Await(t, "the move", func() bool {
			return n.shards.OwnerOf(0, []byte("k")) == members.FormatID(target.replica.Cluster())
		})
		segments, err := filepath.Glob(filepath.Join(n.conf.String("dir"), "raft", "*", "*", "log", "*.raftlog"))
		if err != nil || len(segments) == 0 {
			t.Fatalf("the %s has no log: %v", name, err)
		}
		log, err := os.ReadFile(segments[len(segments)-1])
		if _, after, _ := bytes.Cut(log, []byte(value)); !bytes.Contains(after, durableMark) {
			t.Errorf("the log of the %s has no durable entry after the value: %v", name, err)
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

// The sizes are those of the page divided by 40, except for the renamed collection.
func TestWhichCollectionsAreNotCopied(t *testing.T) {
	if race.Enabled {
		t.Skip("the collections are too large for the race detector")
	}
	t.Parallel()
	const (
		push   = "for i = 1, 550 do redis.call('RPUSH', 'l', i) end"
		rename = "redis.call('RENAME', 'l', 'm') " + push
	)
	for _, x := range []struct {
		elements, bytes int
		script          string
		inApply         int64
	}{
		{2010, 1_750_000, push, 0}, {2010, 2_100_000, push, 1}, {2000, 2_100_000, push, 0},
		{1000, 10_000, rename, 0}, {1100, 11_000, rename, 1},
	} {
		c := startNode(t, "--large-request-changes", "500").dial(t)
		for range 10 {
			c.Match("RPUSH l"+strings.Repeat(" "+strings.Repeat("x", x.bytes/x.elements), x.elements/10), `\d+`)
		}
		c.MustDo(t, "EVAL", x.script, "2", "l", "m")
		process.Await(t, "the request is counted", func() bool {
			return c.Field("stats", "large_requests_in_apply")+c.Field("stats", "large_requests_beside_log") > 0
		})
		if got := c.Field("stats", "large_requests_in_apply"); got != x.inApply {
			t.Errorf("%+v: large_requests_in_apply is %d", x, got)
		}
	}
}

func TestBackgroundRestoreIgnoresAccessOptions(t *testing.T) {
	t.Parallel()
	for _, x := range []struct {
		policy, option string
		value          int64
	}{{"allkeys-lru", "IDLETIME", 100_000}, {"allkeys-lfu", "FREQ", 200}} {
		c := startNode(t, "--maxmemory-policy", x.policy, "--lfu-decay-time", "0").dial(t)
		c.Match(`EVAL "for i = 1, 1000 do redis.call('RPUSH', 'l', i) end" 1 l`, "nil")
		dump := c.MustDo(t, "DUMP", "l").Text
		for changes, ignored := range map[string]bool{"20000": false, "100": true} {
			c.Want("CONFIG SET large-request-changes "+changes, "OK")
			c.MustDo(t, "RESTORE", "k"+changes, "0", dump, x.option, fmt.Sprint(x.value))
			if got := c.MustDo(t, "OBJECT", x.option, "k"+changes).Int; (got < x.value/2) != ignored {
				t.Errorf("with large-request-changes %s, OBJECT %s = %d", changes, x.option, got)
			}
		}
	}
}

func (n *groupNode) offloadAllValues(t *testing.T) {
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

func TestLargeElementsStayOnDisk(t *testing.T) {
	if race.Enabled {
		t.Skip("the elements are too large for the race detector")
	}
	t.Parallel()
	const size = 4 << 20
	n := startNode(t)
	c := n.dial(t)
	c.MustDo(t, "RPUSH", "l", strings.Repeat("v", size), strings.Repeat("v", size-1))
	n.offloadAllValues(t)
	c.MustDo(t, "LRANGE", "l", "0", "-1")
	process.Await(t, "an element returns to memory", func() bool { return c.Field("memory", "data_size_cold") < size*3/2 })
	if got := c.Field("memory", "data_size_cold"); got < size {
		t.Errorf("%d bytes are on disk only, want at least %d", got, size)
	}
}

func TestAccessStatsAreSavedPeriodically(t *testing.T) {
	if race.Enabled {
		t.Skip("there are too many keys for the race detector")
	}
	t.Parallel()
	const margin = 10 * time.Second
	for keys, interval := range map[int]time.Duration{1000: time.Minute, 1_000_000 / 5: 7 * time.Minute / 5} {
		set, _ := talk.Configure(t, "--maxmemory-policy", "allkeys-lru")
		m := simulate.NewStandalone(t)
		for batch := range keys / 1000 {
			words := []string{"MSET"}
			for i := range 1000 {
				words = append(words, fmt.Sprint(batch, ":", i), "v")
			}
			m.Do(words...)
		}
		synctest.Test(t, func(t *testing.T) {
			store := &accessStatsStore{conf: set, log: slog.Default(), clock: members.NewClock(nil), machine: m.Machine}
			go store.keepSaved(t.Context().Done())
			savesWithin := func(d time.Duration) bool {
				<-time.After(d)
				synctest.Wait()
				return os.Remove(filepath.Join(set.String("dir"), "access-stats")) == nil
			}
			first, early, second := savesWithin(time.Minute), savesWithin(interval-margin), savesWithin(margin)
			if !first || early || !second {
				t.Errorf("%d keys are saved after a minute: %v, too early: %v, and %v later: %v", keys, first, early, interval, second)
			}
		})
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

func TestRenamesDoNotApplyToEtcd(t *testing.T) {
	t.Parallel()
	port := process.MustPort(t)
	options := []string{"--etcd-port", fmt.Sprint(port)}
	for _, name := range []string{"SET", "GET", "DEL", "TXN", "LEASE"} {
		options = append(options, "--rename-command", name, "")
	}
	c := startNode(t, options...).dial(t)
	c.Contains("SET k v", "unknown command")
	for _, call := range [][2]string{
		{"kv/put", etcdPutBody}, {"kv/range", `{"key": "aw=="}`}, {"kv/deleterange", `{"key": "aw=="}`},
		{"kv/txn", `{"success": [{"request_put": ` + etcdPutBody + `}]}`}, {"lease/grant", `{"TTL": 1000}`},
	} {
		if !httpSucceeds(t, "POST", port, "/v3/"+call[0], call[1]) {
			t.Errorf("%s fails", call[0])
		}
	}
}

func TestWaitAOFCountsNoDiskWithoutAQuorum(t *testing.T) {
	t.Parallel()
	nodes := openThree(t, "--durability", "replicated")
	nodes[1].Close()
	nodes[2].Close()
	talk.Dial(t, nodes[0].addr()).Match(
		"CONFIG SET write-timeout 600000", "OK", "WAITAOF 1 1 10", "<0 0>",
		"CONFIG SET write-timeout 100", "OK", "WAITAOF 1 1 0", "<0 0>")
}

func TestBackgroundScriptRepeatsCallsButNotWrites(t *testing.T) {
	t.Parallel()
	n := startNode(t, "--large-request-changes", "100")
	c, monitor := n.dial(t), n.dial(t)
	monitor.Want("MONITOR", "OK")
	c.Match(`EVAL "for i = 1, 2000 do redis.call('INCR', 'k' .. i) end" 0`, "nil", "MGET k1 k2000", "<1 1>")
	var shown string
	for !strings.Contains(shown, `"MGET"`) || !strings.Contains(shown, `"INCR" "k2000"`) {
		shown += monitor.Next()
	}
	if first, last := strings.Count(shown, `"INCR" "k1"`), strings.Count(shown, `"INCR" "k2000"`); first < 2 || last != 1 {
		t.Errorf("MONITOR shows the first call %d times, and the last one %d times", first, last)
	}
}
