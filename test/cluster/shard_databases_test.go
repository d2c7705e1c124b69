package cluster

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"
)

// shardsWithQueue is twoShards with a whole database 1, which also has the keys a and b.
func shardsWithQueue(t *testing.T, args ...string) (r *rig, one, two *Node) {
	r = newRig(t, args...)
	one, two = r.add(), r.add()
	r.must(errors.Join(one.Start(), two.Start()))
	r.dial(one).Match("CONFIG SET shard-databases 0,2", "OK", "MSET a 1 b 2", "OK", "SELECT 1", "OK", "MSET a x b y", "OK")
	worker, watcher := r.dial(one), r.dial(one)
	worker.Match("SELECT 1", "OK", "BLPOP {a}jobs {b}jobs 0", "")
	r.untilBlocked(one, "1")
	r.expect(one, "OK", "RAFT", "SHARD", "ADD", two.Addr())
	watcher.Match("SELECT 1", "OK", "WATCH a b", "OK")
	for _, n := range []*Node{two, one, two} {
		r.moveTo(n, "3300")
	}
	watcher.Match("MULTI", "OK", "RPUSH {b}jobs j", "QUEUED", "EXEC", "<1>")
	worker.Match("", "<{b}jobs j>")
	return r, one, two
}

func TestWholeDatabaseAtAnyNode(t *testing.T) {
	t.Parallel()
	for _, clusterEnabled := range []string{"no", "yes"} {
		r, one, two := shardsWithQueue(t, "--cluster-enabled", clusterEnabled)
		for _, n := range []*Node{one, two} {
			r.dial(n).Match("SELECT 1", "OK", "MGET a b", "<x y>", "MSETNX a 1 b 2", "0", "RENAME b c", "OK", "RENAME c b", "OK",
				"WATCH a b", "OK", "MULTI", "OK", "GET b", "QUEUED", "RPUSH l a b", "QUEUED", "EXEC", "<y 2>",
				"SORT l ALPHA GET *", "<x y>", "BLMOVE l {b}l LEFT LEFT 1", "a", "DEL l {b}l", "2",
				`EVAL "return redis.call('GET', KEYS[1]) .. redis.call('GET', 'b')" 1 a`, "xy",
				`EVAL "redis.call('GET', 'a') redis.call('SELECT', 0) return redis.call('GET', 'a')" 1 a`, "ERR .*same slot.*",
				"MOVE a 2", "CROSSSLOT.*", "COPY b b DB 2", "CROSSSLOT.*", "MOVE b 3", "1", "SELECT 3", "OK", "MOVE b 1", "1",
				"CONFIG SET shard-databases 0", "ERR .*cannot change.*")
		}
		pipeline := r.dial(two)
		for line := range strings.SplitSeq("SELECT 1,GET a,MULTI,GET b,EXEC,MULTI,GET a,EXEC,GET b,SELECT 0,GET b", ",") {
			pipeline.Append(strings.Fields(line)...)
		}
		r.must(pipeline.Flush())
		for want := range strings.FieldsSeq("OK x OK QUEUED <y> OK QUEUED <x> y OK 2") {
			pipeline.Match("", want)
		}
		r.dial(two).Match("GET b", "2", "MOVE b 3", "CROSSSLOT.*", "MOVE b 2", "1", "RENAME a b", "CROSSSLOT.*")
		if clusterEnabled == "yes" {
			r.dial(two).Match("SELECT 1", "OK", "DBSIZE", "0", "SPUBLISH a m", "MOVED.*")
			r.dial(one).Match("MULTI", "OK", "GET a", "QUEUED", "SELECT 1", "QUEUED", "GET a", "QUEUED", "EXEC", "CROSSSLOT.*",
				"MULTI", "OK", "SELECT 1", "QUEUED", "MSET a 1 b 2", "QUEUED", "EXEC", "<OK OK>")
		}
	}
}

func TestWholeDatabaseNeedsOnlyFirstShard(t *testing.T) {
	t.Parallel()
	r, one, two := shardsWithQueue(t, "--notify-keyspace-events", "Exe")
	r.dial(two).Match("SELECT 1", "OK", `EVAL "return redis.call('GET', 'b')" 0`, "y", "DBSIZE", "2")
	two.Kill()
	c, listener := r.dial(one), r.dial(one)
	listener.Match("PSUBSCRIBE __keyevent@1__:*", ".*")
	c.Match("SELECT 1", "OK", "DBSIZE", "2", "SCAN 0", "<0 <. .>>", "PEXPIRE b 1", "1")
	listener.Match("", ".*expired b>")
	c.Match("MULTI", "OK", "FLUSHDB", "QUEUED", "SET b 1", "QUEUED", "EXEC", "<OK OK>",
		"CONFIG SET maxmemory-policy allkeys-lru maxmemory 1", "OK", "SET {b}c 1", ".*")
	listener.Match("", ".*evicted .*")
}

func TestWholeDatabaseIsRestored(t *testing.T) {
	t.Parallel()
	r, one, two := shardsWithQueue(t)
	file := filepath.Join(t.TempDir(), "first")
	r.must(one.Backup(file))
	one.Kill()
	r.must(errors.Join(one.Restore(file), one.Start()))
	r.dial(one).Match("SELECT 1", "OK", "GET b", "CLUSTERDOWN.*", "RAFT SHARD REJOIN", "OK")
	r.dial(two).Match("SELECT 1", "OK", "MGET a b", "<x y>")
}
