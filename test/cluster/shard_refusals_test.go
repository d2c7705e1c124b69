package cluster

import (
	"testing"
	"time"

	"github.com/redoubt-db/redoubt/test/talk"
)

func TestForwardingRefusals(t *testing.T) {
	t.Parallel()
	r, one, two := twoShards(t)
	const sha = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db"
	r.dial(one).Match(
		`EVAL "return 1" 1 b`, "1", "SCRIPT EXISTS "+sha, "<0>", // only one shard has it
		`EVAL "return 1" 1 a`, "1", "SCRIPT EXISTS "+sha+" none", "<1 0>",
		"SCAN 8796093022208", "ERR invalid cursor", "SCAN 0 COUNT 0", "ERR syntax error", "FLUSHALL NOW", "ERR syntax error",
		"MULTI", "OK", "FLUSHALL", "ERR .*forwarded.*", "FUNCTION FLUSH", "ERR functions cannot.*", "EXEC", "EXECABORT.*",
		"DBSIZE", "2", "ACL SETUSER ada on nopass ~* +@all -function", "OK",
	)
	r.untilContains(two, "ada", "ACL", "USERS")
	r.dial(two).Match("AUTH ada x", "OK", "FUNCTION FLUSH", "NOPERM.*")
}

func TestCachesAreFlushedWhenSlotsLeave(t *testing.T) {
	t.Parallel()
	r, one, two := twoShards(t, "--cluster-enabled", "yes")
	cache := r.dial(two)
	cache.Match("HELLO 3", ".*", "CLIENT TRACKING ON", "OK", "GET {b}missing", "nil") // the move removes no such key
	r.moveTo(one, "3300")
	cache.Deadline(time.Now().Add(talk.Timeout))
	cache.ExpectPlain("invalidate")
}
