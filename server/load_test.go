package server

import (
	"strings"
	"testing"

	"github.com/redoubt-db/redoubt/test/lib/process"
	"github.com/redoubt-db/redoubt/test/lib/talk"
)

func TestCountersOfNewerServers(t *testing.T) {
	t.Parallel()
	nodes, _ := formGroup(t, 0, 0)
	c := talk.Dial(t, nodes[0].addr())
	for range 2 {
		c.Want("CONFIG RESETSTAT", "OK")
		c.Want("SADD s a b", "(integer) 2")
		c.Want("SET k v", "OK")
		c.Want("UNLINK s k", "(integer) 2")
		if freed, reads := c.Field("memory", "lazyfreed_objects"), c.Field("stats", "total_reads_processed"); freed != 1 || reads < 5 {
			t.Errorf("%d collections were freed and %d requests read, want 1 and 5 or more", freed, reads)
		}
	}
	process.Await(t, "bytes go both ways between the members", func() bool {
		info := c.Run("INFO stats")
		return strings.Count(info, "_repl_kbps:") == 2 && !strings.Contains(info, "_repl_kbps:0.00")
	})
}
