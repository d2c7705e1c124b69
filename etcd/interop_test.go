package etcd_test

import (
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/redoubt-db/redoubt/keyspace"
	"github.com/redoubt-db/redoubt/server"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

const compacted = "etcdserver: mvcc: required revision has been compacted"

func TestCommandsOfRedisAsEvents(t *testing.T) {
	n := start(t)
	live := n.watch("", "\x00", 0)
	var all []string
	for _, step := range [][]string{
		{"SET a 1", "PUT a=1 2/2/1"},
		{"APPEND a 2", "PUT a=12 2/3/2 was a=1 2/2/1"},
		{"HSET h f v"},
		{"EXPIRE h 1000"},
		{"SET h s", "PUT h=s 6/6/1"},
		{"SADD set m"},
		{"SUNIONSTORE h set", "DELETE h= 0/8/0 was h=s 6/6/1"},
		{"DEL set"},
		{"RENAME a h", "DELETE a= 0/10/0 was a=12 2/3/2", "PUT h=12 10/10/1"},
		{"SETRANGE long 5000 x", "PUT long=(5001)x 11/11/1"},
		{"APPEND long y", "PUT long=(5002)y 11/12/2 was long=(5001)x 11/11/1"},
		{"PEXPIRE long 1", "PUT long=(5002)y 11/13/3 was long=(5002)y 11/12/2", "DELETE long= 0/14/0 was long=(5002)y 11/13/3"},
		{`SET "" hidden`},
		{"COPY h other DB 1"},
		{"SWAPDB 1 2"},
		{"MSET b 1 b 2", "PUT b=2 18/18/2"},
		{"FLUSHDB", "compacted 20"},
	} {
		n.Run(step[0])
		for _, want := range step[1:] {
			n.is(live.next(), want)
		}
		all = append(all, step[1:]...)
	}
	secondWatch := n.watch("", "\x00", 1)
	for _, want := range all {
		n.is(secondWatch.next(), want)
	}
	n.is(n.list("\x00", "\x00", 5), "a=12 2/3/2")
	n.is(n.list("\x00", "\x00", 12), "h=12 10/10/1, long=(5002)y 11/12/2")

	again := n.watch("", "\x00", 20)
	n.Run("RPUSH list x")
	n.is(n.list("list", "", 0), "")
	n.is(n.put("list", "v"), "")
	n.Want("GET list", `"v"`)
	n.is(again.next(), "PUT list=v 21/21/1")
	n.Run("SWAPDB 2 0")
	n.is(again.next(), "compacted 23")
}

func TestFloorIsEtcdOnlyAndPersists(t *testing.T) {
	options := []string{"--dir", t.TempDir(), "--etcd-database", "3"}
	n := start(t, options...)
	n.put("a", "old")
	n.put("a", strings.Repeat("n", 1000))
	must(n.Compact(n.ctx, &pb.CompactionRequest{Revision: 3}))
	w := n.watch("a", "", 0)
	n.srv.Close()
	if _, err := w.Recv(); err == nil {
		t.Error("a watch has outlived its node")
	}

	n = open(t, 0, options...)
	n.is(n.list("a", "", 0), "a=(1000)n 2/3/2")
	n.is(n.list("a", "", 2), compacted)
	n.Client = talk.Dial(t, n.redis)
	n.Want("FLUSHALL", "OK") // revision 4
	n.Run("SELECT 3")
	n.Want("AT 2 GET a", `"old"`)
	n.Want("COMPACT 4", "OK")
	n.is(n.list("a", "", 3), compacted)
	n.is(n.watch("a", "", 4).next(), "compacted 5")
}

// TestSlowWatch writes more than a stream queues, and more than history keeps, before the client
// reads anything.
func TestSlowWatch(t *testing.T) {
	const puts, size = 60, 200_000
	n := start(t, "--history-max-changes", "10")
	w := n.watch("k", "l", 0)
	for i := range puts {
		n.is(n.put(fmt.Sprint("k", i), strings.Repeat("x", size))+n.put("history", ""), "")
	}
	process.Await(t, "history is compacted", func() bool { return n.list("k", "", 2) == compacted })
	must(0, w.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{}}))
	for i := 0; i < puts && !t.Failed(); i++ {
		n.is(w.next(), fmt.Sprintf("PUT k%d=(%d)x %d/%[3]d/1", i, size, 2*i+2))
	}
	n.is(w.next(), fmt.Sprint("progress ", 2*puts+1))
}

func TestLongRanges(t *testing.T) {
	n := start(t)
	n.Run(`EVAL "for i = 1000, 3499 do redis.call('SET', 'k' .. i, i) end redis.call('HSET', 'k1000h', 'f', 'v')" 0`)
	n.Contains("TXN THEN DELRANGE k1002 k3499", "(integer) 2497")
	n.is(n.list("k", "l", 0), "k1000=1000 2/2/1, k1001=1001 2/2/1, k3499=3499 2/2/1")

	stream := must(n.RangeStream(n.ctx, &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l"), Revision: 2, Limit: 200}))
	var last *pb.RangeResponse
	keys := 0
	for r, err := stream.Recv(); err != io.EOF; r, err = stream.Recv() {
		last = must(r, err).RangeResponse
		for _, kv := range last.Kvs {
			n.is(string(kv.Value), fmt.Sprint(1000+keys))
			keys++
		}
	}
	n.is(fmt.Sprint(keys, last.Count, last.More, last.Header.Revision), "200 2500 true 3")

	c := talk.Dial(t, n.redis)
	c.Send("REVISION", "RANGE", "k", "l", "LIMIT", "2")
	c.ExpectPlain("k3499 k1000 1000 2 2 1 0 k1001 1001 2 2 1 0 3")
	c.Send("AT", "2", "REVISION", "RANGE", "k2", "l", "LIMIT", "1")
	c.ExpectPlain("k2001 k2000 2000 2 2 1 0 2")
	n.Contains(`REVISION RANGE k3 "" LIMIT 1`, "1) (nil)", "k3499", "\n3) (integer) 3")
	n.Contains("REVISION RANGE a b LIMIT 0", "ERR")
}

func TestKeysAreNotEvicted(t *testing.T) {
	n := start(t, "--maxmemory", "4mb", "--maxmemory-policy", "allkeys-random")
	n.Run("SELECT 1")
	n.Run("SET cached 1")
	puts, refusal := int64(0), ""
	for ; refusal == "" && puts < 200; puts++ {
		refusal = n.put(fmt.Sprint(puts), strings.Repeat("x", 100_000))
	}
	n.is(refusal, "etcdserver: mvcc: database space exceeded")
	n.Want("DBSIZE", "(integer) 0")
	if got := must(n.DeleteRange(n.ctx, &pb.DeleteRangeRequest{Key: []byte{0}, RangeEnd: []byte{0}})).Deleted; got != puts-1 {
		t.Errorf("%d keys are left of %d", got, puts-1)
	}
}

func TestBeforeAllMembersKnowIt(t *testing.T) {
	n := open(t, uint64(keyspace.SemanticsOfTxn-1))
	n.Client = talk.Dial(t, n.redis)
	n.is(n.put("a", "1"), "redoubt: etcd's clients are served as soon as all members run a version that knows them")
	n.Contains("TXN THEN SET a 1", "ERR")
	n.Run("HSET h f v")
	n.Run("SET h s")
	n.Contains("REVISION KEY h", "2) (integer) 1\n")
}

func TestNoShards(t *testing.T) {
	dir, other := t.TempDir(), start(t, "--etcd-port", "0")
	n := start(t, "--dir", dir)
	n.Contains("RAFT SHARD ADD "+other.redis, "without etcd-port")
	other.Contains("RAFT SHARD ADD "+n.redis, "without etcd-port")
	n.srv.Close()

	n = start(t, "--dir", dir, "--etcd-port", "0")
	process.Await(t, "the group has forgotten the port", func() bool { return n.Run("RAFT SHARD ADD "+other.redis) == "OK" })
	n.Contains("TXN THEN SET a 1", "OK")
	n.Contains("TXN THEN SET a 1 DELRANGE a b", "several shards")
	n.Contains("REVISION RANGE a b", "several shards")
	n.srv.Close()

	set, _ := talk.Configure(t, "--dir", dir, "--etcd-port", fmt.Sprint(must(process.FreePort())))
	if _, err := server.Open(server.Options{Conf: set, Log: slog.New(slog.DiscardHandler)}); err == nil ||
		!strings.Contains(err.Error(), "without etcd-port") {
		t.Errorf("the start of a shard: %v", err)
	}
}
