package server

import (
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/lib/need"
	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/race"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

// TestClusterOfOne: with cluster-enabled, a single node is a cluster of one node, and accepts more
// commands than Redis would.
func TestClusterOfOne(t *testing.T) {
	n := startNode(t, "--cluster-enabled", "yes")
	c := n.dial(t)
	c.Contains("INFO server", "redis_mode:cluster")
	c.Contains("INFO cluster", "cluster_enabled:1")
	c.Contains("CLUSTER INFO", "cluster_state:ok", "cluster_slots_ok:16384", "cluster_known_nodes:1", "cluster_size:1")
	c.Contains("HELLO", `"cluster"`, `"master"`)
	c.Contains("CLUSTER SLOTS", "(integer) 16383", strings.Trim(c.Run("CLUSTER MYID"), `"`))
	for _, line := range []string{
		"CLUSTER ADDSLOTS 1", "CLUSTER MEET 127.0.0.1 7000", "CLUSTER RESET", "CLUSTER SETSLOT 1 STABLE",
	} {
		c.Contains(line, "(error) ERR", "RAFT ADD, RAFT REMOVE and RAFT TRANSFER")
	}
	c.Want("MSET a 1 b 2", "OK")
	c.Want("MGET a b", "1) \"1\"\n2) \"2\"")
	c.Want("CLUSTER COUNTKEYSINSLOT 15495", "(integer) 1")
	c.Want("SELECT 1", "OK")
	c.Want("CLUSTER COUNTKEYSINSLOT 15495", "(integer) 0")
	c.Want("DEBUG POPULATE 2500 {a}", "OK") // more than one step of the scan
	c.Want("CLUSTER COUNTKEYSINSLOT 15495", "(integer) 2500")
	c.Want("CLUSTER GETKEYSINSLOT 15495 2", "1) \"{a}:0\"\n2) \"{a}:1\"")
	c.Contains("CLUSTER GETKEYSINSLOT 15495 9223372036854775807", `2500) "{a}:999"`)
	c.Want("FLUSHDB", "OK")
	c.Want("CLUSTER COUNTKEYSINSLOT 15495", "(integer) 0")
	c.Want("SWAPDB 0 1", "OK")
	c.Want("CLUSTER COUNTKEYSINSLOT 15495", "(integer) 1")
}

// asRedisCluster are answered as by a Redis Cluster of one node, but for ids, ports, epochs and
// offsets.
var asRedisCluster = []string{
	"CLUSTER INFO", "CLUSTER SLOTS", "CLUSTER SHARDS", "CLUSTER NODES", "CLUSTER LINKS", "CLUSTER REPLICAS {id}", "CLUSTER SLAVES {id}",
	"CLUSTER REPLICAS nobody", "ASKING", "READONLY", "READWRITE",
	"CLUSTER KEYSLOT \"\"", "CLUSTER KEYSLOT 123456789", "CLUSTER KEYSLOT {user}.name", "CLUSTER KEYSLOT a{user}b{c}",
	"CLUSTER KEYSLOT {}a", "CLUSTER KEYSLOT {{a}}", "CLUSTER KEYSLOT a{b",
	"CLUSTER KEYSLOT }a{b}", "CLUSTER KEYSLOT \"\\xff\\x00\\x80{\"", "CLUSTER KEYSLOT", "CLUSTER SLOTS 1",

	"CLUSTER FAILOVER", "CLUSTER FAILOVER FORCE", "CLUSTER FAILOVER now", "CLUSTER FAILOVER FORCE TAKEOVER",
	"CLUSTER COUNTKEYSINSLOT 15495", "MSET {a}1 x {a}2 y", "SADD b m", "CLUSTER COUNTKEYSINSLOT 15495", "CLUSTER COUNTKEYSINSLOT 3300",
	"CLUSTER GETKEYSINSLOT 3300 5", "CLUSTER GETKEYSINSLOT 3300 0", "CLUSTER GETKEYSINSLOT 0 5", "DEL {a}1",
	"CLUSTER COUNTKEYSINSLOT 15495", "CLUSTER GETKEYSINSLOT 15495 5", "FLUSHALL",
	"CLUSTER COUNTKEYSINSLOT -1", "CLUSTER COUNTKEYSINSLOT 16383", "CLUSTER COUNTKEYSINSLOT 16384", "CLUSTER COUNTKEYSINSLOT x",
	"CLUSTER COUNTKEYSINSLOT 0", "CLUSTER GETKEYSINSLOT 16384 1", "CLUSTER GETKEYSINSLOT 1 -1", "CLUSTER GETKEYSINSLOT 1 x",

	"CONFIG SET cluster-announce-hostname one.example", "CLUSTER NODES", "CLUSTER SLOTS", "CLUSTER SHARDS",
	"CONFIG SET cluster-preferred-endpoint-type hostname", "CLUSTER SLOTS", "CLUSTER SHARDS",
	"CONFIG SET cluster-preferred-endpoint-type unknown-endpoint", "CLUSTER SLOTS", "CLUSTER SHARDS",
	"CONFIG SET cluster-preferred-endpoint-type ip cluster-announce-hostname \"\"",
}

func TestClusterRepliesAreRedis(t *testing.T) {
	race.SkipSlow(t)
	t.Parallel()
	need.Program(t, "redis-server")
	redis := process.MustServe(t, "redis-server --port {port} --dir {dir} --save '' --cluster-enabled yes --cluster-announce-ip 127.0.0.1")
	real, ours := &testClient{talk.Dial(t, redis.Addr)}, startNode(t, "--cluster-enabled", "yes").dial(t)
	real.Want("CLUSTER ADDSLOTSRANGE 0 16383", "OK")
	for start := time.Now(); !strings.Contains(real.Run("CLUSTER INFO"), "cluster_state:ok") && time.Since(start) < talk.Timeout; {
		real.Run("PING")
	}
	own := regexp.MustCompile(
		`[0-9a-f]{40}|_epoch:\d+|:\d+@\d+|0 0 \d+ ` +
			`connected|("port"|"127.0.0.1"|"one.example"|\(nil\)|"replication-offset")(=>|\s|\d+[)#])*\(integer\) \d+`)
	for _, proto := range []int{2, 3} {
		for _, c := range []*testClient{real, ours} {
			c.MustDo(t, "HELLO", strconv.Itoa(proto))
		}
		for _, line := range asRedisCluster {
			ask := func(c *testClient) string {
				return own.ReplaceAllString(c.Run(strings.ReplaceAll(line, "{id}", strings.Trim(c.Run("CLUSTER MYID"), `"`))), "$1")
			}
			if want, got := ask(real), ask(ours); got != want {
				t.Errorf("RESP%d %s = %s, want %s", proto, line, got, want)
			}
		}
	}
}
