package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
)

func TestInfoMeasures(t *testing.T) {
	n := startNode(t)
	c := n.dial(t)
	subscriber, watcher, denied := n.dial(t), n.dial(t), n.dial(t)
	subscriber.Run("SUBSCRIBE news")
	watcher.Run("WATCH a b")
	c.Run("ACL SETUSER u on >secret +get +publish")
	for _, line := range []string{"AUTH u wrong", "AUTH u secret", "DEL k", "GET k", "GET k", "PUBLISH news x"} {
		denied.Run(line)
	}
	c.Run("XGROUP CREATE s g $ MKSTREAM")
	n.blockedClients(t, 2, "BLPOP", "l", "m", "1000")
	n.blockedClients(t, 1, "XREAD", "BLOCK", "0", "STREAMS", "s", "$")
	n.blockedClients(t, 1, "XREADGROUP", "GROUP", "g", "c", "BLOCK", "0", "STREAMS", "s", ">")
	c.Run("HSETEX all PX 1 FIELDS 2 a 1 b 2")
	c.Run("HSETEX some EX 1000 FIELDS 1 a 1")
	c.Run("HSETEX some PX 1 FIELDS 1 b 2")
	process.Await(t, "three expired fields", func() bool { return c.Field("stats", "expired_subkeys") == 3 })
	for name, want := range map[string]int64{
		"pubsub_clients": 1, "watching_clients": 1, "total_watched_keys": 2, "clients_in_timeout_table": 2, "total_blocking_keys": 3,
		"total_blocking_keys_on_nokey": 1, "acl_access_denied_auth": 1, "acl_access_denied_cmd": 1, "acl_access_denied_key": 2,
		"acl_access_denied_channel": 1,
	} {
		if got := c.Field("all", name); got != want {
			t.Errorf("%s = %d, want %d", name, got, want)
		}
	}
	for _, name := range []string{"aof_current_size", "eventloop_cycles", "eventloop_duration_sum", "total_writes_processed"} {
		if c.Field("all", name) <= 0 {
			t.Errorf("%s is not positive", name)
		}
	}
	c.Contains("CLIENT LIST", " watch=2 ")
	c.Run("SET a 1 PXAT 9000000000000000000")
	c.Run("SET a 1 EX 1000000")
	c.Run("SET b 1 EX 3000999")
	c.Contains("INFO keyspace", "expires=2,avg_ttl=2000", ",subexpiry=1\r\n")

	c.Run("CONFIG SET client-output-buffer-limit 'pubsub 1000 0 0'")
	process.Await(t, "a closed subscriber", func() bool {
		c.Run("PUBLISH news " + strings.Repeat("x", 1<<20))
		return c.Field("stats", "client_output_buffer_limit_disconnections") == 1
	})
	c.Run("CONFIG RESETSTAT")
	c.Contains("INFO stats", "expired_subkeys:0", "acl_access_denied_key:0", "client_output_buffer_limit_disconnections:0")
}

func TestExpireCycleIsALatencyEvent(t *testing.T) {
	c := startNode(t, "--latency-monitor-threshold", "1").dial(t)
	process.Await(t, "the event", func() bool {
		c.Run(`EVAL "local t = redis.call('INCR', 'n') for i = 1, 900 do redis.call('SET', t..string.rep(i, 500), 1, 'PX', 1) end" 0`)
		return strings.Contains(c.Run("LATENCY LATEST"), "expire-cycle")
	})
}

func TestZoneIsAnnounced(t *testing.T) {
	t.Parallel()
	c := startNode(t, "--availability-zone", "").dial(t)
	if got := c.Run("HELLO 2"); strings.Contains(got, "zone") {
		t.Errorf("HELLO without a zone = %s", got)
	}
	c.Want(`CONFIG SET availability-zone "west\n1"`, "OK")
	c.Contains("INFO server", "availability_zone:west_1\r\n")
	c.Contains("HELLO 2", "availability_zone", "west")
}

// TestAnnouncedVersionChoosesNotation: it changes replies, but nothing that a script can store.
func TestAnnouncedVersionChoosesNotation(t *testing.T) {
	c := startNode(t, "--large-request-changes", "4").dial(t)
	for version, want := range map[string]string{"7.0.15": `"19.989999999999998"`, "7.2.0": `"19.99"`, "10.0.0": `"19.99"`} {
		c.Run("CONFIG SET announce-redis-version " + version)
		revision := c.Field("revisions", "revision_current")
		c.Run("ZADD z 20 b 20 c 20 d 20 e 20 f")
		c.Run("ZADD z 19.99 a")
		c.Run("JSON.SET j $ 19.99")
		c.Want(`EVAL "return redis.call('ZSCORE', 'z', 'a') .. ' ' .. redis.call('ECHO', 0.1)" 0`, `"19.99 0.1"`)
		for _, line := range []string{
			"ZSCORE z a", "ZINCRBY z 0 a", "ZRANGE z 0 0 WITHSCORES", "ZSCAN z 0", "HISTORY z", "JSON.RESP j",
			`EVAL "return {double = 19.99}" 0`, fmt.Sprint("XREAD STREAMS __changes__:z ", revision), "ZPOPMIN z 6",
		} {
			c.Contains(line, want)
		}
	}
}
