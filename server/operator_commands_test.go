package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/race"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

func TestOptionalArgumentsOfOperatorCommands(t *testing.T) {
	t.Parallel()
	startNode(t).dial(t).Match(
		"DEBUG POPULATE 0", "OK", "DEBUG POPULATE 1", "OK", "DEBUG POPULATE 1 a", "OK", "DEBUG POPULATE 1 b 0", "OK",
		"DEBUG POPULATE 1 c 3", "OK", "MGET key:0 a:0 b:0 c:0", "<value:0 value:0 value:0 val>", "DBSIZE", "4",
		"DEBUG POPULATE -1", "ERR value is out of range.*", "DEBUG POPULATE 1 d -1", "ERR value is out of range.*",
		"FAILOVER TIMEOUT", "ERR syntax error", "FAILOVER TIMEOUT x", "ERR value is not an integer.*",
		"FAILOVER TIMEOUT 0", "ERR FAILOVER timeout must be greater than 0",
		"FAILOVER TIMEOUT 1", "ERR FAILOVER requires connected replicas.",
		"FAILOVER TO a", "ERR syntax error", "FAILOVER TO a 1", "ERR FAILOVER requires connected replicas.",
		"LOLWUT VERSION x", "ERR value is not an integer.*",
		"BACKUP START 0", "ERR value is not an integer.*", "BACKUP READ x", "ERR value is not an integer.*",
		"BACKUP START 1", "<id 1 .*", "BACKUP STOP 1", "OK", "BACKUP STOP 1", "ERR there is no such backup.*",
		"BACKUP READ 1", "ERR there is no such backup.*",
	)
}

func TestResetStatClearsTheCountersOfTheState(t *testing.T) {
	race.SkipSlow(t)
	t.Parallel()
	c := startNode(t, "--maxmemory", "2mb", "--maxmemory-policy", "volatile-lru").dial(t)
	c.Match("SET k v", "OK", "MGET k missing", "<v nil>", "SADD s m", "1", "UNLINK s", "1", "SET short v PX 1", "OK")
	process.Await(t, "an expired key", func() bool { return c.Field("stats", "expired_keys") == 1 })
	for i := range 600 {
		c.MustDo(t, "EVAL", fmt.Sprintf("redis.call('SETEX', KEYS[1], %d, ARGV[1])", 1000+i), "1", fmt.Sprint(i), strings.Repeat("v", 8000))
	}
	c.Match("CONFIG SET maxmemory 0", "OK", "SET k v", "OK") // the last eviction is applied
	for _, isReset := range []bool{false, true} {
		for name := range strings.FieldsSeq("expired_keys evicted_keys evicted_scripts lazyfreed_objects keyspace_hits keyspace_misses") {
			if n := c.Field("all", name); (n == 0) != isReset {
				t.Errorf("%s = %d; reset: %v", name, n, isReset)
			}
		}
		c.Want("CONFIG RESETSTAT", "OK")
	}
}

func TestConfigSetWithAPasswordAwaitsItsOtherDirectives(t *testing.T) {
	t.Parallel()
	nodes := openThree(t, "--client-scope", "group")
	c := talk.Dial(t, nodes[0].addr())
	for i := range 10 {
		c.Match(fmt.Sprintf("CONFIG SET requirepass p%d hash-max-listpack-value %d", i, 10+i), "",
			"CONFIG GET hash-max-listpack-value", "OK", "", fmt.Sprintf("<hash-max-listpack-value %d>", 10+i))
	}
	nodes[1].Close()
	nodes[2].Close()
	c.Match("CONFIG SET write-timeout 100", "OK", "CONFIG SET requirepass p9 hash-max-listpack-value 1", "(TIMEOUT|NOQUORUM).*",
		"CONFIG GET hash-max-listpack-value", "<hash-max-listpack-value 19>")
}
